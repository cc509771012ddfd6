//! What would keep a failover from working is a trouble beforehand, and clients are never sent to a replica.

use std::sync::Arc;

use portolan_tests::{
    CLUSTER, Flavour, Network, RedisOptions, RedisServer, Resp, Setup, master_named_by,
};
use portolan_types::TroubleKind::FailoverBlocked;
use serde_json::json;

use super::by_hand;
use crate::remedies::Remedy;
use crate::scene::{Scene, as_sentinels, assert_refused};
use crate::stage::config_set;

const BLOCKED: &str = "failover-blocked";

fn redis() -> RedisOptions {
    RedisOptions::standalone(Flavour::Redis7)
}

async fn is_blocked(scene: &Scene, words: &str) {
    scene
        .until(&format!("a trouble says {words:?}"), async || {
            let troubles = scene.troubles(BLOCKED).await.join("\n");
            troubles.contains(words).then_some(()).ok_or(troubles)
        })
        .await;
}

/// Kills the master, and waits until clients are sent to `successor`. They are never sent to a third node.
async fn only_clients_of(scene: &mut Scene, successor: usize) {
    scene.nodes[0].kill();
    let (port, old, new) =
        (&scene.group.sentinel_addresses()[0], scene.nodes[0].addr(), &scene.nodes[successor]);
    portolan_tests::eventually("the successor is named", async || {
        let named = master_named_by(port, "c").await?;
        assert!(named == old || named == new.addr(), "{named} is no master");
        (named != old).then_some(()).ok_or(named)
    })
    .await;
    assert_eq!(new.follows().await, None);
    scene.has_lost_nothing().await;
}

/// A replica set in which `first` would be the first choice.
async fn with_first_choice(first: RedisOptions) -> Scene {
    let mut nodes = RedisServer::start_many(2, &redis()).await;
    nodes[1].replicate(&nodes[0]).await;
    let first = first
        .with("replica-priority", "1")
        .with("replicaof", &format!("127.0.0.1 {}", nodes[0].port()));
    nodes.insert(1, RedisServer::start(first).await);
    nodes[1].caught_up_with(&nodes[0]).await;
    let mut scene = Scene::unmanaged(as_sentinels(1), nodes).await;
    scene.answers(201, "POST", "/import", json!({"nodes": [scene.nodes[0].addr()]})).await;
    scene.write(20).await;
    scene.all_follow(0).await;
    scene
}

#[tokio::test]
async fn a_replica_without_slaveof_is_trouble_and_is_passed_over() {
    let mut scene =
        with_first_choice(redis().with_config_file().with("rename-command SLAVEOF", "secret"))
            .await;
    is_blocked(&scene, "does not know SLAVEOF").await;
    let by_name = json!({"preferred_node_id": scene.shown(1).await["id"]});
    assert_refused(&scene.fail_over(0, by_name).await, "rename-command");
    only_clients_of(&mut scene, 2).await;
}

#[tokio::test]
async fn a_replica_at_its_limit_of_clients_is_trouble_and_is_passed_over() {
    let mut scene = with_first_choice(redis()).await;
    config_set(&scene.nodes[1], "maxclients", "1").await;
    is_blocked(&scene, "raise its `maxclients`").await;
    only_clients_of(&mut scene, 2).await;
}

/// The user may send `SLAVEOF` with the argument of a rehearsal, and with no other.
async fn deceives_rehearsals(node: &RedisServer) {
    assert_eq!(
        node.call(&["ACL", "SETUSER", "default", "-slaveof", "+slaveof|-"]).await,
        Resp::ok()
    );
}

#[tokio::test]
async fn after_a_promotion_that_fails_the_next_replica_is_tried() {
    let mut scene = with_first_choice(redis()).await;
    deceives_rehearsals(&scene.nodes[1]).await;
    only_clients_of(&mut scene, 2).await;
    assert!(scene.story().await.contains("has not taken over"));
}

#[tokio::test]
async fn after_a_handover_that_fails_the_master_goes_on() {
    let mut scene = with_first_choice(redis()).await;
    deceives_rehearsals(&scene.nodes[1]).await;
    assert_refused(&scene.fail_over(0, json!({})).await, "has not taken over");
    scene.write(20).await;
    scene.all_follow(0).await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_new_password_is_trouble_until_it_is_recorded() {
    let scene = Scene::replica_set(&redis().with_password("old"), 2).await;
    for node in &scene.nodes {
        let change = ["CONFIG", "SET", "masterauth", "new", "requirepass", "new"];
        assert_eq!(node.call(&change).await, Resp::ok());
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "new\n").unwrap();
    let remedy = Remedy::of(FailoverBlocked, &scene.group.members[0], "cluster set-password").await;
    remedy.with("FILE", file.path().to_str().unwrap()).works().await;
    scene.is_calm().await;
}

#[tokio::test]
async fn a_master_without_masterauth_is_warned_of_at_its_import() {
    let nodes = by_hand(&redis().with_password("secret"), 2).await;
    config_set(&nodes[0], "masterauth", "").await;
    let scene = Scene::unmanaged(as_sentinels(1), nodes).await;
    let import = json!({"nodes": [scene.nodes[0].addr()], "password": "secret"});
    let reply = scene.answers(201, "POST", "/import", import).await;
    assert!(reply.body.contains("`masterauth`"), "{}", reply.body);
    is_blocked(&scene, &format!("{} could not follow", scene.nodes[0].addr())).await;
    config_set(&scene.nodes[0], "masterauth", "secret").await;
    scene.is_calm().await;
}

#[tokio::test]
async fn the_rights_that_the_user_of_sentinel_lacks_are_named_and_suffice() {
    let nodes = by_hand(&redis(), 2).await;
    let allow = async |rights: &str| {
        let words =
            Vec::from_iter(["ACL", "SETUSER", "sentinel"].into_iter().chain(rights.split(' ')));
        for node in &nodes {
            assert_eq!(node.call(&words).await, Resp::ok());
        }
    };
    allow("on >secret allchannels +multi +slaveof +ping +exec +subscribe +config|rewrite +role +publish +info").await;
    allow("+client|setname +client|kill +script|kill").await;
    let group = portolan_tests::ManagedCluster::empty(as_sentinels(1)).await;
    let import = json!({"nodes": [nodes[0].addr()], "username": "sentinel", "password": "secret"});
    let refusal = group.client().post(&format!("{CLUSTER}/import"), &import).await.body;
    let (_, rights) =
        refusal.split_once("`ACL SETUSER sentinel ").unwrap_or_else(|| panic!("{refusal}"));
    allow(rights.split_once('`').unwrap().0).await;
    let mut scene = Scene::unmanaged(as_sentinels(1), nodes).await;
    scene.answers(201, "POST", "/import", import).await;
    scene.write(20).await;
    scene.hand_over(0, 1).await;
    scene.all_follow(1).await;
    scene.is_calm().await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_node_that_one_voter_cannot_reach_is_trouble() {
    let network = Arc::new(Network::new(5));
    let nodes = RedisServer::start_on(&network, 3..5, &redis()).await;
    let scene =
        Scene::of(Setup { network: Some(Arc::clone(&network)), ..as_sentinels(3) }, nodes, 2).await;
    network.cut(2, 4);
    is_blocked(&scene, "tried from member 3").await;
    network.mend(2, 4);
    scene.is_calm().await;
}
