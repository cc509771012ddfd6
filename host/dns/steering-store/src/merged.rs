//! The DNS failover actions that sites took on their own in a zone while the Raft group had no quorum.

use std::collections::BTreeSet;
use std::ops::Bound;

use portolan_survivor::SurvivorAction;
use portolan_types::Document;
use serde::{Deserialize, Serialize};

/// How many failover actions taken without a quorum are kept for each zone. The oldest are dropped, because no site
/// will report them again.
const MAX_ENTRIES: usize = 1_000;

/// The DNS failover actions that sites took on their own in a zone while the Raft group had no quorum, sorted so that
/// causes come before effects.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MergedActions {
    /// Sites report the DNS failover actions that they took in this zone without a Raft quorum. This is the highest
    /// sequence number of any reported action, even one since dropped from `actions`.
    pub floor: u64,
    #[serde(rename = "deeds")]
    actions: BTreeSet<SurvivorAction>,
}

impl Document for MergedActions {}

impl MergedActions {
    /// The failover actions after `action` that moved the same ISP line to another site, in order.
    pub fn moves_after<'a>(
        &'a self,
        action: &'a SurvivorAction,
    ) -> impl Iterator<Item = &'a SurvivorAction> {
        let later = self.actions.range((Bound::Excluded(action), Bound::Unbounded));
        later.filter(|it| it.line == action.line && it.is_move())
    }

    /// Adds failover actions that sites took without a quorum, and returns those that were not recorded yet, in order.
    pub fn merge(&mut self, actions: &[SurvivorAction]) -> Vec<SurvivorAction> {
        let given: BTreeSet<&SurvivorAction> = actions.iter().collect();
        let new = given.into_iter().filter(|action| !self.actions.contains(action));
        let new: Vec<SurvivorAction> = new.cloned().collect();
        self.actions.extend(new.iter().cloned());
        while self.actions.len() > MAX_ENTRIES {
            self.actions.pop_first();
        }
        let last = new.iter().map(|action| action.seq).max();
        self.floor = self.floor.max(last.unwrap_or(0));
        new
    }
}
