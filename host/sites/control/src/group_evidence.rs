//! What a recovery needs of the members themselves: a quorum, a Sentinel port, and the calls of hooks.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::documents::Stored;
use portolan_site_model::{
    AddressBook, Dependency, DependencyKind, Hook, Need, Occasion, Phase, Proof, QuorumForecast,
    Scenario, SiteChange, Trial,
};
use portolan_types::{MemberId, Message, message};

/// The leader hears them all, which does not show that they hear one another.
pub(crate) fn quorum(rest: &QuorumForecast) -> impl Iterator<Item = Need> {
    rest.left.iter().filter(|_| rest.is_kept).map(|id| Need {
        kind: DependencyKind::Quorum,
        subject: message!("verify-member", "member {id}"),
        claim: message!("site-all-voters-left-reach", "all voters that are left reach it"),
        trial: Trial::Member(*id),
    })
}

/// The hooks that the plan for a scenario would call. That for a loss is the site's evacuation. Checks count for both.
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

/// Whether clients of replica sets can still ask for their masters. None if no member has a Sentinel port. `ports` lacks
/// the members that have not answered.
pub(crate) fn discovery(
    ports: &BTreeMap<MemberId, Option<String>>,
    lost: &BTreeSet<MemberId>,
    (book, site): (&AddressBook, &str),
) -> Option<Dependency> {
    let open = Vec::from_iter(ports.iter().filter_map(|(id, it)| Some((id, it.as_ref()?))));
    let is_left = |id, address| {
        !lost.contains(id) && book.contradiction(&Message::default(), address, site).is_none()
    };
    let (state, message) = match open.iter().find(|(id, address)| is_left(id, address)) {
        Some((id, address)) => {
            (Proof::Proven, message!("site-member-answers-at", "member {id} answers at {address}"))
        }
        None if open.is_empty() => return None,
        None => (
            Proof::Failed,
            message!(
                "site-only-members-clients-find-no",
                "only members at {site} have it, so clients would find no master: set `sentinel.listen` on one elsewhere"
            ),
        ),
    };
    Some(Dependency::new(
        DependencyKind::Discovery,
        message!("site-sentinel-port", "Sentinel port"),
        state,
        message,
    ))
}
