//! Kvrocks nodes with writes that their shard does not have: they are found, whatever happened meanwhile, and
//! trusted again once they are repaired. Unless a story says so, the nodes do not compare histories, which is
//! the default of Kvrocks.

use portolan_tests::{RedisServer, eventually, needs_kvrocks};
use serde_json::{Value, json};

use crate::stage::{CLUSTER, RealStage, kvrocks, put};

/// How many writes are lost in each story.
const LOST: usize = 30;

impl RealStage {
    /// Whether the store says that the node at this index has writes of its own.
    async fn is_astray(&self, node: usize) -> bool {
        let flag = &self.shards().await[0]["nodes"][node]["needs_resync"];
        flag.as_bool().unwrap()
    }

    /// Waits for an event of a kind that names a node, and returns its text.
    async fn told_of(&self, node: usize, kind: &str) -> String {
        let addr = self.nodes[node].addr();
        eventually(&format!("an event {kind} names {addr}"), async || {
            let events = self.events().await?;
            let of_kind = events.iter().filter(|event| event["kind"] == kind);
            let mut texts = of_kind.filter_map(|event| event["text"].as_str());
            let found = texts.find(|text| text.contains(&addr));
            found.map(str::to_owned).ok_or(format!("{events:?}"))
        })
        .await
    }

    /// Waits until a node is trusted again; it must then hold what its master holds.
    async fn is_repaired(&self, node: usize, master: usize) {
        eventually("it needs no resync", async || match self.is_astray(node).await {
            true => Err(format!("{:?}", self.events().await)),
            false => Ok(()),
        })
        .await;
        let (node, master) = (&self.nodes[node], &self.nodes[master]);
        node.caught_up_with(master).await;
        let wanted = master.contents().await.unwrap();
        assert_eq!(node.contents().await.unwrap(), wanted);
    }

    /// Kills the master, and returns the index of the node that takes over.
    async fn successor_of(&mut self, old: usize) -> usize {
        self.nodes[old].kill();
        let new = eventually("there is another master", async || {
            let master = self.master(0).await?;
            let index = self.nodes.iter().position(|node| node.addr() == master);
            match index.filter(|index| *index != old) {
                Some(new) => Ok(new),
                None => Err(format!("{:?}", self.events().await)),
            }
        })
        .await;
        self.master_becomes(0, &self.nodes[new]).await;
        new
    }

    /// The first master gets writes that all have, then writes that these replicas do not get.
    async fn runs_ahead_of(&self, replicas: &[usize]) {
        let master = &self.nodes[0];
        write(master, "kept", 10).await;
        for replica in &self.nodes[1..] {
            replica.caught_up_with(master).await;
        }
        self.probed().await;
        for replica in replicas {
            self.nodes[*replica].cut_from(master);
        }
        write(master, "lost", LOST).await;
    }

    /// The master of a pair dies with writes that its replica never got. The replica takes over and gets
    /// `others` writes.
    async fn dies_ahead(&mut self, others: usize) {
        self.runs_ahead_of(&[1]).await;
        self.successor_of(0).await;
        self.nodes[1].reconnect_to(&self.nodes[0]);
        write(&self.nodes[1], "new", others).await;
    }

    /// The leader stops probing, so it repairs nothing. Then the old master of a pair returns, and an operator
    /// sends the topology to both nodes.
    async fn returns_unwatched(&mut self) {
        self.set(json!({"probe_interval_ms": 600_000})).await;
        // Nothing shows that the last probe is over.
        tokio::time::sleep(std::time::Duration::from_secs(3)).await;
        self.nodes[0].restart().await;
        let path = format!("{CLUSTER}/sync");
        let reply = self.client().post(&path, &Value::Null).await;
        assert_eq!(reply.status, 200, "{}", reply.complaint());
    }

    /// The member probes again. A restart ends the long interval that has begun.
    async fn is_watched_again(&mut self) {
        self.set(json!({})).await;
        self.group.kill9_all();
        self.group.restart_all().await;
    }
}

async fn write(node: &RedisServer, prefix: &str, count: usize) {
    for n in 0..count {
        put(node, &format!("{prefix}-{n}"), prefix).await;
    }
}

#[tokio::test]
async fn a_master_that_missed_two_failovers_is_found() {
    needs_kvrocks!();
    let mut stage = RealStage::in_network(&kvrocks(), 3).await;
    stage.runs_ahead_of(&[1, 2]).await;
    let second = stage.successor_of(0).await;
    let third = 3 - second;
    for replica in &stage.nodes[1..] {
        replica.reconnect_to(&stage.nodes[0]);
    }
    // More writes than the first one ever had, so that sequence numbers no longer show the difference.
    write(&stage.nodes[second], "second", 3 * LOST).await;
    stage.nodes[third].caught_up_with(&stage.nodes[second]).await;
    stage.probed().await;
    assert_eq!(stage.successor_of(second).await, third);

    stage.nodes[0].restart().await;
    let text = stage.told_of(0, "needs-resync").await;
    assert!(text.contains(&format!("up to {LOST} writes")), "{text}");
    // The second one lost nothing.
    stage.nodes[second].restart().await;
    stage.nodes[second].caught_up_with(&stage.nodes[third]).await;
    assert!(!stage.is_astray(second).await);
    assert_eq!(stage.count_events("needs-resync").await, 1);
    stage.is_repaired(0, third).await;
}

#[tokio::test]
async fn a_replica_that_was_ahead_of_the_one_that_took_over_is_found() {
    needs_kvrocks!();
    let (ahead, behind) = (1, 2);
    let mut stage = RealStage::in_network(&kvrocks(), 3).await;
    stage.runs_ahead_of(&[behind]).await;
    stage.nodes[ahead].caught_up_with(&stage.nodes[0]).await;
    stage.nodes[ahead].pause();
    assert_eq!(stage.successor_of(0).await, behind);
    write(&stage.nodes[behind], "new", 2 * LOST).await;
    stage.nodes[ahead].resume();
    stage.told_of(ahead, "needs-resync").await;
    stage.is_repaired(ahead, behind).await;
}

#[tokio::test]
async fn a_topology_push_checks_a_returning_master_for_diverged_writes() {
    needs_kvrocks!();
    let mut stage = RealStage::in_network(&kvrocks(), 2).await;
    stage.dies_ahead(2 * LOST).await;
    stage.returns_unwatched().await;
    assert_eq!(stage.nodes[0].follows().await, Some(stage.nodes[1].addr()));
    assert!(stage.is_astray(0).await);
}

#[tokio::test]
async fn a_former_master_that_keeps_writes_of_its_own_is_no_master_again() {
    needs_kvrocks!();
    let mut stage = RealStage::in_network(&kvrocks(), 2).await;
    stage.dies_ahead(LOST).await;
    stage.returns_unwatched().await;
    let text = stage.told_of(0, "needs-resync").await;
    assert!(text.contains("would keep them"), "{text}");
    let (old, new) = (&stage.nodes[0], &stage.nodes[1]);
    old.caught_up_with(new).await;
    assert_eq!(old.value("lost-0").await, Ok(Some("lost".into())), "the trap");
    assert!(stage.is_astray(0).await);

    let path = format!("{CLUSTER}/shards/0/failover");
    let wanted = json!({"preferred_node_id": old.id().await});
    let reply = stage.client().post(&path, &wanted).await;
    assert_eq!(reply.status, 400, "{}", reply.complaint());
    let body = reply.body;
    assert!(body.contains("resynchronised first"), "{body}");
    stage.nodes[1].kill();
    stage.is_watched_again().await;
    stage.event("failover-refused").await;
    assert_eq!(stage.master(0).await.unwrap(), stage.nodes[1].addr());
}

#[tokio::test]
async fn a_former_master_with_writes_of_its_own_drops_them_where_it_compares_histories() {
    needs_kvrocks!();
    let mut stage = RealStage::in_network(&kvrocks().with("use-rsid-psync", "yes"), 2).await;
    stage.dies_ahead(LOST).await;
    stage.nodes[0].restart().await;
    let text = stage.told_of(0, "needs-resync").await;
    // Each start adds one write.
    let dropped = format!("up to {} writes that its shard does not have: it drops them", LOST + 1);
    assert!(text.contains(&dropped), "{text}");
    assert!(!stage.is_astray(0).await);
    let (old, new) = (&stage.nodes[0], &stage.nodes[1]);
    eventually("it has what its successor has", async || match old.contents().await? {
        contents if contents == new.contents().await? => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    assert_eq!(old.follows().await, Some(new.addr()));
}

/// The old master of a pair is repaired, and takes over when its successor dies.
async fn counts_again(mut stage: RealStage) {
    stage.told_of(0, "needs-resync").await;
    stage.told_of(0, "resynced").await;
    stage.is_repaired(0, 1).await;
    stage.probed().await;
    assert_eq!(stage.successor_of(1).await, 0);
}

#[tokio::test]
async fn a_diverged_former_master_gets_a_full_copy_and_can_take_over() {
    needs_kvrocks!();
    let mut stage = RealStage::in_network(&kvrocks(), 2).await;
    stage.dies_ahead(LOST).await;
    stage.nodes[0].restart().await;
    let loss = stage.event("writes-lost").await;
    let counted = format!("shard 0 has lost up to {LOST} writes");
    assert!(loss["text"].as_str().unwrap().starts_with(&counted), "{loss}");
    counts_again(stage).await;
}

#[tokio::test]
async fn a_diverged_node_that_was_emptied_can_take_over_again() {
    needs_kvrocks!();
    let mut stage = RealStage::in_network(&kvrocks(), 2).await;
    stage.dies_ahead(LOST).await;
    stage.returns_unwatched().await;
    assert!(stage.is_astray(0).await);
    stage.nodes[0].wipe();
    stage.nodes[0].restart().await;
    stage.is_watched_again().await;
    counts_again(stage).await;
}

#[tokio::test]
async fn a_diverged_node_that_made_a_full_sync_by_itself_can_take_over_again() {
    needs_kvrocks!();
    let mut stage = RealStage::in_network(&kvrocks(), 2).await;
    // Its successor is idle: the position of the old one is out of range there.
    stage.dies_ahead(0).await;
    stage.nodes[0].restart().await;
    counts_again(stage).await;
}

#[tokio::test]
async fn a_replica_that_is_too_far_behind_takes_over_only_when_it_is_told_to() {
    needs_kvrocks!();
    let mut stage = RealStage::in_network(&kvrocks(), 2).await;
    stage.set(json!({"failover_max_lag": LOST - 1})).await;
    stage.runs_ahead_of(&[1]).await;
    // Wait until a probe has seen the last write, and the store has it too.
    tokio::time::sleep(std::time::Duration::from_secs(12)).await;
    stage.nodes[0].kill();
    stage.refusal(&format!("{LOST} writes behind")).await;
    assert_eq!(stage.master(0).await.unwrap(), stage.nodes[0].addr());

    let path = format!("{CLUSTER}/shards/0/failover");
    let reply = stage.client().post(&path, &json!({"force": true})).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(stage.master(0).await.unwrap(), stage.nodes[1].addr());
    let event = stage.event("failover").await;
    let text = event["text"].as_str().unwrap();
    let given_up = format!("{LOST} writes at least are given up");
    assert!(text.contains(&given_up), "{text}");
}
