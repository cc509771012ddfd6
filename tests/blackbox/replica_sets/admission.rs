//! Which requests make servers a replica set, and what the others leave alone.

use futures_util::future::join_all;
use portolan_tests::{
    CLUSTERS, Flavour, ManagedCluster, PATIENCE, RedisOptions, RedisServer, Resp,
};
use serde_json::{Value, json};

use crate::scene::{Scene, as_sentinels, assert_refused};

const TITLE: &str = "proc-title-template";
/// What a master keeps if it was down while its replica set was deleted.
const STALE_TAG: &str = "a-title portolan:4000000a:7 portolan:fenced";

async fn has_stale_tag(node: &RedisServer) -> bool {
    let title = node.call(&["CONFIG", "GET", TITLE]).await;
    matches!(title, Resp::Array(pair) if pair[1].text() == STALE_TAG)
}

#[tokio::test]
async fn only_a_request_that_is_granted_removes_a_stale_tag() {
    let options = RedisOptions::standalone(Flavour::Redis7);
    let mut scene =
        Scene::unmanaged(as_sentinels(1), RedisServer::start_many(2, &options).await).await;
    for node in &scene.nodes {
        node.call(&["CONFIG", "SET", TITLE, STALE_TAG]).await;
    }
    let [first, second] = [0, 1].map(|it| scene.nodes[it].addr());
    let mut create = ManagedCluster::request(&scene.nodes[..1], 1);
    create["placement"] = json!({&second: {"site": "east"}});
    assert_refused(&scene.client().post(CLUSTERS, &create).await, "none of the nodes");
    let import = json!({"nodes": [first], "placement": create["placement"]});
    scene.answers(400, "POST", "/import", import).await;
    assert!(has_stale_tag(&scene.nodes[0]).await);
    scene.answers(201, "POST", "/import", json!({"nodes": [first]})).await;

    // The name is taken, and so is the role.
    scene.answers(409, "POST", "/import", json!({"nodes": [second]})).await;
    let (path, master) =
        (format!("{CLUSTERS}/c/shards/0/nodes"), json!({"addr": second, "role": "master"}));
    assert_refused(&scene.client().post(&path, &master).await, "master");
    assert!(has_stale_tag(&scene.nodes[1]).await);
    scene.answers(201, "POST", "/shards/0/nodes", json!({"addr": second})).await;
    scene.write(10).await;
    scene.all_follow(0).await;
}

#[tokio::test]
async fn an_import_takes_the_first_seed_that_is_in_a_sharded_cluster() {
    let scene = Scene::new(&RedisOptions::new(Flavour::Redis7), 1, 1).await;
    scene.answers(200, "DELETE", "", Value::Null).await;
    let standalone = RedisServer::start(RedisOptions::standalone(Flavour::Redis7)).await;
    let seeds = json!({"nodes": [standalone.addr(), "no address"]});
    assert_refused(&scene.answers(400, "POST", "/import", seeds).await, "nodes[1]");
    let seeds = json!({"nodes": [standalone.addr(), scene.nodes[0].addr(), "no address"]});
    let imported = scene.answers(201, "POST", "/import", seeds).await;
    assert_eq!(imported.json()["pushed"]["reached"], json!(scene.seeds()));
}

#[tokio::test]
async fn many_replica_sets_are_created_and_deleted_at_once_through_all_members() {
    let nodes = RedisServer::start_many(12, &RedisOptions::standalone(Flavour::Redis7)).await;
    let portolan = ManagedCluster::empty(as_sentinels(3)).await;
    let comes_and_goes = async |index: usize| {
        // The requests take turns.
        let client = portolan.group.client(index % 3).waiting(PATIENCE);
        let mut request = ManagedCluster::request(&nodes[index..=index], 1);
        request["name"] = json!(format!("c{index}"));
        let created = client.post(CLUSTERS, &request).await;
        assert_eq!(created.status, 201, "{}", created.complaint());
        let path = format!("{CLUSTERS}/c{index}");
        let deleted = client.send_json("DELETE", &path, &Value::Null).await;
        assert_eq!(deleted.status, 200, "{}", deleted.complaint());
    };
    join_all((0..nodes.len()).map(comes_and_goes)).await;
    assert_eq!(portolan.client().get(CLUSTERS).await.json()["data"]["clusters"], json!([]));
}
