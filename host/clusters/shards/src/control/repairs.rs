//! Sends the commands that the leader has decided on to individual nodes, and records the results.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use portolan_engine::{
    ClusterState, MasterData, NodeError, NodeId, Pushed, Topology, TopologyNode,
};
use portolan_types::{Joined as _, Message, ToMessage as _, message};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::decide::Repair;
use super::health::ProbeHistory;
use super::holds::ReplicaHolds;
use crate::error::ShardsError;
use crate::events::EventKind;
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;
use crate::nodes::{DesiredTopology, Nodes};

/// If sending the topology to a node is interrupted this many times in a row, that is reported as a conflict. Fewer
/// interruptions are normal: a node closes its connections when it is restarted, and when a request changes its role at
/// the same time.
const MAX_INTERRUPTIONS: u32 = 3;

/// The result of a repair command that the leader has sent to a node.
#[derive(Debug)]
enum RepairResult {
    /// The node has the right topology. The text describes its previous state, or is `None` if it had that topology
    /// already.
    UpToDate(Option<Message>),
    /// The node has the stored topology version but different content.
    Differs(Message),
    /// The node was told to make a full copy. Holds the value to pass to `has_resynced` to check for completion, or the
    /// reason why the command failed.
    Resync(Result<u64, Message>),
    Conflict(Message),
    /// The connection broke while the topology was being sent. If that keeps happening, this message is reported in a
    /// `Conflict` event.
    Interrupted(Message),
    /// There is nothing to record; the next probe round shows whether the node needs another command.
    Nothing,
}

/// Nodes under repair. Each has its own task, so a slow node does not delay the others.
pub(super) struct RepairTasks {
    repairer: Repairer,
    busy: HashSet<NodeId>,
    tasks: JoinSet<(NodeId, u64, RepairResult)>,
    /// A topology version and the nodes that received it. One event reports all these nodes once no repair is running.
    pushed: (u64, Vec<Message>),
    /// The last topology version whose delivery to the nodes was reported in an event.
    reported: u64,
    /// How often in a row sending a topology version to a node was interrupted.
    interruptions: HashMap<(NodeId, u64), u32>,
}

impl RepairTasks {
    pub(super) fn new(nodes: Nodes, cluster_ref: ClusterRef, holder: ReplicaHolds) -> Self {
        Self {
            repairer: Repairer { nodes, cluster_ref, holder },
            busy: HashSet::new(),
            tasks: JoinSet::new(),
            pushed: (0, vec![]),
            reported: 0,
            interruptions: HashMap::new(),
        }
    }

    /// Records the results of the finished commands that repair nodes. Returns a message for each node whose topology
    /// has the version `current`, but differs from Portolan's.
    pub(super) fn collect(&mut self, current: u64, health: &mut ProbeHistory) -> Vec<Message> {
        let mut differing = vec![];
        self.interruptions.retain(|(_, version), _| *version == current);
        while let Some(done) = self.tasks.try_join_next() {
            // A task that panicked returns no node id, so its node counts as busy and gets no repairs until the leader
            // changes.
            let Ok((id, version, outcome)) = done else {
                continue;
            };
            self.busy.remove(&id);
            let earlier = self.interruptions.remove(&(id.clone(), version)).unwrap_or(0);
            match outcome {
                RepairResult::UpToDate(was) => {
                    health.record_push(&id, version);
                    if let Some(was) = was {
                        self.record_push(version, was, health);
                    }
                }
                RepairResult::Resync(Ok(mark)) => health.resync_began(&id, Some(mark)),
                RepairResult::Resync(Err(text)) => {
                    health.resync_began(&id, None);
                    health.report_once(EventKind::NeedsResync, text);
                }
                // Ignore the result if the cluster's topology version has changed since the command was sent to the
                // node.
                _ if version != current => {}
                RepairResult::Differs(was) => differing.push(was),
                RepairResult::Interrupted(_) if earlier + 1 < MAX_INTERRUPTIONS => {
                    self.interruptions.insert((id, version), earlier + 1);
                }
                RepairResult::Conflict(text) | RepairResult::Interrupted(text) => {
                    health.report_once(EventKind::Conflict, text)
                }
                RepairResult::Nothing => {}
            }
        }
        if self.busy.is_empty() {
            self.report(health);
        }
        differing
    }

    fn record_push(&mut self, version: u64, to: Message, health: &mut ProbeHistory) {
        if self.pushed.0 != version {
            self.report(health);
            self.pushed.0 = version;
        }
        self.pushed.1.push(to);
    }

    fn report(&mut self, health: &mut ProbeHistory) {
        let (version, nodes) = (self.pushed.0, std::mem::take(&mut self.pushed.1));
        if !nodes.is_empty() && version != self.reported {
            self.reported = version;
            let text = message!(
                "cluster-version-was-given-to",
                "version {version} was given to {nodes}",
                nodes = nodes.joined(", ")
            );
            health.report(EventKind::TopologyPushed, text);
        }
    }

    /// Starts a task for each node's repair command, except for nodes whose previous command is still running.
    pub(super) async fn start(
        &mut self,
        cluster: &Cluster,
        mut repairs: Vec<(Node, Repair)>,
        masters: Vec<(NodeId, MasterData)>,
        probed_at: Instant,
    ) -> Result<(), ShardsError> {
        repairs.retain(|(node, _)| !self.busy.contains(&node.id));
        // Check that the cluster is still managed: a probe round can take seconds, and nothing would undo a command to
        // a node whose cluster was deleted or set to watch-only meanwhile.
        if repairs.is_empty()
            || self.repairer.nodes.store.is_let_go(&self.repairer.cluster_ref).await
        {
            return Ok(());
        }
        let desired = self.repairer.nodes.desired(&self.repairer.cluster_ref, cluster).await;
        let desired = Arc::new(desired?.knowing(masters));
        for (node, repair) in repairs {
            self.busy.insert(node.id.clone());
            let (repairer, desired) = (self.repairer.clone(), Arc::clone(&desired));
            self.tasks.spawn(async move {
                let outcome = repairer.run(repair, &desired, &node, probed_at).await;
                (node.id, desired.cluster.version, outcome)
            });
        }
        Ok(())
    }
}

/// The context of the task that sends one repair command to a node.
#[derive(Clone)]
struct Repairer {
    nodes: Nodes,
    cluster_ref: ClusterRef,
    holder: ReplicaHolds,
}

impl Repairer {
    async fn run(
        &self,
        repair: Repair,
        desired: &DesiredTopology,
        node: &Node,
        probed_at: Instant,
    ) -> RepairResult {
        let addr = &node.addr;
        match repair {
            Repair::Push(cluster_state) => self.push(desired, node, &describe(cluster_state)).await,
            Repair::Compare(cluster_state) => self.compare(desired, node, &describe(cluster_state)).await,
            Repair::Hold => match self.holder.hold(&desired.cluster, node).await {
                Ok(()) | Err(NodeError::Unreachable(_) | NodeError::Stranger(_) | NodeError::Loading) => RepairResult::Nothing,
                Err(error) => RepairResult::Conflict(message!("cluster-cannot-kept-copying-master-may", "{addr} cannot be kept from copying its master, which may have lost data: it {error}")),
            },
            Repair::Fence => {
                // Ignore a failure to block the master's writes: any writes that it goes on accepting are still
                // included in the count of lost writes.
                let _ = self.holder.fence(&desired.cluster, node).await;
                RepairResult::Nothing
            }
            Repair::Withhold(withholds) => match self.holder.withhold(desired, node, withholds).await {
                Ok(()) | Err(NodeError::Unreachable(_) | NodeError::Stranger(_) | NodeError::Loading) => RepairResult::Nothing,
                Err(error) => RepairResult::Conflict(message!("cluster-cannot-told-whether-send-copies", "{addr} cannot be told whether to send copies of its data: it {error}")),
            },
            Repair::Release => match self.holder.release(desired, node, probed_at).await {
                Ok(()) | Err(NodeError::Unreachable(_) | NodeError::Stranger(_) | NodeError::Loading) => RepairResult::Nothing,
                Err(error) => RepairResult::Conflict(message!("cluster-still-kept-master", "{addr} is still kept from its master: it {error}")),
            },
            Repair::Quarantine(doubt) => match self.nodes.quarantine(&self.cluster_ref, &desired.cluster, node, doubt).await {
                Ok(()) | Err(NodeError::Unreachable(_) | NodeError::Stranger(_) | NodeError::Loading) => RepairResult::Nothing,
                Err(error) => RepairResult::Conflict(message!("cluster-cannot-be-made-read-only", "{addr} may be a second master, and cannot be made read-only: it {error}")),
            },
            Repair::Resync => RepairResult::Resync(self.nodes.door_for(desired).resync(node, &desired.topology).await.map_err(|error| {
                message!("cluster-could-not-resynchronised", "{addr} could not be resynchronised: it {error}; if that lasts, stop it, empty its data \
                     directory and start it again, with the same `use-rsid-psync` as its master")
            })),
        }
    }

    async fn push(&self, desired: &DesiredTopology, node: &Node, was: &Message) -> RepairResult {
        let (is_interrupted, reason) = match self
            .nodes
            .push(&self.cluster_ref, desired, node, false)
            .await
        {
            Ok(Pushed::Unchanged) => return RepairResult::UpToDate(None),
            Ok(_) => {
                return RepairResult::UpToDate(Some(message!("{addr} ({was})", addr = node.addr)));
            }
            // Report nothing: the node is waiting for a migration or a failover to finish, whose own events give the
            // reason.
            Err(ShardsError::Unavailable(_)) => return RepairResult::Nothing,
            Err(ShardsError::Node { error, .. }) => (
                matches!(error, NodeError::Unreachable(_) | NodeError::Loading),
                error.to_message(),
            ),
            Err(error) => (false, error.to_message()),
        };
        let text = message!(
            "cluster-not-take-version",
            "{addr} is {was} and does not take version {version}: {reason}",
            addr = node.addr,
            version = desired.cluster.version
        );
        match is_interrupted {
            true => RepairResult::Interrupted(text),
            false => RepairResult::Conflict(text),
        }
    }

    async fn compare(&self, desired: &DesiredTopology, node: &Node, was: &Message) -> RepairResult {
        let Ok((engine, access)) = self.nodes.reach(&desired.cluster, node) else {
            return RepairResult::Nothing;
        };
        let Ok(Some(theirs)) = engine.topology(&access).await else {
            return RepairResult::Nothing;
        };
        match engine.probe(&access).await {
            // Skip a replica whose replication was stopped since it was probed, as happens when its master exits.
            Ok(probe) if probe.is_held => RepairResult::Nothing,
            Ok(_) if differs(&theirs, &desired.of(&node.id)) => {
                RepairResult::Differs(message!("cluster-is", "{addr} is {was}", addr = node.addr))
            }
            // The node has the current topology version but the wrong role, so it failed to apply that topology. Send
            // the topology again to make it retry.
            Ok(probe) if probe.role != node.role => match self.push(desired, node, was).await {
                RepairResult::UpToDate(_) => RepairResult::UpToDate(Some(message!(
                    "cluster-in-another-role",
                    "{addr} (in another role)",
                    addr = node.addr
                ))),
                outcome => outcome,
            },
            Ok(_) => RepairResult::UpToDate(None),
            Err(_) => RepairResult::Nothing,
        }
    }
}

fn describe(cluster_state: ClusterState) -> Message {
    match cluster_state {
        ClusterState::At(version) => message!("cluster-at-version", "at version {version}"),
        ClusterState::Outside => message!("cluster-in-no", "in no cluster"),
        ClusterState::Gossip => {
            message!("cluster-not-as-it-should-be", "out of step with the stored topology")
        }
    }
}

/// Whether a node's topology and the stored one have the same version but different content. The order of nodes is
/// ignored. A different version returns false: the node has just received another topology, and the next probe will
/// show it.
fn differs(theirs: &Topology, ours: &Topology) -> bool {
    fn sorted(topology: &Topology) -> Vec<&TopologyNode> {
        let mut members = Vec::from_iter(&topology.members);
        members.sort_unstable_by_key(|member| &member.id);
        members
    }
    theirs.version == ours.version && sorted(theirs) != sorted(ours)
}

#[cfg(test)]
mod tests {
    use portolan_engine::{Role, SlotSet};

    use super::*;

    #[test]
    fn a_topology_of_a_newer_version_is_not_reported_as_differing() {
        let id = |digit: &str| digit.repeat(40).parse::<NodeId>().unwrap();
        let member = |digit: &str, role| TopologyNode {
            id: id(digit),
            addr: "10.0.0.1:6666".parse().unwrap(),
            role,
            master: None,
            slots: SlotSet::default(),
        };
        let topology = |version, roles: [Role; 2]| Topology {
            min_replicas: None,
            version,
            members: vec![member("a", roles[0]), member("b", roles[1])],
            removed: vec![],
            migrating: SlotSet::default(),
            imports: vec![],
            migrated: SlotSet::default(),
            appointed: vec![],
            histories: vec![],
        };
        let ours = topology(7, [Role::Master, Role::Slave]);
        let mut turned = ours.clone();
        turned.members.reverse();
        assert!(!differs(&turned, &ours), "order says nothing");
        let swapped = [Role::Slave, Role::Master];
        assert!(differs(&topology(7, swapped), &ours));
        assert!(!differs(&topology(8, swapped), &ours), "a failover since");
    }
}
