//! Replica sets, their TLS and their placement: by commands, and by files.

use std::fs;
use std::time::Duration;

use portolan_tests::{
    Cluster, Flavour, NodeAuthority, RedisOptions, RedisSentinel, RedisServer, eventually,
};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::ran::{Ran, alone, command, ran};

/// A group with the namespace `ns`, and a directory in which commands run.
struct Desk {
    group: Cluster,
    home: TempDir,
}

impl Desk {
    async fn new() -> Self {
        let (group, home) = (alone().await, TempDir::new().unwrap());
        let desk = Self { group, home };
        desk.run("namespace create ns").await.done();
        desk
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.home.path().join(name), text).unwrap();
    }

    /// No command may print a key or a password.
    async fn run(&self, line: &str) -> Ran {
        let ran = ran(command(&self.group, line).current_dir(&self.home)).await;
        let printed = format!("{}{}", ran.stdout, ran.stderr);
        assert!(!printed.contains("PRIVATE KEY") && !printed.contains("s3cret"), "{printed}");
        ran
    }

    /// Runs `diff` or `apply` on a file with this entry for `ns/c`.
    async fn with_entry(&self, line: &str, entry: &Value) -> Ran {
        self.write("c.json", &json!({"clusters": {"ns/c": entry}}).to_string());
        self.run(&format!("{line} c.json")).await
    }

    async fn exported(&self) -> Value {
        self.run("export --format json").await.json()["clusters"]["ns/c"].take()
    }

    /// Saves a new client certificate with its key in `client.pem`, as Windows would, and returns that text.
    fn certify(&self, authority: &NodeAuthority) -> String {
        let tls = authority.settings();
        let both = ["key", "certificate"].map(|it| tls[it].as_str().unwrap());
        let both = both.concat().replace('\n', "\r\n");
        self.write("client.pem", &format!("\u{feff}{both}"));
        both
    }
}

#[tokio::test]
async fn a_replica_set_with_tls_and_sites_is_created_exported_and_applied() {
    let (desk, authority) = (Desk::new().await, NodeAuthority::new("ours"));
    let options = RedisOptions::standalone(Flavour::Redis7).with_tls(&authority);
    let nodes = RedisServer::start_many(3, &options).await;
    let [a, b, c] = [0, 1, 2].map(|it| nodes[it].addr());
    desk.write("ca.pem", authority.settings()["ca"].as_str().unwrap());
    desk.certify(&authority);
    let tls = "--node-ca-file ca.pem --client-certificate-file client.pem";
    for line in [
        format!(
            "cluster create ns/c --replica-set --nodes {a},{b} --site {a}=east,{b}=west --priority {b}=7 {tls}"
        ),
        format!("node add ns/c 0 {c} --site north --priority 0"),
        format!("node set ns/c {b} --site="),
        "cluster set ns/c --home-site east --sentinel-name mymaster --replica-max-lag 4096"
            .to_owned(),
    ] {
        desk.run(&line).await.done();
    }
    desk.run("cluster set-tls ns/c").await.failed(2);
    desk.run("cluster set-tls ns/c --off").await.failed(4);
    fs::write(desk.home.path().join("ca.cer"), [0x30, 0x82, 1, 0]).unwrap();
    let binary = desk.run("cluster set-tls ns/c --node-ca-file ca.cer").await;
    assert!(binary.failed(2).contains("convert it to PEM"));
    let shown = desk.run("cluster show ns/c").await.done();
    for part in ["redis replica set", "home site east", "north  0", "TLS: its own"] {
        assert!(shown.contains(part) && !shown.contains("SLOTS"), "{shown}");
    }

    let entry = desk.exported().await;
    let placement =
        json!({&a: {"site": "east"}, &b: {"priority": 7}, &c: {"site": "north", "priority": 0}});
    assert_eq!(entry["placement"], placement);
    assert_eq!(entry["settings"]["sentinel_name"], "mymaster");
    assert_eq!(entry["tls"]["key"]["env"], "CLUSTER_NS_C_TLS_KEY");
    for format in ["yaml", "toml"] {
        let export = desk.run(&format!("export --format {format}")).await.done();
        desk.write(&format!("all.{format}"), &export);
        desk.run(&format!("diff all.{format}")).await.done();
    }
    files_change_it(&desk, &authority, entry, &b).await;
    eventually("the audit has the changes, and no key", async || {
        let audit = desk.run("audit --json").await.done();
        audit.contains("south").then_some(()).ok_or(audit)
    })
    .await;
}

async fn files_change_it(desk: &Desk, authority: &NodeAuthority, mut entry: Value, node: &str) {
    // What a file is silent about stays, and the nodes may refuse what it says.
    let silent = json!({"settings": entry["settings"]});
    desk.with_entry("diff", &silent).await.done();
    let in_clear = desk.with_entry("apply", &json!({"tls": false})).await;
    assert_eq!(in_clear.code, Some(4), "{}", in_clear.stderr);
    let stranger = json!({"placement": {"127.0.0.1:1": {"site": "east"}}});
    let refused = desk.with_entry("apply", &stranger).await.stderr;
    assert!(refused.contains("no such node"), "{refused}");
    assert_eq!(desk.exported().await, entry);

    // The stored key is kept, and is the one in the file.
    entry["tls"]["server_name"] = NodeAuthority::SERVER_NAME.into();
    desk.with_entry("apply", &entry).await.done();
    entry["tls"]["key"] = json!({"file": "client.pem"});
    desk.with_entry("diff", &entry).await.done();

    entry["tls"]["certificate"] = desk.certify(authority).into();
    entry["placement"] = json!({node: {"site": "south"}});
    let review = desk.with_entry("diff --no-secrets", &entry).await;
    assert_eq!(review.code, Some(6), "{}", review.stderr);
    let applied = desk.with_entry("apply", &entry).await.done();
    assert!(applied.contains("tls.key: another secret"), "{applied}");
    desk.with_entry("diff", &entry).await.done();
    assert_eq!(desk.exported().await["placement"], entry["placement"]);
}

#[tokio::test]
async fn a_replica_set_is_imported_from_a_sentinel_with_a_password() {
    let desk = Desk::new().await;
    let nodes = RedisServer::start_many(2, &RedisOptions::standalone(Flavour::Redis7)).await;
    nodes[1].replicate(&nodes[0]).await;
    let sentinels = RedisSentinel::watching(&nodes, "mymaster", 1, Duration::from_secs(60)).await;
    sentinels[0].call(&["ACL", "SETUSER", "default", ">s3cret"]).await;
    desk.write("password", "s3cret\r\n");

    let (sentinel, replica) = (sentinels[0].addr(), nodes[1].addr());
    let import = format!(
        "cluster import ns/c --sentinel {sentinel} --master-name mymaster --site {replica}=west"
    );
    desk.run(&import).await.failed(1);
    let imported = desk.run(&format!("{import} --sentinel-password-file password")).await;
    assert!(imported.stderr.contains("Sentinel"), "{}", imported.stderr);
    imported.done();

    let listed = desk.run("node list ns/c").await.done();
    let row = listed.lines().find(|it| it.contains(&replica)).unwrap();
    assert!(row.contains("replica") && row.ends_with("west"), "{listed}");
}
