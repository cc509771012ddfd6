//! Tests on simulated Kvrocks nodes of what Portolan must leave alone: a foreign server at a node's address, the
//! topology of another controller, and a master whose fault is too short for a failover. Each seed has all three in
//! random order, and ends with the checks of the `end` module.

use std::sync::Arc;
use std::time::Duration;

use portolan_engine::twin::TwinSettings;
use portolan_engine::{
    EngineCommands, EngineKind, NodeAccess, NodeAddr, NodeId, Permit, PushMode, Role, SlotSet,
    Topology, TopologyNode,
};
use portolan_shards::{ClusterSettings, EventKind};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

use crate::stage::{CLUSTER, NAMESPACE, Stage, master};
use crate::writer::write;
use crate::{end, from_environment, seeds, simulate};

const SEEDS: u64 = 10;
/// The longest time for which a master may hang without causing a failover, in milliseconds.
pub(crate) const STALL_MS: u64 = 9_900;
pub(crate) const CUT_MS: u64 = 4_900;
/// The pause between two faults that the simulation injects.
const CALM: Duration = Duration::from_secs(6);
/// The simulation has a rival controller that manages the same nodes. Its topology version is this much higher than
/// Portolan's.
const LEAD: u64 = 100;

/// A deliberately planted defect that the simulation's checks must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Defect {
    /// Portolan mistakes a foreign server at a node's address for that node. The test adopts the server.
    TrustsServersWithoutId,
    /// Portolan fails over too early. The test sets `failover_after` explicitly, which disables
    /// the minimum wait for a stalled master.
    Impatient,
    /// Portolan forces its own topology on the nodes, overwriting the one that a rival controller has set.
    OverrulesRival,
}

#[derive(Clone, Copy)]
enum Incident {
    Stranger,
    Rival,
    ShortFault,
}

struct Driver {
    stage: Arc<Stage>,
    random: StdRng,
    settings: TwinSettings,
    defect: Option<Defect>,
}

#[test]
fn no_harm_is_done_to_kvrocks() {
    let failing = seeds(SEEDS).filter(|seed| {
        let failure = run(*seed, None);
        failure.inspect(|failure| println!("PORTOLAN_SEED={seed}: {failure}")).is_some()
    });
    assert_eq!(Vec::from_iter(failing), [0; 0], "these seeds fail");
}

#[test]
fn planted_defects_are_found() {
    for (defect, finding) in [
        (Defect::TrustsServersWithoutId, "the stranger at"),
        (Defect::Impatient, "a short fault"),
        (Defect::OverrulesRival, "the rival's topology"),
    ] {
        let mut failures = (0..100).filter_map(|seed| run(seed, Some(defect)));
        assert!(failures.any(|it| it.contains(finding)), "{defect:?}");
    }
}

fn run(seed: u64, defect: Option<Defect>) -> Option<String> {
    simulate(async {
        let mut random = StdRng::seed_from_u64(seed);
        let stage = Arc::new(Stage::new(random.random(), ""));
        let settings = TwinSettings {
            can_pause: random.random(),
            compares_histories: random.random(),
            ..TwinSettings::default()
        };
        Driver { stage: stage.clone(), random, settings, defect }.run().await;
        if from_environment("PORTOLAN_SEED").is_some() {
            println!("{settings:?}\n{}", stage.trace.lines.lock().join("\n"));
        }
        stage.trace.failure.lock().take()
    })
}

impl Driver {
    async fn run(mut self) {
        let stage = self.stage.clone();
        let (shards, per_shard) =
            (self.random.random_range(1..=3), self.random.random_range(2..=3));
        let nodes = Vec::from_iter((0..shards * per_shard).map(|_| self.start()));
        stage.create(EngineKind::Kvrocks, &nodes, per_shard).await;
        if self.defect == Some(Defect::Impatient) {
            let settings =
                ClusterSettings { failover_after: Some(3), ..ClusterSettings::default() };
            stage.shards.configurator.set_settings(NAMESPACE, CLUSTER, settings).await.unwrap();
        }
        stage.elect(Duration::ZERO);
        let writer = tokio::spawn(write(stage.clone(), self.random.random()));
        let mut incidents = [Incident::Stranger, Incident::Rival, Incident::ShortFault];
        incidents.shuffle(&mut self.random);
        for incident in incidents {
            sleep(CALM + self.up_to_ms(1_000)).await;
            let checked = match incident {
                Incident::Stranger => self.stranger().await,
                Incident::Rival => self.rival().await,
                Incident::ShortFault => self.short_fault().await,
            };
            stage.trace.check(checked);
        }
        writer.abort();
        end::check(&stage).await;
    }

    fn start(&self) -> NodeAddr {
        self.stage.twin.start_with("", self.settings).addr
    }

    fn up_to_ms(&mut self, most: u64) -> Duration {
        Duration::from_millis(self.random.random_range(0..=most))
    }

    /// Picks the address of a random node, with a bias towards masters.
    fn victim(&mut self) -> NodeAddr {
        let cluster = self.stage.stored();
        let at = self.random.random_range(0..cluster.nodes().count());
        let (shard, node) = cluster.nodes().nth(at).unwrap();
        if self.random.random() { master(&cluster, shard) } else { &node.addr }.clone()
    }

    fn count(&self, kind: EventKind) -> usize {
        self.stage.history.events.lock().iter().filter(|(it, _)| *it == kind).count()
    }

    /// Starts a foreign server, which may have fewer or more keys than a node. It serves no slots, so the clients leave
    /// it alone.
    async fn start_stranger(&mut self) -> NodeAddr {
        let (addr, id, twin) = (self.start(), NodeId::random(), self.stage.twin.clone());
        let alone = |version, slots| {
            let me = TopologyNode {
                id: id.clone(),
                addr: addr.clone(),
                role: Role::Master,
                master: None,
                slots,
            };
            Topology { version, members: vec![me], ..Topology::default() }
        };
        push_by_hand(&*twin, &addr, &id, &alone(1, SlotSet::all())).await;
        for number in 0..self.random.random_range(1..500) {
            twin.write(&addr, &format!("theirs-{number}"), "theirs").unwrap();
        }
        push_by_hand(&*twin, &addr, &id, &alone(2, SlotSet::default())).await;
        if self.random.random_ratio(2, 3) {
            twin.delete_topology(&addr);
        }
        addr
    }

    /// Stops a node, lets a foreign server take its address for a while, and checks that Portolan does not touch that
    /// server.
    async fn stranger(&mut self) -> Result<(), String> {
        let (aside, node, stage) = (self.start_stranger().await, self.victim(), self.stage.clone());
        let Stage { twin, history, trace, .. } = &*stage;
        trace.note(format!("{node} is killed"));
        history.reasons.lock().fault_begins(&node);
        twin.kill(&node);
        sleep(self.up_to_ms(4_000)).await;
        twin.swap_addresses(&node, &aside);
        twin.restart(&node);

        let state = || (twin.keys(&node), twin.topology_of(&node));
        let before = state();
        trace.note(format!(
            "a stranger with {} keys and {:?} gets {node}",
            before.0.len(),
            before.1
        ));
        if self.defect == Some(Defect::TrustsServersWithoutId) {
            // A stranger that has an id of its own cannot be adopted.
            let _ = stage.shards.configurator.adopt_node(NAMESPACE, CLUSTER, node.as_str()).await;
        }
        sleep(self.up_to_ms(12_000)).await;
        let is_untouched = state() == before;
        trace.note(format!("{node} is back"));

        twin.swap_addresses(&node, &aside);
        twin.restart(&node);
        history.reasons.lock().fault_ends(&node);
        is_untouched
            .then_some(())
            .ok_or(format!("the stranger at {node} has other keys or another topology"))
    }

    /// Simulates a rival controller that pushes a higher topology version to all nodes, and checks that Portolan does
    /// not overwrite that topology until an operator decides.
    async fn rival(&mut self) -> Result<(), String> {
        let stage = self.stage.clone();
        let mut theirs = stage.twin.topology_of(master(&stage.stored(), 0)).ok_or("no topology")?;
        let conflicts = self.count(EventKind::Conflict);
        theirs.version += LEAD;
        stage.trace.note(format!("a rival pushes version {}", theirs.version));
        for member in &theirs.members {
            push_by_hand(&*stage.twin, &member.addr, &member.id, &theirs).await;
        }
        sleep(self.up_to_ms(3_000)).await;
        if self.random.random() {
            stage.trace.note("the leader dies");
            stage.elect(self.up_to_ms(1_500));
        }
        let overrule = || stage.shards.provisioner.sync(NAMESPACE, CLUSTER, true);
        if self.defect == Some(Defect::OverrulesRival) {
            overrule().await.unwrap();
        }
        sleep(CALM).await;
        let is_theirs = |it: &TopologyNode| {
            stage.twin.topology_of(&it.addr).is_some_and(|it| it.version == theirs.version)
        };
        if !theirs.members.iter().all(is_theirs) || self.count(EventKind::Conflict) == conflicts {
            return Err("the rival's topology was replaced, or nobody was told of it".into());
        }
        overrule()
            .await
            .map(drop)
            .map_err(|error| format!("the operator cannot overrule the rival: {error}"))
    }

    /// Stalls a node, cuts it off from Portolan, or both, briefly, and checks that no failover or loss follows.
    async fn short_fault(&mut self) -> Result<(), String> {
        let (node, twin) = (self.victim(), self.stage.twin.clone());
        let (hangs, is_cut) =
            [(true, false), (false, true), (true, true)][self.random.random_range(0..3)];
        let time =
            Duration::from_millis(if is_cut { CUT_MS } else { STALL_MS }) - self.up_to_ms(1_000);
        let before = [EventKind::Failover, EventKind::WritesLost].map(|kind| self.count(kind));
        self.stage.trace.note(format!("{node} for {time:?}: hangs {hangs}, cut {is_cut}"));
        self.stage.history.reasons.lock().fault_begins(&node);
        twin.set_hung(&node, hangs);
        twin.set_cut_off(&node, is_cut);
        sleep(time).await;
        twin.set_hung(&node, false);
        twin.set_cut_off(&node, false);
        self.stage.history.reasons.lock().fault_ends(&node);
        sleep(CALM / 2).await;
        let after = [EventKind::Failover, EventKind::WritesLost].map(|kind| self.count(kind));
        (after == before)
            .then_some(())
            .ok_or(format!("a short fault of {node} has caused a failover or a loss"))
    }
}

/// Gives a server a topology, as somebody other than Portolan does.
async fn push_by_hand(
    engine: &dyn EngineCommands,
    addr: &NodeAddr,
    id: &NodeId,
    topology: &Topology,
) {
    let server = NodeAccess::new(addr.clone());
    engine.push(&server, id, topology, PushMode::with(&Permit::by_consent(&server))).await.unwrap();
}
