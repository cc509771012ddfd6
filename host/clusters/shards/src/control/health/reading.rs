//! The part of a probe result that the leader remembers to detect data loss: the node's sequence number, process id and
//! replication history.

use portolan_engine::{Lineage, Probe};

/// What a node reported about its data in one probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DataReading {
    pub(crate) sequence: u64,
    /// The sequence number of the node's last write, as given by [`Probe::written`].
    pub(crate) written: u64,
    pub(crate) process: Option<String>,
    pub(crate) lineage: Option<Lineage>,
}

impl From<&Probe> for DataReading {
    fn from(probe: &Probe) -> Self {
        Self {
            sequence: probe.sequence,
            written: probe.written(),
            process: probe.process.clone(),
            lineage: probe.lineage.clone(),
        }
    }
}

impl DataReading {
    /// Whether the Redis or Valkey replication ids show that a node shares its replication history with the node that
    /// gave this probe result.
    pub(crate) fn is_related_to(&self, node: &Probe) -> bool {
        self.lineage
            .as_ref()
            .zip(node.lineage.as_ref())
            .is_some_and(|(ours, theirs)| ours.is_related_to(theirs))
    }

    /// Whether a Redis or Valkey replica's data is from an earlier history than this master's, so that its offset says
    /// nothing about how current it is. A master begins an unrelated history when it loads an append-only file.
    pub(crate) fn is_newer_than(&self, replica: &Probe) -> bool {
        self.lineage.is_some() && !self.is_related_to(replica)
    }

    /// The sequence number that a replica needs in order to have all data that the master had at this probe. `None` if
    /// the replica's offset belongs to an unrelated replication history.
    pub(crate) fn goal_for(&self, replica: &Probe) -> Option<u64> {
        match self.lineage.as_ref().zip(replica.lineage.as_ref()) {
            Some((ours, theirs)) if theirs.keys > 0 && !ours.is_related_to(theirs) => None,
            _ => Some(self.written),
        }
    }

    /// Puts a restarted replica's earlier replication position into `probe`, its current probe result. The server
    /// itself forgets the position when it restarts. Returns `None` and changes nothing if the append-only file has
    /// shrunk or keys are missing.
    pub(super) fn restore_position(&self, probe: &mut Probe) -> Option<()> {
        let (was, is) = (self.lineage.as_ref()?, probe.lineage.as_mut()?);
        let grown = u64::try_from(is.log_growth(was)?).ok()?;
        if grown == 0 && is.lasting_keys() < was.lasting_keys() {
            return None;
        }
        (is.id, is.parent) = (was.id.clone(), was.parent.clone());
        (probe.sequence, probe.last_write) = (self.sequence + grown, None);
        Some(())
    }
}
