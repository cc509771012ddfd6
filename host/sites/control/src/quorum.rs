//! What is left of the group without a site. Pure.

use std::collections::BTreeSet;

use portolan_consensus::GroupView;
use portolan_site_model::{QuorumForecast, Risk, RiskKind, TrafficSite, is_same_site};
use portolan_types::{MemberId, Message, message};

/// A member that has not answered the leader for so long is not counted on.
const SILENT_MS: u64 = 3_000;

/// The members that go with a site. One that several sites name has several uplinks, and outlives each.
pub(crate) fn members_at(sites: &[TrafficSite], site: &str) -> BTreeSet<MemberId> {
    let (here, elsewhere): (Vec<_>, Vec<_>) =
        sites.iter().partition(|it| is_same_site(&it.name, site));
    let members = here.into_iter().flat_map(|it| &it.members).copied();
    members.filter(|id| !elsewhere.iter().any(|it| it.members.contains(id))).collect()
}

/// The members that the leader has lately heard from, and itself.
pub(crate) fn answering(view: &GroupView, election_ms: u64) -> BTreeSet<MemberId> {
    let is_recent = |ms| ms <= SILENT_MS.max(election_ms);
    let heard =
        view.members.iter().filter(|it| it.id == view.id || it.heard_ms.is_some_and(is_recent));
    heard.map(|it| it.id).collect()
}

/// The group in its leader's `view`, without the `lost` members.
pub(crate) fn without(
    view: &GroupView,
    sites: &[TrafficSite],
    lost: BTreeSet<MemberId>,
    election_ms: u64,
) -> QuorumForecast {
    let voters = || view.members.iter().filter(|it| view.is_voter(it.id));
    let mut left = answering(view, election_ms);
    left.retain(|id| view.is_voter(*id) && !lost.contains(id));
    let is_placed = |id: &MemberId| sites.iter().any(|site| site.members.contains(id));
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
