//! The engine counts only those writes of a former master that its successor lacks.

use portolan_engine::{
    ClusterMode, EngineKind, Engines, Forks, NodeAccess, Permit, PushMode, Pushed, ReplicaHistory,
    Role, SlotSet, Topology, TopologyNode, tagged_anew,
};
use portolan_tests::{Flavour, RedisOptions};

use super::by_hand;

/// What the former master is said to lose. It takes 50 writes that reach its successor after that was chosen, and
/// `late` ones after the takeover.
async fn counted(late: u64) -> u64 {
    let servers = by_hand(&RedisOptions::standalone(Flavour::Valkey9), 2).await;
    let engines = Engines::new("test");
    let engine = engines.commands(EngineKind::Redis, ClusterMode::ReplicaSet);
    let nodes = [0, 1].map(|it| NodeAccess::new(servers[it].addr().parse().unwrap()));
    let mut ids = vec![];
    for node in &nodes {
        ids.push(tagged_anew(&engine.probe(node).await.unwrap().id.unwrap()));
    }
    let led_by = |master: usize, version| Topology {
        version,
        members: Vec::from_iter((0..2).map(|it| TopologyNode {
            id: ids[it].clone(),
            addr: nodes[it].addr.clone(),
            role: if it == master { Role::Master } else { Role::Slave },
            master: (it != master).then(|| ids[master].clone()),
            slots: if it == master { SlotSet::all() } else { SlotSet::default() },
        })),
        appointed: vec![ids[master].clone()],
        ..Topology::default()
    };
    let push = async |to: usize, topology: &Topology| {
        engine
            .push(&nodes[to], &ids[to], topology, PushMode::with(&Permit::by_consent(&nodes[to])))
            .await
            .unwrap()
    };
    for to in 0..2 {
        push(to, &led_by(0, 1)).await;
    }
    let mut forks = Forks::default();
    forks.add(2, engine.probe(&nodes[1]).await.unwrap().sequence);

    let mut client = servers[0].client().await;
    for _ in 0..50 {
        client.call(&["INCR", "n"]).await;
    }
    client.call(&["WAIT", "1", "0"]).await;
    let mut after = led_by(1, 2);
    push(1, &after).await;
    for _ in 0..late {
        client.call(&["INCR", "n"]).await;
    }
    assert_eq!(servers[1].call(&["GET", "n"]).await.text(), "50");

    after.histories = vec![ReplicaHistory {
        id: ids[0].clone(),
        forks,
        synced_at: 1,
        has_foreign_topology: false,
        shared_up_to: None,
        is_recorded: false,
    }];
    match push(0, &after).await {
        Pushed::Strayed(strayed) => strayed.writes,
        _ => 0,
    }
}

#[tokio::test]
async fn writes_replicated_between_the_decision_and_the_takeover_are_no_loss() {
    assert_eq!(counted(0).await, 0);
    let counted = counted(10).await;
    assert!((10..50).contains(&counted), "{counted}");
}
