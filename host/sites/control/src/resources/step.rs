//! The steps of a site's move plan that move site resources, such as databases.

use portolan_site_model::{
    Direction, Plan, ResourceMove, ResourceView, SitesError, Stall, StepState, in_order,
    is_same_site,
};
use portolan_types::{Message, ToMessage as _, message, now_ms};

use super::forecast::successors;
use super::mover::{Move, Progress, Terms};
use super::states;
use crate::progress::Findings;
use crate::sites::Sites;
use crate::store::SiteStore;

/// The site resources that get a step in a site's move plan, in the order in which they move: all that may have an
/// instance at the site.
pub(crate) async fn of_site(store: &SiteStore, site: &str) -> Result<Vec<String>, SitesError> {
    let all = states::all(&store.member).await?;
    let may_be_here = |view: &ResourceView| {
        view.state.instances.is_empty() || view.state.instances.iter().any(|it| it.is_at(site))
    };
    // Fall back on the order by name if the site resources' ordering constraints (`after`) have a cycle, which two
    // concurrent changes can create.
    let order = in_order(all.iter().map(|it| &it.resource))
        .unwrap_or_else(|_| all.iter().map(|it| &*it.resource.name).collect());
    let here = order
        .into_iter()
        .filter(|name| all.iter().any(|it| it.resource.name == *name && may_be_here(it)));
    Ok(here.map(str::to_owned).collect())
}

/// Makes one attempt to switch a site resource (such as a database) to another instance. This is a step of a site's
/// evacuation or return.
pub(crate) async fn attempt(
    sites: &Sites,
    plan: &Plan,
    name: &str,
    findings: &mut Findings,
) -> Result<(), SitesError> {
    let (store, scenario, is_return) =
        (&sites.store, &plan.scenario, plan.direction() == Direction::Return);
    let (_, before) = states::load(&store.member, name).await?;
    // On a site's return, skip a resource (such as a database) that the evacuation did not try to move. A broken plugin
    // then cannot block the rollback of an evacuation.
    if is_return && before.home.as_ref().is_none_or(|it| !is_same_site(&it.site, &scenario.site)) {
        return Ok(());
    }
    let (mut progress, leaves) =
        (Progress::default(), (!is_return).then_some(scenario.site.as_str()));
    let moved = Move { sites, name, terms: Terms::Lossless, leaves };
    let result = moved.attempt(|state| successors(state, scenario), &mut progress).await;
    if progress.may_have_lost {
        let text = message!(
            "site-resource-may-have-lost",
            "the plugin of {name} says that its move may have lost data"
        );
        findings.differences = vec![text];
    }
    let was_asked = progress.target.is_some() || before.moved_ms >= plan.steps[0].started_ms;
    if was_asked
        && let Ok((_, after)) = states::load(&store.member, name).await
        && let Some(moved_ms) = after.moved_ms
    {
        let switched_ms = after.switched_ms.filter(|it| *it >= moved_ms);
        let until_ms = switched_ms
            .or_else(|| (result.is_ok() || after.inactive_since_ms.is_some()).then(now_ms));
        findings.stalls.extend(until_ms.map(|it| Stall {
            cluster: name.to_owned(),
            shard: 0,
            duration_ms: it.saturating_sub(moved_ms),
        }));
    }
    match result {
        Ok(()) if is_return => {
            states::change(store, name, &[], |it| it.home = None).await.map(drop)
        }
        Ok(()) => Ok(()),
        Err(SitesError::NotFound(reason)) => {
            findings.note = Some(reason);
            Ok(())
        }
        Err(error) if plan.force && !was_asked && !matches!(error, SitesError::Store(_)) => {
            let text = message!(
                "site-resource-stays",
                "the resource {name} stays where it is, because the plan is forced: {error}"
            );
            findings.differences.push(text.clone());
            findings.note = Some(text);
            Ok(())
        }
        Err(error) if error.is_transient() => Err(SitesError::Unavailable(error.to_message())),
        Err(error) => Err(error),
    }
}

/// After an evacuation or return, checks that no moved resource (such as a database) has moved back. Returns a message
/// for each difference from the predicted moves in `expected`.
pub(crate) async fn verify(
    store: &SiteStore,
    plan: &Plan,
    expected: &[ResourceMove],
) -> Result<Vec<Message>, SitesError> {
    let mut differences = Vec::new();
    let all = states::all(&store.member).await?;
    for step in &plan.steps {
        let Some(ResourceView { resource, state }) =
            all.iter().find(|it| step.resource.as_ref() == Some(&it.resource.name))
        else {
            continue;
        };
        let (name, is_back) = (&resource.name, successors(state, &plan.scenario).is_some());
        let has_moved = step.state == StepState::Done
            && step.note.is_none()
            && state.moved_ms >= step.started_ms;
        if has_moved && !plan.force && (is_back || state.sole_active().is_none()) {
            let text = message!(
                "site-resource-not-in-place",
                "the resource {name} is no longer active where the plan has put it"
            );
            return Err(SitesError::Unavailable(text));
        }
        let to = expected.iter().find(|it| it.resource == *name).map(|it| &it.to);
        if let Some((to, active)) =
            to.zip(state.last_active()).filter(|(to, active)| to.name != active.name)
        {
            differences.push(message!(
                "site-resource-elsewhere",
                "the resource {name} is active at {active} instead of {to}",
                active = active.label(),
                to = to.label()
            ));
        }
    }
    Ok(differences)
}
