//! Site resources that have no active instance.

use std::collections::BTreeSet;

use portolan_consensus::Member;
use portolan_site_model::ResourceView;
use portolan_sites::resources::states;
use portolan_timeline::{Fault, Ledger};
use portolan_types::TroubleKind::ResourceDown;

use super::shards::Stall;
use crate::domains::sites::of_resource;

/// Returns the resources that have gone down or come up. `observed` has those whose plugin sees them.
pub(super) async fn look(
    ledger: &mut Ledger,
    member: &Member,
    observed: &mut BTreeSet<String>,
) -> Vec<Stall> {
    let Ok(all) = states::all(member).await else {
        return Vec::new();
    };
    let (now_ms, mut stalls) = (ledger.now_ms(), Vec::new());
    let stall = |name: &str, began_ms| Stall { cluster: name.to_owned(), index: 0, began_ms };
    for ResourceView { resource, state } in &all {
        let name = &resource.name;
        let Some(alarm) = state
            .outage(name, resource.on_loss, now_ms)
            .filter(|_| ledger.open(ResourceDown, name).is_none())
        else {
            continue;
        };
        stalls.push(stall(name, alarm.since_ms));
        let site = state.last_active().and_then(|it| it.site.as_deref());
        ledger.begin(Fault {
            trouble: of_resource(ResourceDown, &(name.clone(), alarm)),
            detected_ms: now_ms,
            place: site.unwrap_or(name).to_ascii_lowercase(),
            shard: Some((name.clone(), 0)),
        });
    }
    for name in Vec::from_iter(ledger.open_of(ResourceDown, "").map(|it| it.subject.clone())) {
        let state = all.iter().find(|it| it.resource.name == name).map(|it| &it.state);
        if state.is_none_or(|it| it.inactive_since_ms.is_none()) {
            ledger.end(ResourceDown, &name, state.map_or(now_ms, |it| it.observed_ms.min(now_ms)));
            stalls.push(stall(&name, None));
        }
    }
    let seen = all.iter().filter(|it| it.state.error.is_none() && it.state.active.is_some());
    let seen = BTreeSet::from_iter(seen.map(|it| it.resource.name.clone()));
    stalls.extend(seen.symmetric_difference(observed).map(|name| stall(name, None)));
    *observed = seen;
    stalls
}
