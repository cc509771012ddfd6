//! Puts a replaced master in quarantine: it serves no slots and copies nobody, so its data stays as it is.
//!
//! Like a held replica, it follows a made-up master, but at the port that stands for a quarantine. It keeps its version
//! of the topology, so that the cluster's current version applies when an operator has decided.

use super::hold::{NOBODY, lines_with_nobody};
use super::text::lines;
use super::{Engine as _, Kvrocks};
use crate::info::field;
use crate::node::{ClusterState, NodeAccess, NodeError};
use crate::standalone::QUARANTINED;
use crate::topology::{Role, Topology};

/// Whether a node's `INFO` shows that it is in quarantine.
pub(super) fn is_quarantined(info: &str) -> bool {
    [field(info, "master_host"), field(info, "master_port")] == QUARANTINED.map(Some)
}

impl Kvrocks {
    /// Imposes the quarantine. A node without a topology needs none, because it serves no client.
    pub(super) async fn follow_nobody(
        &self,
        node: &NodeAccess,
        topology: &Topology,
    ) -> Result<(), NodeError> {
        let probe = self.probe(node).await?;
        let (Some(id), ClusterState::At(version), Role::Master) =
            (&probe.id, probe.cluster_state, probe.role)
        else {
            return Ok(());
        };
        match lines_with_nobody(topology, id, QUARANTINED) {
            Some(lines) => self.force_nodes(node, &lines, version).await,
            None => Ok(()),
        }
    }

    /// Makes a node in quarantine a master without slots.
    pub(super) async fn stop_following_nobody(&self, node: &NodeAccess) -> Result<(), NodeError> {
        if !self.probe(node).await?.is_quarantined {
            return Ok(());
        }
        let mut topology = self.topology(node).await?.unwrap_or_default();
        for member in &mut topology.members {
            if member.master.as_ref().is_some_and(|it| it.as_str() == NOBODY) {
                (member.role, member.master) = (Role::Master, None);
            }
        }
        self.force_nodes(node, &lines(&topology), topology.version).await
    }
}
