//! What the recovery from a site's loss needs from the members themselves: a quorum, and the ability to call hooks.

use std::collections::BTreeSet;

use portolan_consensus::documents::Stored;
use portolan_site_model::{
    DependencyKind, Hook, Need, Occasion, Phase, QuorumForecast, Scenario, SiteChange, Trial,
};
use portolan_types::{Message, message};

/// Returns one connectivity test for each voter that would survive a site's loss. The survivors must reach one another,
/// not only be reachable from the current leader.
pub(crate) fn quorum(rest: &QuorumForecast) -> impl Iterator<Item = Need> {
    rest.left.iter().filter(|_| rest.is_kept).map(|id| Need {
        kind: DependencyKind::Quorum,
        subject: message!("verify-member", "member {id}"),
        claim: message!("site-all-voters-left-reach", "all voters that are left reach it"),
        trial: Trial::Member(*id),
    })
}

/// Returns a reachability test for each HTTP hook that would be called in this scenario (such as a site's loss,
/// evacuation or return). For a loss, that includes the evacuation hooks as well as the loss hooks. Hooks that act as
/// health checks are included in every scenario except a return.
pub(crate) fn hooks(
    all: &[Stored<Hook>],
    scenario: &Scenario,
    phases: Option<&BTreeSet<Phase>>,
) -> Vec<Need> {
    let has_phase = |phase| match scenario.change {
        _ if phase == Phase::Verify => true,
        SiteChange::Drain => phase == Phase::Traffic,
        SiteChange::Return => phases.is_none_or(|it| it.contains(&phase)),
        SiteChange::Loss | SiteChange::Evacuation => true,
    };
    let called = all.iter().filter(|Stored { document: it, .. }| {
        it.call.is_some()
            && has_phase(it.phase)
            && (it.runs_for(&scenario.site, scenario.change.direction())
                || it.runs_on(&scenario.site, Occasion::Check)
                    && scenario.change != SiteChange::Return
                || it.runs_on(&scenario.site, Occasion::Loss)
                    && scenario.change == SiteChange::Loss)
    });
    let needs = called.map(|it| Need {
        kind: DependencyKind::Hook,
        subject: Message::verbatim(it.document.name.clone()),
        claim: match it.document.on {
            Some(Occasion::Check) => message!(
                "site-check-passes",
                "the check {target} passes",
                target = it.document.name
            ),
            _ => message!("site-server-takes-connections", "its server takes connections"),
        },
        trial: Trial::Hook {
            name: it.document.name.clone(),
            revision: it.modified.0,
            is_check: it.document.on == Some(Occasion::Check),
        },
    });
    needs.collect()
}
