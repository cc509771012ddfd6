//! Settings that invite loss are named wherever an operator meets the cluster.

use portolan_tests::{Cluster, Flavour, RedisOptions, RedisServer, eventually, needs_kvrocks};
use serde_json::{Value, json};

use crate::scene::{brisk, portolan};
use crate::stage::{CLUSTER, kvrocks};

/// A cluster is created, deleted and imported. `settings` are those that each step must name.
async fn warns_of(options: RedisOptions, settings: &[&str]) {
    let names = |place: &str, said: String| {
        for setting in ["appendonly", "use-rsid-psync", "disable_wal"] {
            let is_risky = settings.contains(&setting);
            assert_eq!(said.contains(setting), is_risky, "{setting} in {place}: {said}");
        }
    };
    let node = RedisServer::start(options).await;
    let group = Cluster::start_with(brisk()).await;
    let client = group.client(0);
    portolan(&group, "namespace create ns").await;
    let create = format!("cluster create ns/c --replicas 1 --nodes {}", node.addr());
    names("create", portolan(&group, &create).await);

    let delete = async || {
        let reply = client.send_json("DELETE", CLUSTER, &Value::Null).await;
        assert_eq!(reply.status, 200, "{}", reply.complaint());
    };
    delete().await;
    let import = format!("cluster import ns/c --nodes {}", node.addr());
    names("import", portolan(&group, &import).await);
    delete().await;
    let (import, seed) = (format!("{CLUSTER}/import"), json!({"nodes": [node.addr()]}));
    let reply = client.post(&import, &seed).await;
    assert_eq!(reply.status, 201, "{}", reply.complaint());
    names("the API's import", reply.json()["pushed"]["warnings"].to_string());

    let status = eventually("a warning is no trouble", async || {
        let status = client.get("/api/v1/status").await.json();
        match status["troubles"].as_array().unwrap().iter().all(|it| it["kind"] == "no-replica") {
            true => Ok(status),
            false => Err(status["troubles"].to_string()),
        }
    });
    names("the API's status", status.await.to_string());
    names("show", portolan(&group, "cluster show ns/c --status").await);
    names("status", portolan(&group, "status").await);
}

#[tokio::test]
async fn redis_and_valkey_without_an_append_only_file_are_warned_of() {
    let forgetful = |flavour| RedisOptions::new(flavour).with("appendonly", "no");
    tokio::join!(
        warns_of(forgetful(Flavour::Redis7), &["appendonly"]),
        warns_of(forgetful(Flavour::Valkey9), &["appendonly"]),
        warns_of(RedisOptions::new(Flavour::Valkey9), &[]),
    );
}

#[tokio::test]
async fn kvrocks_that_compares_no_histories_or_keeps_no_log_is_warned_of() {
    needs_kvrocks!();
    let careful = kvrocks().with("use-rsid-psync", "yes");
    let without_log = careful.clone().with("rocksdb.write_options.disable_wal", "yes");
    warns_of(kvrocks(), &["use-rsid-psync"]).await;
    warns_of(without_log, &["disable_wal"]).await;
    warns_of(careful, &[]).await;
}
