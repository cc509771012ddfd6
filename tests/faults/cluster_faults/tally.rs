//! What a run has done and found.

use std::collections::BTreeMap;
use std::fmt;

use crate::oracle::Verdict;
use crate::plan::{Fault, Incident};

/// The sums over all schedules of a run.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    /// The incidents that were played to their end.
    pub(crate) faults: BTreeMap<Fault, usize>,
    pub(crate) leader_deaths: usize,
    pub(crate) acknowledged: usize,
    /// Missing writes that an event counts.
    pub(crate) counted: usize,
    /// Missing writes of a master's last instant.
    last_instant: usize,
}

impl Tally {
    pub(crate) fn add(&mut self, incident: Incident, verdict: Verdict) {
        *self.faults.entry(incident.fault).or_default() += 1;
        self.leader_deaths += usize::from(incident.kills_leader);
        self.counted += verdict.counted;
        self.last_instant += verdict.last_instant;
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = Verdict { counted: self.counted, last_instant: self.last_instant };
        let incidents: usize = self.faults.values().sum();
        write!(
            f,
            "{} writes acknowledged, {verdict}; {incidents} incidents, {} with the leader's death: {:?}",
            self.acknowledged, self.leader_deaths, self.faults
        )
    }
}
