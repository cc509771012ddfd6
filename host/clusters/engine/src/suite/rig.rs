//! A cluster under test, with helpers that wait for it to reach a state.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::{ScenarioFailure, ScenarioResult, Stage, ensure, failure};
use crate::keyslot::hash_slot;
use crate::kind::EngineKind;
use crate::names::NodeId;
use crate::node::{ClusterState, NodeAccess, NodeError};
use crate::permit::Permit;
use crate::slots::{SlotRange, SlotSet, even_split};
use crate::topology::PushMode;
use crate::topology::{Pushed, Role, Topology, TopologyNode};

/// How long a scenario waits for a cluster to reach an expected state.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// One node of the cluster.
pub(super) struct RigNode {
    pub(super) access: NodeAccess,
    pub(super) id: NodeId,
    pub(super) is_alive: bool,
}

/// A cluster under test. Shard `s` of `per_shard` nodes begins at index `s * per_shard`, with the master first.
pub(super) struct Rig<'a> {
    pub(super) stage: &'a dyn Stage,
    pub(super) nodes: Vec<RigNode>,
    pub(super) topology: Topology,
}

impl<'a> Rig<'a> {
    /// Starts nodes, and pushes the topology until all of them have it.
    pub(super) async fn new(
        stage: &'a dyn Stage,
        shards: u16,
        per_shard: usize,
    ) -> ScenarioResult<Self> {
        const STEP: &str = "creating a cluster";
        let mut nodes = vec![];
        for _ in 0..usize::from(shards) * per_shard {
            let access = stage.node().await;
            let inspection = stage.engine().inspect(&access).await;
            let inspection = inspection.map_err(|error| failure(STEP, error))?;
            let id = inspection.id.unwrap_or_else(NodeId::random);
            let is_alive = true;
            nodes.push(RigNode { access, id, is_alive });
        }
        let mut members = vec![];
        for (shard, slots) in nodes.chunks(per_shard).zip(even_split(shards)) {
            for (index, node) in shard.iter().enumerate() {
                let is_master = index == 0;
                members.push(TopologyNode {
                    id: node.id.clone(),
                    addr: node.access.addr.clone(),
                    role: if is_master { Role::Master } else { Role::Slave },
                    master: (!is_master).then(|| shard[0].id.clone()),
                    slots: if is_master { slots.clone() } else { SlotSet::default() },
                });
            }
        }
        let rig = Self {
            stage,
            nodes,
            topology: Topology {
                min_replicas: None,
                version: 1,
                members,
                removed: vec![],
                migrating: SlotSet::default(),
                imports: vec![],
                migrated: SlotSet::default(),
                appointed: vec![],
                histories: vec![],
            },
        };
        rig.settle(STEP).await?;
        Ok(rig)
    }

    pub(super) fn access(&self, index: usize) -> &NodeAccess {
        &self.nodes[index].access
    }

    /// Makes the node at `to` the master instead of the one at `from`.
    pub(super) fn promote(&mut self, from: usize, to: usize) {
        let (old, new) = (self.nodes[from].id.clone(), self.nodes[to].id.clone());
        let slots = std::mem::take(&mut self.topology.members[from].slots);
        self.topology.members[to].slots = slots;
        for member in &mut self.topology.members {
            if member.id == new {
                member.role = Role::Master;
                member.master = None;
            } else if member.id == old || member.master.as_ref() == Some(&old) {
                member.role = Role::Slave;
                member.master = Some(new.clone());
            }
        }
        self.topology.appointed = vec![new];
        self.topology.version += 1;
    }

    /// Moves slots from the master at `from` to the one at `to`.
    pub(super) fn move_slots(&mut self, slots: &SlotSet, from: usize, to: usize) {
        for range in slots.ranges() {
            self.topology.members[from].slots.remove(*range);
            self.topology.members[to].slots.insert(*range);
        }
        self.topology.version += 1;
    }

    /// Sends the topology to all running nodes at once.
    pub(super) async fn push(&self) -> Vec<Result<Pushed, NodeError>> {
        let engine = self.stage.engine();
        let living = self.nodes.iter().filter(|node| node.is_alive);
        let pushes = living.map(async |node| {
            let permit = Permit::by_consent(&node.access);
            engine.push(&node.access, &node.id, &self.topology, PushMode::with(&permit)).await
        });
        join_all(pushes).await
    }

    /// Sends the topology repeatedly, until every running node reports the roles and slots that the topology specifies.
    pub(super) async fn settle(&self, step: &'static str) -> ScenarioResult {
        let mut pushed = vec![];
        until(step, async || {
            pushed = self.push().await;
            if let Some(error) = pushed.iter().find_map(|pushed| pushed.as_ref().err()) {
                return Err(failure(step, format!("a push: {error}")));
            }
            for node in self.nodes.iter().filter(|node| node.is_alive) {
                self.check_node(step, node).await?;
            }
            Ok(())
        })
        .await
    }

    async fn check_node(&self, step: &'static str, node: &RigNode) -> ScenarioResult {
        let (engine, addr) = (self.stage.engine(), &node.access.addr);
        let member = self.topology.members.iter().find(|m| m.id == node.id);
        let member = member.ok_or_else(|| failure(step, "the suite lost a node"))?;
        let probe = engine.probe(&node.access).await;
        let probe = probe.map_err(|error| failure(step, format!("{addr} {error}")))?;
        let cluster_state = match self.stage.kind() {
            EngineKind::Kvrocks => ClusterState::At(self.topology.version),
            EngineKind::Redis => ClusterState::Gossip,
        };
        let says = (probe.id.as_ref(), probe.role, probe.cluster_state);
        let should = (Some(&node.id), member.role, cluster_state);
        ensure(step, says == should, || {
            format!("{addr} says of itself {says:?} and not {should:?}")
        })?;
        let topology = engine.topology(&node.access).await;
        let topology = topology.map_err(|error| failure(step, format!("{addr} {error}")))?;
        let topology = topology.ok_or_else(|| failure(step, format!("{addr} is in no cluster")))?;
        let (found, desired) = (self.of_the_living(&topology), self.of_the_living(&self.topology));
        ensure(step, found == desired, || {
            format!("{addr} has the topology {found:#?} and not {desired:#?}")
        })
    }

    /// The nodes of a topology that are alive. Dead nodes are left out, because a test cannot rely on what the other
    /// nodes report about them.
    fn of_the_living(&self, topology: &Topology) -> Vec<TopologyNode> {
        let dead = |id: &NodeId| self.nodes.iter().any(|node| node.id == *id && !node.is_alive);
        let living = topology.members.iter().filter(|member| !dead(&member.id));
        let mut members: Vec<TopologyNode> = living.cloned().collect();
        members.sort_by(|a, b| a.id.cmp(&b.id));
        members
    }

    /// Writes `count` keys in `slots` at the master at `index`, and returns the keys with their values.
    pub(super) async fn fill(
        &self,
        step: &'static str,
        index: usize,
        slots: &SlotSet,
        count: usize,
    ) -> ScenarioResult<Vec<(String, String)>> {
        let pairs = keys_in(slots, count);
        for (key, value) in &pairs {
            self.write(step, index, key, value).await?;
        }
        Ok(pairs)
    }

    /// Writes at a node as soon as it accepts writes.
    pub(super) async fn write(
        &self,
        step: &'static str,
        index: usize,
        key: &str,
        value: &str,
    ) -> ScenarioResult {
        let node = self.access(index);
        until(step, async || {
            let written = self.stage.write(node, key, value).await;
            written.map_err(|error| failure(step, format!("{} takes no write: {error}", node.addr)))
        })
        .await
    }

    /// Checks that every key is at this node, with its value.
    pub(super) async fn has(
        &self,
        step: &'static str,
        index: usize,
        pairs: &[(String, String)],
    ) -> ScenarioResult {
        let node = self.access(index);
        for (key, value) in pairs {
            let found = self.stage.read(node, key).await;
            ensure(step, found.as_ref() == Ok(&Some(value.clone())), || {
                format!("{} has {found:?} under {key} and not {value}", node.addr)
            })?;
        }
        Ok(())
    }

    /// Checks that the node does not accept writes to this key.
    pub(super) async fn refuses(
        &self,
        step: &'static str,
        index: usize,
        key: &str,
    ) -> ScenarioResult {
        let node = self.access(index);
        until(step, async || {
            let written = self.stage.write(node, key, "stray").await;
            ensure(step, written.is_err(), || format!("{} still takes writes to {key}", node.addr))
        })
        .await
    }

    /// Waits until the node at `replica` has all data of the one at `master`.
    pub(super) async fn caught_up(
        &self,
        step: &'static str,
        master: usize,
        replica: usize,
    ) -> ScenarioResult {
        let engine = self.stage.engine();
        until(step, async || {
            let goal = engine.probe(self.access(master)).await;
            let goal = goal.map_err(|error| failure(step, error))?.sequence;
            let has = engine.probe(self.access(replica)).await;
            let has = has.map_err(|error| failure(step, error))?.sequence;
            ensure(step, has >= goal && goal > 0, || {
                format!("the replica is at {has} and the master at {goal}")
            })
        })
        .await
    }
}

/// Repeats a check until it succeeds or time runs out; then returns the last error.
pub(super) async fn until(
    step: &'static str,
    mut holds: impl AsyncFnMut() -> Result<(), ScenarioFailure>,
) -> ScenarioResult {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let Err(last) = holds().await else {
            return Ok(());
        };
        if Instant::now() > deadline {
            let ScenarioFailure { message, .. } = last;
            let time = PATIENCE.as_secs();
            return Err(failure(step, format!("not within {time} s: {message}")));
        }
        sleep(LOOK_AGAIN).await;
    }
}

/// Makes up `count` keys that hash to these slots, each with a value.
pub(super) fn keys_in(slots: &SlotSet, count: usize) -> Vec<(String, String)> {
    let fits =
        |key: &String| SlotRange::single(hash_slot(key)).is_some_and(|slot| slots.contains(slot));
    let keys = (0_u64..).map(|n| format!("key-{n}")).filter(fits);
    keys.take(count).map(|key| (key.clone(), format!("value of {key}"))).collect()
}
