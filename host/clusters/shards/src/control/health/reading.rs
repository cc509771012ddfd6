//! A node's answer about its data, as the leader remembers it.

use portolan_engine::{Lineage, Probe};

/// What a node has said about its data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DataReading {
    pub(crate) sequence: u64,
    /// See [`Probe::written`].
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
    /// Whether the replication ids of Redis or Valkey show that a node has a part of this history.
    pub(crate) fn is_related_to(&self, node: &Probe) -> bool {
        self.lineage
            .as_ref()
            .zip(node.lineage.as_ref())
            .is_some_and(|(ours, theirs)| ours.is_related_to(theirs))
    }

    /// The sequence number that a replica needs in order to have all of this data; none if it counts another history.
    pub(crate) fn goal_for(&self, replica: &Probe) -> Option<u64> {
        match self.lineage.as_ref().zip(replica.lineage.as_ref()) {
            Some((ours, theirs)) if theirs.keys > 0 && !ours.is_related_to(theirs) => None,
            _ => Some(self.written),
        }
    }

    /// Gives the probe of a replica the position that this reading of its former process had, if its append-only file is
    /// as long as it was. The server itself forgets the position. Returns none otherwise.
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
