//! All nodes return at new addresses, as pods do. Each looks for the others where they were.

use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use portolan_tests::{Flavour, RedisOptions, RedisServer, binary};
use serde_json::json;
use tempfile::TempDir;

use crate::scene::{Scene, brisk};
use crate::stage::CLUSTER;

const NODES: usize = 6;

async fn ids(scene: &Scene) -> Vec<String> {
    let mut ids = vec![];
    for node in &scene.nodes {
        ids.push(node.id().await);
    }
    ids
}

async fn record_address(scene: &Scene, id: &str, addr: String) {
    let (path, body) = (format!("{CLUSTER}/nodes/{id}"), json!({"addr": addr}));
    let reply = scene.client().send_json("PATCH", &path, &body).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
}

async fn serves_again(mut scene: Scene) {
    scene
        .until("each node has found all others", async || {
            for node in &scene.nodes {
                let known = node.call(&["CLUSTER", "NODES"]).await.text();
                let is_known = |other: &RedisServer| known.contains(&format!("{}@", other.addr()));
                if !scene.nodes.iter().all(is_known) {
                    return Err(known);
                }
            }
            Ok(())
        })
        .await;
    scene.write(100).await;
    scene.is_calm().await;
    scene.has_lost_nothing().await;
}

async fn filled(nodes: Vec<RedisServer>) -> Scene {
    let mut scene = Scene::of(brisk(), nodes, 2).await;
    scene.write(300).await;
    for master in (0..NODES).step_by(2) {
        scene.is_copy(master + 1, master).await;
    }
    scene
}

#[tokio::test]
async fn redis_nodes_meet_at_the_addresses_that_the_operator_records() {
    let redis = RedisOptions::new(Flavour::Redis7);
    let mut scene = filled(RedisServer::start_many(NODES, &redis).await).await;
    let ids = ids(&scene).await;
    scene.nodes.iter_mut().for_each(RedisServer::kill);
    for node in &mut scene.nodes {
        node.restart_elsewhere().await;
    }
    for (node, id) in scene.nodes.iter().zip(&ids) {
        record_address(&scene, id, node.addr()).await;
    }
    serves_again(scene).await;
}

/// Makes the names `node-0`, `node-1` … stand for one address.
fn point_names_at(hosts: &Path, address: Ipv4Addr) {
    let lines = (0..NODES).map(|node| format!("{address} node-{node}\n"));
    fs::write(hosts, lines.collect::<String>()).unwrap();
}

/// Restarts the member in a mount namespace in which this file is `/etc/hosts`.
async fn resolve_by(scene: &mut Scene, hosts: &Path) {
    let launcher = hosts.with_file_name("launcher");
    let script = format!(
        "#!/bin/sh\nexec unshare --mount sh -c 'mount --bind \"$0\" /etc/hosts && exec \"$@\"' '{}' '{}' \"$@\"\n",
        hosts.display(),
        binary().display()
    );
    fs::write(&launcher, script).unwrap();
    fs::set_permissions(&launcher, fs::Permissions::from_mode(0o755)).unwrap();
    scene.group.kill9_all();
    let member = scene.group.members.remove(0).program(&launcher);
    scene.group.members.push(member);
    scene.group.restart_all().await;
}

#[tokio::test]
async fn valkey_nodes_meet_where_their_host_names_point_now() {
    let volumes = TempDir::new().unwrap();
    let mut nodes = vec![];
    for node in 0..NODES {
        let volume = volumes.path().join(node.to_string());
        fs::create_dir(&volume).unwrap();
        let options = RedisOptions::new(Flavour::Valkey9).with("dir", volume.to_str().unwrap());
        nodes.push(RedisServer::start(options).await);
    }
    let mut scene = filled(nodes).await;
    let hosts = volumes.path().join("hosts");
    point_names_at(&hosts, Ipv4Addr::LOCALHOST);
    resolve_by(&mut scene, &hosts).await;
    for (place, id) in ids(&scene).await.iter().enumerate() {
        let name = format!("node-{place}:{}", scene.nodes[place].port());
        record_address(&scene, id, name).await;
    }

    let elsewhere = Ipv4Addr::new(127, 0, 0, 2);
    scene.nodes.iter_mut().for_each(RedisServer::kill);
    for node in &mut scene.nodes {
        let options = RedisOptions { host: elsewhere.into(), ..node.options().clone() };
        node.replace(options).await;
    }
    point_names_at(&hosts, elsewhere);
    serves_again(scene).await;
}

/// The nodes answer the daemon, and refuse clients because a shard is gone.
#[tokio::test]
async fn a_node_that_says_that_its_cluster_is_down_is_trouble() {
    let impatient = RedisOptions { node_timeout_ms: 1_000, ..RedisOptions::new(Flavour::Valkey9) };
    let mut scene = Scene::new(&impatient, 2, 1).await;
    scene.write(100).await;
    scene.nodes[1].kill();
    scene
        .until("the shard that is left is trouble too", async || {
            let troubles = scene.troubles("shard-unwritable").await;
            let is_told = troubles.iter().any(|it| it.contains("shard 0"));
            is_told.then_some(()).ok_or(format!("{troubles:?}"))
        })
        .await;
    let refusal = scene.offer(0, "b", "value").await.unwrap_err();
    assert!(refusal.starts_with("CLUSTERDOWN"), "{refusal}");
    scene.nodes[1].restart().await;
    serves_again(scene).await;
}

#[tokio::test]
async fn a_cluster_that_is_imported_by_host_names_keeps_them_when_its_pods_move() {
    let volumes = TempDir::new().unwrap();
    let mut nodes = vec![];
    for node in 0..NODES {
        let volume = volumes.path().join(node.to_string());
        fs::create_dir(&volume).unwrap();
        let options = RedisOptions::new(Flavour::Redis7).with("dir", volume.to_str().unwrap());
        nodes.push(
            RedisServer::start(options.with("cluster-announce-hostname", &format!("node-{node}")))
                .await,
        );
    }
    portolan_tests::redis_cluster_by_hand(&nodes, 1).await;
    let mut scene = Scene::unmanaged(brisk(), nodes).await;
    let hosts = volumes.path().join("hosts");
    point_names_at(&hosts, Ipv4Addr::LOCALHOST);
    resolve_by(&mut scene, &hosts).await;
    let seed = format!("node-0:{}", scene.nodes[0].port());
    scene.answers(201, "POST", "/import", json!({"nodes": [seed]})).await;
    scene.write(300).await;
    let view = scene.view().await.to_string();
    assert!(!view.contains("\"addr\":\"127."), "{view}");
    scene.all_up().await;

    let elsewhere = Ipv4Addr::new(127, 0, 0, 2);
    scene.nodes.iter_mut().for_each(RedisServer::kill);
    for node in &mut scene.nodes {
        let options = RedisOptions { host: elsewhere.into(), ..node.options().clone() };
        node.replace(options).await;
    }
    point_names_at(&hosts, elsewhere);
    serves_again(scene).await;
}

/// The server at the old address goes on answering, so no broken connection tells of the move.
#[tokio::test]
async fn a_named_node_is_wherever_its_name_points_now() {
    let mut scene = Scene::replica_set(&RedisOptions::standalone(Flavour::Redis7), 2).await;
    let folder = TempDir::new().unwrap();
    let hosts = folder.path().join("hosts");
    point_names_at(&hosts, Ipv4Addr::LOCALHOST);
    resolve_by(&mut scene, &hosts).await;
    let name = format!("node-1:{}", scene.nodes[1].port());
    record_address(&scene, scene.shown(1).await["id"].as_str().unwrap(), name.clone()).await;
    scene.is_calm().await;
    point_names_at(&hosts, Ipv4Addr::new(127, 0, 0, 2));
    let trouble = scene.trouble("node-down").await;
    assert!(trouble.contains(&name), "{trouble}");
    point_names_at(&hosts, Ipv4Addr::LOCALHOST);
    scene.is_calm().await;
}
