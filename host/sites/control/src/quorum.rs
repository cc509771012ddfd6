//! Computes what is left of the Raft group without a site. This module does no I/O.

use std::collections::BTreeSet;

use portolan_consensus::GroupView;
use portolan_site_model::{QuorumForecast, Risk, RiskKind, SiteMembers, is_same_site};
use portolan_types::{MemberId, Message, message};

/// A member that has not answered the leader for this many milliseconds is not counted towards the quorum.
const SILENT_MS: u64 = 3_000;

/// The members that would be lost with a site. A member that is listed under another site as well is not included,
/// because it stays reachable through that site's uplink.
pub(crate) fn members_at(sites: &SiteMembers, site: &str) -> BTreeSet<MemberId> {
    let (here, elsewhere): (Vec<_>, Vec<_>) =
        sites.iter().partition(|(name, _)| is_same_site(name, site));
    let members = here.into_iter().flat_map(|(_, members)| members).copied();
    members.filter(|id| !elsewhere.iter().any(|(_, members)| members.contains(id))).collect()
}

/// The leader itself, and the members that it has recently heard from.
pub(crate) fn answering(view: &GroupView, election_ms: u64) -> BTreeSet<MemberId> {
    let is_recent = |ms| ms <= SILENT_MS.max(election_ms);
    let heard =
        view.members.iter().filter(|it| it.id == view.id || it.heard_ms.is_some_and(is_recent));
    heard.map(|it| it.id).collect()
}

/// Predicts whether the Raft group keeps its quorum without the `lost` members. `view` is the leader's view of the
/// group.
pub(crate) fn without(
    view: &GroupView,
    sites: &SiteMembers,
    lost: BTreeSet<MemberId>,
    election_ms: u64,
) -> QuorumForecast {
    let voters = || view.members.iter().filter(|it| view.is_voter(it.id));
    let mut left = answering(view, election_ms);
    left.retain(|id| view.is_voter(*id) && !lost.contains(id));
    let is_placed = |id: &MemberId| sites.values().any(|members| members.contains(id));
    QuorumForecast {
        is_kept: view.voters.iter().all(|set| 2 * set.intersection(&left).count() > set.len()),
        voters: voters().count(),
        unplaced: voters().map(|it| it.id).filter(|id| !is_placed(id)).collect(),
        election_ms: if lost.contains(&view.id) { election_ms } else { 0 },
        left,
        lost,
    }
}

pub(crate) fn risk(view: &GroupView, site: &Message, quorum: &QuorumForecast) -> Option<Risk> {
    let mut all = view.voters.iter().flatten();
    let (left, voters) = (quorum.left.len(), quorum.voters);
    let message = match all.find(|id| !quorum.left.contains(id) && !quorum.lost.contains(id)) {
        Some(silent) => message!(
            "site-without-voters-left-because-member",
            "without {site}, {left} of {voters} voters are left, because member {silent} does not answer: bring it back"
        ),
        None => message!(
            "site-without-voters-left-group-can",
            "without {site}, {left} of {voters} voters are left, and the group can decide nothing: run a voter in a third place"
        ),
    };
    (!quorum.is_kept).then(|| Risk::new(RiskKind::Quorum, site, message))
}
