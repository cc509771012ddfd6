//! What the leader asks before it moves a line in survivor mode: whether a site outside of the group holds
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_dns::{RecordKey, ZoneName};
use portolan_survivor::LineKey;
use portolan_types::{MemberId, Message, message};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::SurvivorSupervisor;
use super::local_state::monotonic_ms;
use super::plans::SurvivorPlan;
use crate::monitor::peers;

/// The question for the state of a zone's lines.
const LINES: &str = "steering/survivor-lines";

/// What a member reports about a zone's lines.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct FreeLines {
    /// The lines that its site neither holds nor claims.
    free: BTreeSet<LineKey>,
    /// The lines that nobody claims in the zone, according to its reads.
    clear: BTreeSet<LineKey>,
}

/// Which lines of a zone in survivor mode the group may move.
#[derive(Debug, Default)]
pub(crate) struct MovePermit {
    /// Records that stay as they are, and why.
    pub(crate) pinned: BTreeMap<RecordKey, Message>,
    /// When this expires and has to be asked again. Never if no line is in survivor mode.
    pub(crate) until: Option<Instant>,
}

impl MovePermit {
    /// Whether it is still valid.
    pub(crate) fn is_valid(&self) -> bool {
        self.until.is_none_or(|until| Instant::now() < until)
    }
}

impl SurvivorSupervisor {
    /// Registers this member's answer to the leader.
    pub(super) fn answer_leader(self: &Arc<Self>) {
        peers::answer(&self.store.member, self, LINES, |supervisor, zone| {
            let zone = ZoneName::parse(str::from_utf8(zone).ok()?).ok()?;
            supervisor.free_lines(&zone)
        });
    }

    /// What this member knows about a zone's lines. None if it knows nothing, or nothing recent.
    fn free_lines(&self, zone: &ZoneName) -> Option<FreeLines> {
        let zones = self.zones.lock();
        let state = zones.get(zone)?;
        let is_recent = monotonic_ms() <= state.at_ms + state.for_ms;
        is_recent.then(|| FreeLines { free: state.free.clone(), clear: state.clear.clone() })
    }

    /// Asks the members of all sites in the zone's plan which lines the group may move.
    pub(crate) async fn permit_to_move(&self, zone: &ZoneName) -> MovePermit {
        let Some(plan) = SurvivorPlan::of(&self.store.snapshot(), zone) else {
            return MovePermit::default();
        };
        let asked_at = Instant::now();
        let asked = plan.parts().into_iter().map(|id| self.ask_lines(id, zone));
        let reports: Vec<Option<FreeLines>> = join_all(asked).await;
        MovePermit {
            pinned: pinned(&plan, &reports),
            until: Some(asked_at + Duration::from_millis(plan.interval_ms)),
        }
    }

    async fn ask_lines(&self, id: MemberId, zone: &ZoneName) -> Option<FreeLines> {
        if id == self.store.member.id() {
            return self.free_lines(zone);
        }
        let question = zone.as_str().as_bytes().to_vec();
        peers::ask(&self.store.member, id, LINES, question).await.ok()?
    }
}

/// The lines that must not move. A line may move if no member that answers has anything to do with it, and if
/// either all members answered or one has seen in the zone that nobody else claims it.
fn pinned(plan: &SurvivorPlan, reports: &[Option<FreeLines>]) -> BTreeMap<RecordKey, Message> {
    let answers = || reports.iter().flatten();
    let everyone = reports.iter().all(Option::is_some);
    let may_move = |key: &LineKey| {
        let free = answers().all(|it| it.free.contains(key));
        let clear = everyone || answers().any(|it| it.clear.contains(key));
        free && clear
    };
    let lines = plan.rules.iter().map(|rule| &rule.key);
    let pinned = lines.filter(|key| !may_move(key));
    let pinned = pinned.filter_map(|key| {
        let record = plan.records.get(key)?.clone();
        let why = message!(
            "dns-kept-survivor",
            "kept: in survivor mode, a site that this group does not reach may hold the line, or \
                   one that it reaches has not given it back yet"
        );
        Some((record, why.to_owned()))
    });
    pinned.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::survivor::tests::two_sites;

    #[test]
    fn a_line_moves_when_all_say_that_they_have_nothing_to_do_with_it() {
        let plan = two_sites();
        let keys: BTreeSet<LineKey> = plan.rules.iter().map(|rule| rule.key.clone()).collect();
        let nobody = BTreeSet::new();
        let report = |free: &BTreeSet<LineKey>, clear: &BTreeSet<LineKey>| {
            let (free, clear) = (free.clone(), clear.clone());
            Some(FreeLines { free, clear })
        };
        let all = plan.rules.len();
        let cases = [
            (vec![report(&keys, &nobody), report(&keys, &nobody)], 0),
            (vec![report(&keys, &nobody), report(&nobody, &nobody)], all),
            (vec![report(&keys, &nobody), None], all),
            (vec![report(&keys, &keys), None], 0),
            (vec![report(&nobody, &keys), None], all),
            (vec![None, None], all),
        ];
        for (reports, expected) in cases {
            assert_eq!(pinned(&plan, &reports).len(), expected, "{reports:?}");
        }
    }
}
