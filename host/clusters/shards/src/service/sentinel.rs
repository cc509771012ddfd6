//! What Portolan's Sentinel-compatible port needs to know of replica sets beyond their stored topology.

use std::collections::HashMap;
use std::time::Duration;

use portolan_consensus::Member;
use portolan_engine::{NodeAddr, NodeId, Probe};
use serde::{Deserialize, Serialize};

use super::Inventory;
use crate::names::ClusterRef;

/// The topic on which members ask the leader for its node reports. The request is empty, and the answer has the reports
/// of all nodes.
const TOPIC: &str = "shards/instances";
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// What a node of a replica set reported in the leader's last probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceReport {
    /// The node's replication offset.
    pub offset: u64,
    /// The node's own `replica-priority` setting.
    pub priority: Option<u32>,
    /// The node's `replica-announced` setting.
    pub is_announced: bool,
    /// Whether the node cannot store writes, as with a `MISCONF` error.
    pub has_storage_error: bool,
    /// Whether the node says that it is a replica.
    pub is_replica: bool,
}

impl From<&Probe> for InstanceReport {
    fn from(probe: &Probe) -> Self {
        Self {
            offset: probe.sequence,
            priority: probe.priority,
            is_announced: probe.is_announced,
            is_replica: probe.role == portolan_engine::Role::Slave,
            has_storage_error: probe.write_refusal.as_ref().is_some_and(|it| it.is_storage),
        }
    }
}

impl Inventory {
    /// Makes a member answer when other members ask for its node reports.
    pub(crate) fn answer_with_reports(&self, member: &Member) {
        let answers = self.nodes.last_answers.clone();
        member.on_ask(TOPIC, move |_| {
            // Plain data: serde_json cannot fail on it.
            std::future::ready(portolan_types::messages::json::answer(&answers.instances()))
        });
    }

    /// The leader's last reports of all replica set nodes. `None` if the leader does not answer.
    pub async fn instance_reports(
        &self,
        member: &Member,
    ) -> Option<HashMap<NodeId, InstanceReport>> {
        let leader = member.leadership().borrow().leader?;
        if leader == member.id() {
            return Some(self.nodes.last_answers.instances());
        }
        let answer = member.ask(leader, TOPIC, vec![], ANSWER_TIMEOUT).await.ok()?;
        serde_json::from_slice(&answer).ok()
    }

    /// Asks the nodes of a replica set whether `master` is still their master. True if it accepts writes and every
    /// promotable replica follows it, so no failover can have replaced it. This check needs no Raft quorum.
    pub async fn is_undisputed(&self, cluster_ref: &ClusterRef, master: &NodeAddr) -> bool {
        let Ok(Some(stored)) = self.store.here(cluster_ref).await else {
            return false;
        };
        let seen = self.nodes.probe_all(&stored.document).await;
        stored.document.probed(&seen).all(|shard| {
            let leads = matches!(shard.master(), Some((node, Ok(probe)))
                if node.addr == *master && probe.is_unfenced_master());
            leads
                && shard.replicas().all(|(node, seen)| match seen {
                    Ok(probe) => probe.is_linked && shard.shard.is_followed_by(probe),
                    Err(_) => node.is_barred(),
                })
        })
    }
}
