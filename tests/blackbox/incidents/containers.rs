//! Replica sets whose servers forget their settings: the mark, the configured tag, caches, and what an import warns of.

use std::time::Duration;

use portolan_tests::{
    ConfigFile, Flavour, RedisOptions, RedisSentinel, RedisServer, needs_kvrocks,
};
use serde_json::json;
use tokio::time::sleep;

use crate::command_line;
use crate::scene::{Scene, as_sentinels, portolan};

const KEYS: usize = 300;

async fn has_mark(server: &RedisServer) -> bool {
    format!("{:?}", server.call(&["FUNCTION", "LIST", "LIBRARYNAME", "portolan"]).await)
        != "Array([])"
}

impl Scene {
    async fn is_marked(&self, is_expected: bool) {
        for node in &self.nodes {
            let has =
                async || (has_mark(node).await == is_expected).then_some(()).ok_or(node.addr());
            self.until(&format!("the mark is there: {is_expected}"), has).await;
        }
    }

    /// A master and its replica that were set up by hand.
    async fn by_hand(options: &RedisOptions) -> Self {
        let nodes = RedisServer::start_many(2, options).await;
        nodes[1].replicate(&nodes[0]).await;
        Self::unmanaged(as_sentinels(1), nodes).await
    }

    /// Imports the set, and returns what the command prints.
    async fn import_with(&self, flags: &str) -> String {
        portolan(
            &self.group,
            &format!("cluster import ns/c --nodes {}{flags}", self.nodes[0].addr()),
        )
        .await
    }

    /// Kills the first master, changes all values, and starts it again.
    async fn outdate_first_master(&mut self) {
        self.write(KEYS).await;
        self.all_follow(0).await;
        self.nodes[0].kill();
        self.is_master(0, 1).await;
        self.write_pairs((0..KEYS).map(|it| (format!("key:{it}"), "changed".into())).collect())
            .await;
        self.nodes[0].restart().await;
    }
}

async fn the_mark_is_announced_can_be_declined_and_goes_with_portolan(flavour: Flavour) {
    let mut scene = Scene::by_hand(&RedisOptions::standalone(flavour)).await;
    scene.import_with(" --mode watch").await;
    scene.write(KEYS).await;
    let preview = scene.answers(200, "GET", "/mode", json!(null)).await.body;
    assert!(preview.contains("function library `portolan`"), "{preview}");
    scene.probed().await;
    assert!(!has_mark(&scene.nodes[0]).await);

    portolan(&scene.group, "cluster set ns/c --mode manage").await;
    scene.is_marked(true).await;
    assert_eq!(scene.nodes[0].keys().await.len(), KEYS);
    portolan(&scene.group, "cluster set ns/c --mark-data false").await;
    scene.is_marked(false).await;
    portolan(&scene.group, "cluster set ns/c --default mark_data").await;
    scene.is_marked(true).await;
    portolan(&scene.group, "cluster delete ns/c").await;
    scene.is_marked(false).await;
}

#[tokio::test]
async fn valkey_is_marked_only_with_consent() {
    the_mark_is_announced_can_be_declined_and_goes_with_portolan(Flavour::Valkey9).await;
}

#[tokio::test]
async fn kvrocks_is_marked_only_with_consent() {
    needs_kvrocks!();
    the_mark_is_announced_can_be_declined_and_goes_with_portolan(Flavour::Kvrocks).await;
}

#[tokio::test]
async fn snapshots_with_a_replication_id_get_no_mark() {
    let options =
        RedisOptions::standalone(Flavour::Redis7).with("appendonly", "no").with("save", "1 1");
    let mut scene = Scene::replica_set(&options, 2).await;
    scene.write(KEYS).await;
    scene.all_follow(0).await;
    scene.probed().await;
    assert!(!has_mark(&scene.nodes[0]).await);
}

#[tokio::test]
async fn a_library_of_the_user_with_the_name_of_the_mark_stays() {
    let mut scene = Scene::by_hand(&RedisOptions::standalone(Flavour::Redis7)).await;
    let code = "#!lua name=portolan\nredis.register_function('theirs', function() return 7 end)";
    scene.nodes[0].call(&["FUNCTION", "LOAD", code]).await;
    scene.import_with("").await;
    scene.write(KEYS).await;
    scene.all_follow(0).await;
    portolan(&scene.group, "cluster delete ns/c").await;
    assert_eq!(scene.nodes[0].call(&["FCALL", "theirs", "0"]).await.text(), "7");
}

#[tokio::test]
async fn a_replaced_master_whose_values_are_all_outdated_is_demoted() {
    let options = RedisOptions {
        config_file: ConfigFile::Regenerated,
        ..RedisOptions::standalone(Flavour::Redis7)
    };
    let mut scene = Scene::replica_set(&options, 2).await;
    scene.outdate_first_master().await;
    scene.all_follow(1).await;
    scene.is_calm().await;
    assert_eq!(scene.missing().await, 0);
}

#[tokio::test]
async fn without_the_mark_it_is_made_read_only_unless_its_configuration_names_the_set() {
    for names_the_set in [false, true] {
        let mut scene = Scene::by_hand(&RedisOptions::standalone(Flavour::Redis7)).await;
        let said = scene.import_with(" --mode watch").await;
        portolan(&scene.group, "cluster set ns/c --mark-data false").await;
        portolan(&scene.group, "cluster set ns/c --mode manage").await;
        let line =
            said.split('`').find_map(|it| it.strip_prefix("proc-title-template ")).expect(&said);
        if names_the_set {
            scene.nodes[0].configure("proc-title-template", line.trim_matches('"'));
        }
        scene.outdate_first_master().await;
        if !names_the_set {
            scene.is_read_only(0).await;
            assert_eq!(scene.nodes[0].value("key:0").await, Ok(Some("value 0".into())));
            portolan(&scene.group, &scene.awaits_adoption(0).await).await;
        }
        scene.all_follow(1).await;
        scene.is_calm().await;
        assert_eq!(scene.missing().await, 0);
    }
}

/// The configuration of the second server says `replicaof`, so it starts as a replica even after its promotion.
#[tokio::test]
async fn a_promoted_master_that_restarts_cleanly_as_a_replica_has_lost_nothing() {
    let options = RedisOptions {
        config_file: ConfigFile::Regenerated,
        ..RedisOptions::standalone(Flavour::Redis7)
    };
    let mut scene =
        Scene::replica_set(&options.with("appendonly", "no").with("save", "3600 1"), 2).await;
    let first = scene.nodes[0].addr().replace(':', " ");
    scene.nodes[1].configure("replicaof", &first);
    scene.all_follow(0).await;
    scene.hand_over(0, 1).await;
    scene.write(KEYS).await;
    scene.all_follow(1).await;
    scene.set(json!({"failover_after": 40})).await;
    scene.nodes[1].shut_down().await;
    scene.nodes[1].restart().await;
    scene.event("node-up").await;
    scene.is_calm().await;
    scene.has_lost_nothing().await;
}

fn cache() -> RedisOptions {
    RedisOptions::standalone(Flavour::Redis7)
        .with("appendonly", "no")
        .with("repl-diskless-load", "swapdb")
}

#[tokio::test]
async fn a_cache_that_restarts_as_a_whole_needs_nobody() {
    let mut scene = Scene::replica_set(&cache(), 2).await;
    scene.write(KEYS).await;
    scene.all_follow(0).await;
    scene.nodes.iter_mut().for_each(RedisServer::kill);
    for node in &mut scene.nodes {
        node.restart().await;
    }
    scene.event("writes-lost").await;
    scene.is_calm().await;
    scene.write(10).await;
}

#[tokio::test]
async fn a_cache_whose_master_dies_after_a_burst_fails_over() {
    let mut scene = Scene::replica_set(&cache(), 2).await;
    scene.write(KEYS).await;
    scene.all_follow(0).await;
    scene.nodes[1].pause();
    for number in 0..32 {
        scene.offer(0, &format!("burst:{number}"), &"v".repeat(1 << 20)).await.unwrap();
    }
    scene.probed().await;
    scene.nodes[0].kill();
    scene.nodes[1].resume();
    scene.is_master(0, 1).await;
    assert!(scene.told("writes-lost").await.contains("bytes"));
}

#[tokio::test]
async fn a_stall_within_the_patience_of_the_sentinels_causes_no_failover() {
    let nodes = RedisServer::start_many(2, &RedisOptions::standalone(Flavour::Redis7)).await;
    nodes[1].replicate(&nodes[0]).await;
    let sentinels = RedisSentinel::watching(&nodes, "c", 1, Duration::from_secs(5)).await;
    let mut setup = as_sentinels(1);
    setup.config.clear();
    let scene = Scene::unmanaged(setup, nodes).await;
    portolan(&scene.group, &format!("cluster import ns/c --sentinel {}", sentinels[0].addr()))
        .await;
    drop(sentinels);
    scene.all_follow(0).await;
    scene.nodes[0].pause();
    sleep(Duration::from_millis(4_600)).await;
    scene.nodes[0].resume();
    scene.probed().await;
    scene.has_no_event("failover").await;
}

#[tokio::test]
async fn the_import_and_the_preview_say_what_a_server_cannot_give() {
    let options = RedisOptions {
        config_file: ConfigFile::ReadOnly,
        ..RedisOptions::standalone(Flavour::Valkey9)
    };
    let scene = Scene::by_hand(&options.with("io-threads", "2")).await;
    let said = scene.import_with("").await;
    let preview = scene.answers(200, "GET", "/mode", json!(null)).await.body;
    for words in ["`io-threads` is above 1", "cannot be rewritten"] {
        assert_eq!(said.matches(words).count(), 1, "{said}");
        assert!(preview.contains(words), "{preview}");
    }
}

#[tokio::test]
async fn an_announced_port_that_leads_to_another_master_is_named() {
    let options = RedisOptions::standalone(Flavour::Redis7);
    let other = RedisServer::start(options.clone()).await;
    let scene =
        Scene::by_hand(&options.with("replica-announce-port", &other.port().to_string())).await;
    let import = format!("cluster import ns/c --nodes {}", scene.nodes[0].addr());
    let (said, _) = command_line::portolan(&scene.group, &import).await;
    assert!(said.contains("`replica-announce-port`") && !said.contains("REPLICAOF"), "{said}");
}

#[tokio::test]
async fn a_replica_that_somebody_has_attached_is_a_trouble_until_it_is_added() {
    let options = RedisOptions::standalone(Flavour::Redis7);
    let scene = Scene::replica_set(&options, 2).await;
    let attached = RedisServer::start(options).await;
    attached.replicate(&scene.nodes[0]).await;
    let trouble = scene.trouble("failover-blocked").await;
    let remedy = trouble.split('`').find_map(|it| it.strip_prefix("portolan ")).expect(&trouble);
    portolan(&scene.group, remedy).await;
    scene.is_calm().await;
}
