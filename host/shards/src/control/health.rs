//! The results of a cluster's probes over time.

use std::collections::{HashMap, HashSet};

use portolan_engine::{NodeError, NodeId, Probe};

use crate::events::{EventKind, NewEvent};
use crate::model::Cluster;

/// The result of probing a node.
pub(crate) type Seen = Result<Probe, NodeError>;

#[derive(Default)]
struct NodeHealth {
    /// The number of probes in a row without an answer.
    misses: u32,
    is_down: bool,
    /// The sequence number in its last answer; none if it has never answered.
    sequence: Option<u64>,
    /// The sequence number in the answer before that.
    before: Option<u64>,
    /// The last version that was pushed to it successfully.
    told: u64,
}

/// What the leader remembers of a cluster's probes, for as long as it leads.
#[derive(Default)]
pub(crate) struct Health {
    nodes: HashMap<NodeId, NodeHealth>,
    events: Vec<NewEvent>,
    /// What was already reported, so that it is not repeated with every probe.
    said: HashSet<String>,
    /// The number of rounds of probes so far.
    pub(super) rounds: u64,
}

impl Health {
    /// Records a round of probes, in the order of [`Cluster::nodes`].
    pub(super) fn notice(&mut self, cluster: &Cluster, seen: &[Seen], failover_after: u32) {
        self.rounds += 1;
        let ids: HashSet<&NodeId> = cluster.nodes().map(|(_, node)| &node.id).collect();
        self.nodes.retain(|id, _| ids.contains(id));
        for ((_, node), seen) in cluster.nodes().zip(seen) {
            let health = self.nodes.entry(node.id.clone()).or_default();
            match seen {
                Err(error) if error.is_absence() => {
                    health.misses = health.misses.saturating_add(1);
                    // A node that is silent may answer again. A node that was replaced does not come back by
                    // waiting.
                    let is_certain = matches!(error, NodeError::Stranger(_));
                    if (is_certain || health.misses >= failover_after) && !health.is_down {
                        health.is_down = true;
                        let text = match error {
                            NodeError::Unreachable(reason) => {
                                format!("{} does not answer: {reason}", node.addr)
                            }
                            error => format!("{} {error}", node.addr),
                        };
                        self.events.push((EventKind::NodeDown, text));
                    }
                }
                // The node is alive; it counts neither as down nor as back.
                Err(NodeError::Loading) => {}
                answer => {
                    health.misses = 0;
                    if std::mem::take(&mut health.is_down) {
                        let text = format!("{} answers again", node.addr);
                        self.events.push((EventKind::NodeUp, text));
                        // Problems of the node may be reported again.
                        self.said.clear();
                    }
                    if let Ok(probe) = answer {
                        health.before = health.sequence.replace(probe.sequence);
                    }
                }
            }
        }
    }

    /// Records a node's sequence number that a previous leader has stored.
    pub(super) fn recall(&mut self, id: &NodeId, sequence: u64) {
        self.nodes.entry(id.clone()).or_default().sequence = Some(sequence);
    }

    /// Whether a node has been silent long enough to be replaced.
    pub(super) fn is_down(&self, id: &NodeId) -> bool {
        self.nodes.get(id).is_some_and(|node| node.is_down)
    }

    /// Whether a node has missed a probe, and does not count as down yet.
    pub(super) fn suspects_any(&self) -> bool {
        self.nodes
            .values()
            .any(|node| node.misses > 0 && !node.is_down)
    }

    /// The number of rounds in which a node has not answered.
    pub(super) fn silent_for(&self, id: &NodeId) -> u32 {
        self.nodes.get(id).map_or(0, |node| node.misses)
    }

    /// A node's last known sequence number; none if it has never answered.
    pub(super) fn last_sequence(&self, id: &NodeId) -> Option<u64> {
        self.nodes.get(id)?.sequence
    }

    /// A node's sequence number in the answer before the last; none if it has not answered twice.
    pub(super) fn sequence_before(&self, id: &NodeId) -> Option<u64> {
        self.nodes.get(id)?.before
    }

    /// Whether this version of the topology was pushed to a node.
    pub(super) fn was_told(&self, id: &NodeId, version: u64) -> bool {
        self.nodes.get(id).is_some_and(|node| node.told == version)
    }

    /// Records that this version of the topology was pushed to a node.
    pub(super) fn told(&mut self, id: &NodeId, version: u64) {
        if let Some(node) = self.nodes.get_mut(id) {
            node.told = version;
        }
    }

    /// The number of nodes that are down.
    pub(super) fn down(&self) -> usize {
        self.nodes.values().filter(|node| node.is_down).count()
    }

    pub(super) fn tell(&mut self, kind: EventKind, text: String) {
        self.events.push((kind, text));
    }

    /// Reports a problem once, however many rounds it lasts.
    pub(super) fn tell_once(&mut self, kind: EventKind, text: String) {
        if self.said.insert(text.clone()) {
            self.events.push((kind, text));
        }
    }

    pub(super) fn take_events(&mut self) -> Vec<NewEvent> {
        std::mem::take(&mut self.events)
    }

    pub(super) fn give_back(&mut self, events: Vec<NewEvent>) {
        self.events.splice(0..0, events);
        // An outage of the store must not fill the memory.
        self.events.truncate(1_000);
    }
}
