//! Coordinates the leader with survivor mode. In that mode, sites without a Raft quorum fail over ISP lines by
//! themselves. So a site that is cut off may already have taken over a line. The leader asks the members about this
//! before it moves the line.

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

/// The topic of the leader's request that asks a member which of a zone's ISP lines the leader may move to another
/// site.
const LINES: &str = "steering/survivor-lines";

/// A member's report on which ISP lines of a zone the leader may move to another site.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct FreeLines {
    /// The ISP lines that this member allows the leader to move between sites. This member's site has neither taken
    /// them over nor asked to take them over during a loss of quorum.
    free: BTreeSet<LineKey>,
    /// The lines that no site has taken over or asked to take over, according to the heartbeat TXT records that the
    /// member has read from the zone.
    clear: BTreeSet<LineKey>,
}

/// Which lines the leader may move in a zone where sites can also move lines without a quorum.
#[derive(Debug, Default)]
pub(crate) struct MovePermit {
    /// The record sets that must not change, each with the reason.
    pub(crate) pinned: BTreeMap<RecordKey, Message>,
    /// The leader needs this member's permission to move ISP lines between sites. This is when the permission expires
    /// and must be requested again. `None` if no line of the zone can fail over without a quorum.
    pub(crate) until: Option<Instant>,
}

impl MovePermit {
    /// Whether the leader's permission to move ISP lines to other sites has not expired yet.
    pub(crate) fn is_valid(&self) -> bool {
        self.until.is_none_or(|until| Instant::now() < until)
    }
}

impl SurvivorSupervisor {
    /// Registers the handler that tells the leader which ISP lines it may move to another site. A site may have taken
    /// over lines during a loss of quorum, and the leader must not conflict with it.
    pub(super) fn answer_leader(self: &Arc<Self>) {
        peers::answer(&self.store.member, self, LINES, |supervisor, zone| {
            let zone = ZoneName::parse(str::from_utf8(zone).ok()?).ok()?;
            supervisor.free_lines(&zone)
        });
    }

    /// Reports which of a zone's ISP lines the leader may move. A site may have taken lines over while it had no
    /// quorum, and the leader must not fight it for those. `None` if this member has no recent information on the zone.
    fn free_lines(&self, zone: &ZoneName) -> Option<FreeLines> {
        let zones = self.zones.lock();
        let state = zones.get(zone)?;
        let is_recent = monotonic_ms() <= state.at_ms + state.for_ms;
        is_recent.then(|| FreeLines { free: state.free.clone(), clear: state.clear.clone() })
    }

    /// Gets the leader's permission to move a zone's ISP lines between sites. It asks each member whose site might have
    /// taken over a line during a loss of quorum.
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

/// Returns the record sets that the leader must not change. A site may have taken over their ISP line while there was
/// no quorum. A line may move only if no answering member has taken it over. If some member did not answer, more proof
/// is needed. An answering member must then see in the sites' heartbeat TXT records that no site claims the line.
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
    fn line_may_move_only_if_every_answering_member_reports_it_free() {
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
