//! Tests that each fault injected into the in-memory Kvrocks test double has its effect, and can be ended.

use std::sync::Arc;
use std::time::Duration;

use portolan_engine::twin::{Lost, Twin, TwinClientError, TwinSettings};
use portolan_engine::{
    ClusterState, Engine, EngineCommands, LogComparison, NodeAccess, NodeAddr, NodeError, NodeId,
    Permit, Probe, PushMode, Pushed, Role, SlotSet, Topology, TopologyNode,
};
use tokio::time::{Instant, sleep, timeout};

const SHORT: Duration = Duration::from_millis(20);
const SECOND: Duration = Duration::from_secs(1);

/// A master of all slots, and its replica.
struct Pair {
    twin: Arc<Twin>,
    nodes: [NodeAccess; 2],
    ids: [NodeId; 2],
}

impl Pair {
    async fn new() -> Self {
        Self::with(TwinSettings::default()).await
    }

    async fn with(settings: TwinSettings) -> Self {
        let twin = Twin::network();
        let nodes = [(); 2].map(|()| twin.start_with("", settings));
        let ids = [NodeId::random(), NodeId::random()];
        let pair = Self { twin, nodes, ids };
        for position in 0..2 {
            assert_eq!(pair.push(position, 1).await, Ok(Pushed::Changed));
        }
        sleep(SECOND).await;
        pair
    }

    fn write(&self, keys: &[&str]) {
        for key in keys {
            self.twin.write(self.master(), key, "v").unwrap();
        }
    }

    fn agrees(&self) -> bool {
        self.twin.keys(self.master()) == self.twin.keys(self.replica())
    }

    fn master(&self) -> &NodeAddr {
        &self.nodes[0].addr
    }

    fn replica(&self) -> &NodeAddr {
        &self.nodes[1].addr
    }

    fn topology(&self, version: u64) -> Topology {
        let member = |position: usize| TopologyNode {
            id: self.ids[position].clone(),
            addr: self.nodes[position].addr.clone(),
            role: [Role::Master, Role::Slave][position],
            master: (position == 1).then(|| self.ids[0].clone()),
            slots: [SlotSet::all(), SlotSet::default()][position].clone(),
        };
        Topology { version, members: vec![member(0), member(1)], ..Topology::default() }
    }

    async fn push(&self, position: usize, version: u64) -> Result<Pushed, NodeError> {
        let (node, id) = (&self.nodes[position], &self.ids[position]);
        self.twin
            .push(node, id, &self.topology(version), PushMode::with(&Permit::by_consent(node)))
            .await
    }

    async fn probe(&self, position: usize) -> Result<Probe, NodeError> {
        self.twin.probe(&self.nodes[position]).await
    }

    async fn cluster_state(&self, position: usize) -> ClusterState {
        self.probe(position).await.unwrap().cluster_state
    }
}

#[tokio::test(start_paused = true)]
async fn a_hung_node_answers_when_it_resumes() {
    let pair = Pair::new().await;
    pair.twin.set_hung(pair.master(), true);
    assert!(timeout(SHORT, pair.probe(0)).await.is_err(), "the caller's patience ends first");
    assert_eq!(pair.twin.write(pair.master(), "k", "v"), Err(TwinClientError::NoAnswer));
    let asked = async {
        let probe = pair.probe(0);
        let release = async {
            sleep(SHORT).await;
            pair.twin.set_hung(pair.master(), false);
        };
        tokio::join!(probe, release).0
    };
    assert_eq!(asked.await.unwrap().cluster_state, ClusterState::At(1));

    let impatient = Twin::patient(SHORT);
    let node = impatient.start("");
    impatient.set_hung(&node.addr, true);
    let probe = impatient.probe(&node).await;
    assert!(matches!(probe, Err(NodeError::Unreachable(_))), "{probe:?}");
}

#[tokio::test(start_paused = true)]
async fn a_loading_node_reports_that_it_is_loading() {
    let pair = Pair::new().await;
    pair.twin.set_loading(pair.master(), true);
    assert_eq!(pair.probe(0).await, Err(NodeError::Loading));
    pair.twin.set_loading(pair.master(), false);
    assert_eq!(pair.cluster_state(0).await, ClusterState::At(1));
}

#[tokio::test(start_paused = true)]
async fn a_push_applies_if_its_answer_is_lost_but_not_if_its_request_is() {
    let pair = Pair::new().await;
    for (lost, then) in [(Lost::Request, 1), (Lost::Answer, 2)] {
        pair.twin.lose_pushes(pair.master(), lost, 1);
        let pushed = pair.push(0, 2).await;
        assert!(matches!(pushed, Err(NodeError::Unreachable(_))), "{pushed:?}");
        assert_eq!(pair.cluster_state(0).await, ClusterState::At(then));
    }
    assert_eq!(pair.push(0, 2).await, Ok(Pushed::Unchanged));

    pair.twin.refuse_pushes(pair.master(), true);
    assert!(matches!(pair.push(0, 3).await, Err(NodeError::Refused(_))));
    pair.twin.heal();
    assert_eq!(pair.push(0, 3).await, Ok(Pushed::Changed));
}

#[tokio::test(start_paused = true)]
async fn a_killed_node_restarts_with_its_data_and_topology() {
    let pair = Pair::new().await;
    pair.twin.write(pair.master(), "k", "v").unwrap();
    pair.twin.kill(pair.master());
    assert!(matches!(pair.push(0, 2).await, Err(NodeError::Unreachable(_))));
    assert_eq!(pair.twin.value(pair.replica(), "k").as_deref(), Some("v"), "it had arrived");
    pair.twin.restart(pair.master());
    assert_eq!(pair.cluster_state(0).await, ClusterState::At(1), "the old topology");
    assert_eq!(pair.twin.get(pair.replica(), "k"), Ok(Some("v".to_owned())), "sent on");

    pair.twin.delete_topology(pair.master());
    pair.twin.restart(pair.master());
    assert_eq!(pair.cluster_state(0).await, ClusterState::Outside);
    assert_eq!(pair.twin.read(pair.master(), "k"), Err(TwinClientError::NotServed));
    pair.push(0, 1).await.unwrap();
    assert_eq!(pair.twin.read(pair.master(), "k"), Ok(Some("v".to_owned())));
}

#[tokio::test(start_paused = true)]
async fn a_replica_lags_by_the_configured_time() {
    let pair = Pair::new().await;
    let lag = Duration::from_millis(50);
    pair.probe(1).await.unwrap();
    pair.twin.set_lag(pair.replica(), lag);
    let start = Instant::now();
    pair.twin.write(pair.master(), "k", "v").unwrap();
    let goal = pair.probe(0).await.unwrap().sequence;
    while pair.probe(1).await.unwrap().sequence < goal {
        sleep(Duration::from_millis(5)).await;
    }
    assert!(start.elapsed() >= lag);
    assert!(pair.agrees());
}

#[tokio::test(start_paused = true)]
async fn paused_writes_wait() {
    let pair = Pair::new().await;
    pair.twin.pause(&pair.nodes[0], Duration::from_secs(60)).await.unwrap();
    assert_eq!(pair.twin.write(pair.master(), "k", "v"), Err(TwinClientError::Paused));
    pair.twin.resume(&pair.nodes[0]).await.unwrap();
    assert_eq!(pair.twin.set(pair.replica(), "k", "v").as_ref(), Ok(pair.master()));
}

#[tokio::test(start_paused = true)]
async fn a_replica_copies_an_emptied_master_after_a_second_unless_it_is_held() {
    for is_held in [false, true] {
        let pair = Pair::new().await;
        pair.write(&["a"]);
        pair.twin.cut_log(pair.master(), usize::MAX);
        pair.twin.restart(pair.master());
        sleep(SECOND - SHORT).await;
        assert_eq!(pair.twin.keys(pair.replica()).len(), 1);
        if is_held {
            pair.twin.hold(&pair.nodes[1]).await.unwrap();
        }
        sleep(5 * SECOND).await;
        assert_eq!(pair.twin.keys(pair.replica()).len(), usize::from(is_held));
    }
}

#[tokio::test(start_paused = true)]
async fn a_replica_keeps_diverged_writes_until_it_is_resynchronised_unless_it_compares_histories() {
    for compares_histories in [false, true] {
        let settings = TwinSettings { compares_histories, ..TwinSettings::default() };
        let pair = Pair::with(settings).await;
        let (twin, [master, replica]) = (&pair.twin, &pair.nodes);
        pair.write(&["a", "b"]);
        let shared = Some(pair.probe(0).await.unwrap().sequence - 1);
        twin.cut_log(pair.master(), 1);
        twin.restart(pair.master());
        pair.write(&["c", "d"]);
        let diverged = LogComparison::Diverged { shared, missing: 1 };
        assert_eq!(twin.compare(master, replica, 9).await, Ok(Some(diverged)));
        sleep(2 * SECOND).await;
        assert!(twin.is_linked(pair.replica()));
        assert_eq!(pair.agrees(), compares_histories);

        let mark =
            twin.resync(&Permit::by_consent(replica), master, &pair.topology(1)).await.unwrap();
        assert_eq!(twin.has_resynced(replica, mark).await, Ok(false));
        sleep(SECOND).await;
        assert_eq!(twin.has_resynced(replica, mark).await, Ok(true));
        assert!(pair.agrees());
    }
}

#[tokio::test(start_paused = true)]
async fn a_master_that_is_cut_off_serves_clients_and_its_replica() {
    let pair = Pair::new().await;
    pair.twin.set_cut_off(pair.master(), true);
    assert!(matches!(pair.probe(0).await, Err(NodeError::Unreachable(_))));
    pair.write(&["a"]);
    let replica = pair.probe(1).await.unwrap();
    assert_eq!((replica.sequence, replica.last_contact_s), (1, Some(0)));
}

#[tokio::test(start_paused = true)]
async fn a_full_disk_takes_no_write_and_loses_the_next_topology() {
    let pair = Pair::new().await;
    pair.twin.set_full(pair.master(), true);
    let written = pair.twin.write(pair.master(), "a", "v");
    assert_eq!(written, Err(TwinClientError::NoSpace));
    assert!(pair.probe(0).await.unwrap().write_refusal.is_some());
    assert_eq!(pair.push(0, 2).await, Ok(Pushed::Changed));
    pair.twin.restart(pair.master());
    assert_eq!(pair.cluster_state(0).await, ClusterState::Outside);
}
