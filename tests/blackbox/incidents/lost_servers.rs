//! Servers return empty and with a new id, as pods without a volume do, or never return.

use std::time::Duration;

use portolan_tests::{Flavour, RedisOptions, RedisServer, Resp, binary, redis_cluster_by_hand};
use portolan_types::TroubleKind::NodeDown;
use serde_json::json;
use tokio::process::Command;

use crate::remedies::Remedy;
use crate::scene::{Scene, assert_refused, portolan, throughout};
use crate::stage::{CLUSTER, key_in, on_servers, put, takes_write};

const KEYS: usize = 600;
/// Many probes, after which Portolan would have acted.
const A_WHILE: Duration = Duration::from_secs(3);

/// Two shards of two nodes, all with their keys.
async fn filled(options: &RedisOptions) -> Scene {
    let mut scene = Scene::new(options, 2, 2).await;
    scene.write(KEYS).await;
    scene.is_copy(1, 0).await;
    scene.is_copy(3, 2).await;
    scene.probed().await;
    scene
}

impl Scene {
    /// Ends these nodes at one moment, and starts them without their files.
    async fn empty(&mut self, nodes: &[usize]) {
        nodes.iter().for_each(|node| self.nodes[*node].wipe());
        for node in nodes {
            self.nodes[*node].restart().await;
        }
    }

    /// Waits until every server knows exactly these nodes.
    async fn all_know(&self, nodes: &[usize]) {
        self.until("the lost nodes are forgotten", async || {
            for node in nodes {
                let known = self.nodes[*node].call(&["CLUSTER", "NODES"]).await.text();
                if known.lines().count() != nodes.len() || known.contains("noaddr") {
                    return Err(known);
                }
            }
            Ok(())
        })
        .await;
    }

    /// The first shard takes writes at `master`, which `replica` copies. Only its `lost` keys are missing, and an event says so.
    async fn has_renewed_first_shard(&self, [master, replica]: [usize; 2], lost: usize) {
        takes_write(&self.nodes[master], &key_in(5), "new").await;
        self.is_copy(replica, master).await;
        self.all_know(&[master, replica, 2, 3]).await;
        self.is_calm().await;
        assert_eq!(self.missing().await, lost);
        assert!(self.told("writes-lost").await.contains("shard 0 has lost all its keys"));
    }
}

/// The control of these stories: such a server stays alone for good.
#[tokio::test]
async fn without_portolan_an_emptied_replica_never_rejoins() {
    let mut nodes = RedisServer::start_many(4, &RedisOptions::new(Flavour::Redis7)).await;
    redis_cluster_by_hand(&nodes, 1).await;
    nodes[2].wipe();
    nodes[2].restart().await;
    throughout(A_WHILE, async || assert_eq!(nodes[2].follows().await, None)).await;
}

on_servers!(an_emptied_replica_and_an_emptied_master_rejoin: redis_7, redis_8, valkey);
async fn an_emptied_replica_and_an_emptied_master_rejoin(flavour: Flavour) {
    let mut scene = filled(&RedisOptions::new(flavour).with_password("secret")).await;
    let replica = scene.nodes[3].addr();
    portolan(&scene.group, &format!("node set ns/c {replica} --priority 7")).await;
    scene.empty(&[0, 3]).await;
    scene.is_master(0, 1).await;
    scene.is_copy(0, 1).await;
    scene.is_copy(3, 2).await;
    scene.all_know(&[0, 1, 2, 3]).await;
    scene.is_calm().await;
    scene.has_lost_nothing().await;
    assert_eq!(scene.shown(3).await["priority"], 7);

    portolan(&scene.group, &format!("failover ns/c 1 --to {replica}")).await;
    scene.is_master(1, 3).await;
    portolan(&scene.group, &format!("node delete ns/c 1 {}", scene.nodes[2].addr())).await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_server_with_keys_or_a_cluster_of_its_own_is_not_taken_in() {
    let options = RedisOptions::new(Flavour::Redis7);
    let mut scene = filled(&options).await;
    let mut others = RedisServer::start_many(3, &options).await;
    redis_cluster_by_hand(&others[..1], 0).await;
    put(&others[0], "theirs", "kept").await;
    assert_eq!(others[0].call(&["CLUSTER", "DELSLOTSRANGE", "0", "16383"]).await, Resp::ok());
    redis_cluster_by_hand(&others[1..], 0).await;
    for node in [1, 3] {
        scene.nodes[node].give_way_to(others.remove(0)).await;
    }
    scene.trouble("node-down").await;
    throughout(A_WHILE, async || {
        assert_eq!((scene.nodes[1].follows().await, scene.nodes[3].follows().await), (None, None));
    })
    .await;
    assert_eq!(scene.nodes[1].call(&["DBSIZE"]).await.number(), 1);
    scene.has_no_event("node-added").await;
}

#[tokio::test]
async fn a_roll_goes_on_over_servers_that_return_empty() {
    let mut scene = filled(&RedisOptions::new(Flavour::Valkey9)).await;
    let asked = tempfile::tempdir().unwrap();
    let file = |node: &RedisServer| asked.path().join(node.port().to_string());
    let mut roll = Command::new(binary());
    roll.args(["cluster", "roll", "ns/c", "--", "/bin/touch"]).arg(asked.path().join("{port}"));
    roll.env_clear().env("PORTOLAN_SERVER", scene.group.members[0].address()).kill_on_drop(true);
    let rolled = tokio::spawn(roll.output());
    for _ in 0..4 {
        let is_asked = async || {
            scene.nodes.iter().position(|it| file(it).exists()).ok_or_else(|| "none is".to_owned())
        };
        let node = scene.until("a node is to be restarted", is_asked).await;
        std::fs::remove_file(file(&scene.nodes[node])).unwrap();
        scene.empty(&[node]).await;
    }
    let rolled = rolled.await.unwrap().unwrap();
    assert!(rolled.status.success(), "{rolled:?}");
    scene.is_calm().await;
    scene.has_lost_nothing().await;
}

on_servers!(an_emptied_shard_returns_with_consent: redis_7, valkey);
async fn an_emptied_shard_returns_with_consent(flavour: Flavour) {
    let mut scene = filled(&RedisOptions::new(flavour)).await;
    let (lost, nodes) = (scene.nodes[0].keys().await.len(), &scene.seeds()[..2]);
    let path = format!("{CLUSTER}/shards/0");
    let consent = json!({"nodes": nodes, "accept_loss": true});
    assert_refused(&scene.client().send_json("PATCH", &path, &consent).await, "is not lost");

    scene.empty(&[0, 1]).await;
    let remedy = Remedy::of(NodeDown, &scene.group.members[0], "--accept-loss").await;
    throughout(A_WHILE, async || assert_eq!(scene.nodes[1].follows().await, None)).await;
    let unasked = scene.client().send_json("PATCH", &path, &json!({"nodes": nodes})).await;
    assert_refused(&unasked, "--accept-loss");
    remedy.works().await;
    scene.has_renewed_first_shard([0, 1], lost).await;
}

on_servers!(a_lost_shards_slots_go_to_new_servers: redis_7, valkey, kvrocks);
async fn a_lost_shards_slots_go_to_new_servers(flavour: Flavour) {
    let options = RedisOptions::new(flavour);
    let mut scene = filled(&options).await;
    let lost = scene.nodes[0].keys().await.len();
    scene.nodes[..2].iter_mut().for_each(RedisServer::kill);
    scene.nodes.extend(RedisServer::start_many(2, &options).await);
    let nodes = scene.seeds()[4..].join(",");
    portolan(&scene.group, &format!("shard set ns/c 0 --nodes {nodes} --accept-loss")).await;
    scene.has_renewed_first_shard([4, 5], lost).await;

    // The old master turns up after all.
    scene.nodes[0].restart().await;
    scene
        .until("the old master is out of the way", async || {
            let answer = scene.nodes[0].call(&["SET", &key_in(6), "stray"]).await;
            let is_refused = answer
                .error()
                .is_some_and(|it| flavour == Flavour::Kvrocks || !it.starts_with("CLUSTERDOWN"));
            is_refused.then_some(()).ok_or(answer.text())
        })
        .await;
    assert_eq!(scene.nodes[4].value(&key_in(5)).await, Ok(Some("new".to_owned())));
}

#[tokio::test]
async fn an_emptied_shard_of_a_cache_returns_by_itself() {
    let cache = RedisOptions::new(Flavour::Redis7).with("appendonly", "no").with("save", "");
    let mut scene = filled(&cache).await;
    let lost = scene.nodes[0].keys().await.len();
    scene.empty(&[0, 1]).await;
    scene.has_renewed_first_shard([0, 1], lost).await;
}
