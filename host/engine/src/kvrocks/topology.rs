//! Pushes a topology to a node, and releases a node from its cluster.

use redis::Pipeline;

use super::hold::held_lines;
use super::text::{lines, parse_version};
use super::{Kvrocks, NOT_INITIALISED};
use crate::engine::Engine;
use crate::info::replication;
use crate::names::NodeId;
use crate::node::{Access, NodeError, Probe, Standing};
use crate::slots::SlotSet;
use crate::topology::{Member, Past, Pushed, Role, Strayed, Topology};

/// Part of the error of a node that cannot forget its cluster because it has keys.
const NOT_EMPTY: &str = "database is not empty";

impl Kvrocks {
    /// The only path by which a node gets a new version and stays in its cluster. A node that becomes a replica
    /// continues from its own sequence number. So that number is checked before the node gets the topology,
    /// and again in the same pipeline: until then, a master accepts writes.
    pub(super) async fn tell(
        &self,
        node: &Access,
        id: &NodeId,
        topology: &Topology,
        force: bool,
    ) -> Result<Pushed, NodeError> {
        let before = self.probe(node).await?;
        let past = topology.pasts.iter().find(|past| past.id == *id);
        let limit = past.and_then(|past| past.limit(&before));
        let is_noted = past.is_some_and(|past| past.is_noted);
        if let Some(strayed) = beyond(limit, before.sequence).filter(|_| !is_noted) {
            return Ok(Pushed::Strayed(strayed));
        }
        let mut commands = Pipeline::new();
        // The id comes first: a node that does not find itself by its address serves nothing without it.
        commands.cmd("CLUSTERX").arg("SETNODEID").arg(id.as_str());
        let set = commands.cmd("CLUSTERX").arg("SETNODES");
        set.arg(match before.is_held {
            true => held_lines(topology, id),
            false => lines(topology),
        });
        set.arg(topology.version);
        if force {
            set.arg("force");
        }
        commands.cmd("INFO").arg("replication");
        let (_, _, info): (String, String, String) = self.links.ask_all(node, &commands).await?;
        let after = replication(&info)?;
        // Once the node is linked, any further writes come from its master. One that is noted adds to its own only
        // as a master.
        let limit =
            limit.filter(|_| !after.is_linked && (!is_noted || before.role == Role::Master));
        if let Some(strayed) = beyond(limit, after.sequence) {
            return Ok(Pushed::Strayed(Strayed {
                is_told: true,
                ..strayed
            }));
        }
        let had_it = before.standing == Standing::At(topology.version) && !force;
        Ok(if had_it && before.id.as_ref() == Some(id) {
            Pushed::Unchanged
        } else {
            Pushed::Changed
        })
    }

    /// A node with keys refuses to forget its cluster. So it first learns who owns its slots now, and then
    /// that it is alone: slots that a topology does not name stay with their old owner.
    pub(super) async fn forget_cluster(
        &self,
        node: &Access,
        id: &NodeId,
        rest: &Topology,
    ) -> Result<(), NodeError> {
        match self.text(node, &["CLUSTER", "RESET"]).await {
            Err(NodeError::Refused(reason)) if reason.contains(NOT_INITIALISED) => return Ok(()),
            Err(NodeError::Refused(reason)) if reason.contains(NOT_EMPTY) => {}
            answer => return answer.map(drop),
        }
        let version = self.text(node, &["CLUSTERX", "VERSION"]).await?;
        let version = parse_version(&version)?.unwrap_or(0).max(rest.version);
        let itself = Member {
            id: id.clone(),
            addr: node.addr.clone(),
            role: Role::Master,
            master: None,
            slots: SlotSet::default(),
        };
        let mut beside = rest.members.clone();
        beside.push(itself.clone());
        for (members, version) in [(beside, version + 1), (vec![itself], version + 2)] {
            let topology = Topology {
                version,
                members,
                ..Topology::default()
            };
            self.force_nodes(node, &lines(&topology), version).await?;
        }
        Ok(())
    }

    /// Replaces a node's topology, whatever its version.
    pub(super) async fn force_nodes(
        &self,
        node: &Access,
        lines: &str,
        version: u64,
    ) -> Result<(), NodeError> {
        let words = ["CLUSTERX", "SETNODES", lines, &version.to_string(), "force"];
        self.text(node, &words).await.map(drop)
    }
}

impl Past {
    /// Up to which sequence number the data of a future replica can belong to its shard; none if there is no
    /// limit.
    fn limit(&self, probe: &Probe) -> Option<u64> {
        match probe.standing {
            _ if self.shared_up_to.is_some() && probe.role == Role::Master => self.shared_up_to,
            Standing::At(version) if !self.was_misled => self.forks.shared_since(version.max(1)),
            // Somebody outside Portolan made it a master, and nobody knows what it has written since.
            Standing::At(_) if probe.role == Role::Master => Some(0),
            _ => self.forks.shared_since(self.synced_at),
        }
    }
}

/// The writes beyond the limit.
fn beyond(limit: Option<u64>, sequence: u64) -> Option<Strayed> {
    let writes = sequence.checked_sub(limit?).filter(|more| *more > 0)?;
    Some(Strayed {
        writes,
        sequence,
        is_told: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forks::Forks;

    #[test]
    fn whoever_missed_a_fork_is_compared_whatever_it_is() {
        let mut past = Past {
            id: NodeId::random(),
            forks: Forks::default(),
            synced_at: 3,
            was_misled: false,
            shared_up_to: None,
            is_noted: false,
        };
        past.forks.add(1, 0);
        past.forks.add(4, 100);
        past.forks.add(6, 300);
        let limit = |past: &Past, standing, role| past.limit(&Probe::new(standing, role, 0));
        for role in [Role::Master, Role::Slave] {
            assert_eq!(limit(&past, Standing::At(3), role), Some(100));
            assert_eq!(limit(&past, Standing::At(5), role), Some(300));
            assert_eq!(limit(&past, Standing::At(6), role), None);
            let outside = limit(&past, Standing::Outside, role);
            assert_eq!(outside, Some(100), "it has lost its topology, not its data");
        }
        let went_back = Past {
            shared_up_to: Some(40),
            ..past.clone()
        };
        assert_eq!(limit(&went_back, Standing::At(5), Role::Master), Some(40));
        past.was_misled = true;
        assert_eq!(limit(&past, Standing::At(9), Role::Slave), Some(100));
        assert_eq!(limit(&past, Standing::At(9), Role::Master), Some(0));
        past.synced_at = 0;
        let new = limit(&past, Standing::Outside, Role::Master);
        assert_eq!(new, Some(0), "emptied, not new");
    }
}
