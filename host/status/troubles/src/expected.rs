//! Suppresses problem reports for outages that are expected because their site is evacuated.

use std::collections::{BTreeMap, BTreeSet};

use portolan_shards::ClusterView;
use portolan_site_model::{Phase, SitesStatus, is_same_site};
use portolan_types::{MemberId, Trouble, TroubleKind};

use crate::domains::clusters::nodes;

/// The members that an operator may switch off, because the evacuation of their site has finished and has moved the
/// Raft leadership elsewhere.
pub(crate) fn evacuated_members(sites: &SitesStatus) -> BTreeSet<MemberId> {
    match &sites.evacuation {
        Some(it) if it.is_complete && it.phases.contains(&Phase::Leadership) => {
            sites.evacuated_members.clone()
        }
        _ => BTreeSet::new(),
    }
}

/// Removes the reports that the given members are down. Problems with their disks, certificates and plugins stay.
pub(crate) fn silence_members(troubles: &mut Vec<Trouble>, members: &BTreeSet<MemberId>) {
    use TroubleKind::{MemberBehind, MemberNotReady, MemberSilent};
    troubles.retain(|it| {
        let is_outage = matches!(it.kind, MemberSilent | MemberBehind | MemberNotReady);
        !(is_outage && it.subject.parse().is_ok_and(|id| members.contains(&id)))
    });
}

/// Members at an evacuated site are expected to be down. Removes the problem reports about them from `troubles`, and
/// returns those members. Removes nothing if the Raft group has no quorum, because it then needs those members.
pub(crate) fn silence_group(
    troubles: &mut Vec<Trouble>,
    sites: &SitesStatus,
) -> BTreeSet<MemberId> {
    use TroubleKind::{Diverged, NoLeader, NoQuorum};
    if troubles.iter().any(|it| matches!(it.kind, NoLeader | NoQuorum | Diverged)) {
        return BTreeSet::new();
    }
    let members = evacuated_members(sites);
    silence_members(troubles, &members);
    members
}

/// Removes from `troubles` the "node is drained" entries for nodes at the evacuated site. That is expected during an
/// evacuation, which is reported separately.
pub(crate) fn silence_nodes(
    troubles: &mut Vec<Trouble>,
    sites: &SitesStatus,
    clusters: &BTreeMap<String, ClusterView>,
) {
    let Some(evacuation) = sites.evacuation.as_ref().filter(|it| it.phases.contains(&Phase::Data))
    else {
        return;
    };
    let mut subjects = BTreeSet::new();
    for (name, view) in clusters {
        let there = nodes(view).filter(|node| {
            node.site.as_ref().is_some_and(|site| is_same_site(site, &evacuation.site))
        });
        subjects.extend(there.map(|node| format!("{name} {}", node.addr)));
    }
    troubles.retain(|it| it.kind != TroubleKind::NodeDrained || !subjects.contains(&it.subject));
}

#[cfg(test)]
mod tests {
    use portolan_site_model::{Evacuation, Order};

    use super::*;

    #[test]
    fn a_member_may_be_down_only_after_a_whole_evacuation_and_with_a_quorum() {
        let reported = |is_complete, phase, other| {
            let evacuation = Evacuation {
                site: "sh".into(),
                to: None,
                plan: 7,
                order: Order::TrafficFirst,
                phases: [phase].into(),
                is_complete,
                since_ms: 0,
            };
            let sites = SitesStatus {
                evacuation: Some(evacuation),
                evacuated_members: [2].into(),
                ..SitesStatus::default()
            };
            let silent = |id: MemberId| Trouble::new(TroubleKind::MemberSilent, id, "".into());
            let mut troubles = vec![silent(2), silent(3), Trouble::new(other, 2, "".into())];
            silence_group(&mut troubles, &sites);
            Vec::from_iter(troubles.into_iter().map(|it| it.subject))
        };
        assert_eq!(reported(true, Phase::Leadership, TroubleKind::Disk), ["3", "2"]);
        assert_eq!(reported(false, Phase::Leadership, TroubleKind::Disk).len(), 3);
        assert_eq!(reported(true, Phase::Traffic, TroubleKind::Disk).len(), 3);
        assert_eq!(reported(true, Phase::Leadership, TroubleKind::NoQuorum).len(), 3);
    }
}
