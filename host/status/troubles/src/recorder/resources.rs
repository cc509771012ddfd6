//! Records site resources that lose their active instance or switch to another instance.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::Member;
use portolan_site_model::{InstanceRole, ResourceState, ResourceView};
use portolan_sites::resources::states;
use portolan_timeline::{Fault, Ledger};
use portolan_types::TroubleKind::{MemberSilent, ResourceDown};
use portolan_types::{Message, Trouble, message};

use super::shards::{EndedStall, FIRST_PROBES_MS, Stall};
use crate::domains::sites::of_resource;

pub(super) struct Resources {
    /// The gap before this member became the leader, in which no leader monitored the site resources (such as
    /// databases). Holds its start and end, in milliseconds.
    blind: (u64, u64),
    seen: BTreeMap<String, ResourceState>,
    /// The site resources whose plugin reports an active instance and no error.
    pub(super) observed: BTreeSet<String>,
    /// The sites where a plugin-managed resource, such as a database, has just lost its active instance. The loss is
    /// too recent to count as an outage yet.
    pub(super) doubts: BTreeSet<String>,
}

impl Resources {
    pub(super) fn new(blind_ms: u64, now_ms: u64) -> Self {
        Self {
            blind: (blind_ms, now_ms),
            seen: BTreeMap::new(),
            observed: BTreeSet::new(),
            doubts: BTreeSet::new(),
        }
    }

    /// Records the outages of site resources. Returns the start or end of a write interruption for each resource that
    /// has gone down or come up.
    pub(super) async fn look(&mut self, ledger: &mut Ledger, member: &Member) -> Vec<Stall> {
        let Ok(all) = states::all(member).await else {
            return Vec::new();
        };
        let (now_ms, mut stalls, before) =
            (ledger.now_ms(), Vec::new(), std::mem::take(&mut self.seen));
        let stall = |name: &str, ended| Stall { cluster: name.to_owned(), index: 0, ended };
        for ResourceView { resource, mut state } in all {
            let name = resource.name;
            if state.inactive_since_ms.is_none() {
                stalls.extend(
                    self.end(ledger, &name, before.get(&name), &state)
                        .map(|it| stall(&name, Some(it))),
                );
            } else if ledger.open(ResourceDown, &name).is_none()
                && let Some(alarm) = state.outage(&name, resource.on_loss, now_ms)
            {
                self.begin(ledger, of_resource(ResourceDown, &(name.clone(), alarm)), &state);
                stalls.push(stall(&name, None));
            }
            if let Some(before) = before
                .get(&name)
                .filter(|it| it.active.is_some() && state.inactive_since_ms.is_some())
            {
                // A successor counts from when it serves.
                (state.active, state.switched_ms) = (before.active.clone(), before.switched_ms);
            }
            self.seen.insert(name, state);
        }
        let deleted =
            ledger.open_of(ResourceDown, "").filter(|it| !self.seen.contains_key(&it.subject));
        for name in Vec::from_iter(deleted.map(|it| it.subject.clone())) {
            ledger.end(ResourceDown, &name, now_ms);
            stalls.push(stall(&name, None));
        }
        let observed = self.seen.iter().filter(|(_, it)| it.error.is_none() && it.active.is_some());
        let observed = BTreeSet::from_iter(observed.map(|(name, _)| name.clone()));
        stalls.extend(observed.symmetric_difference(&self.observed).map(|name| stall(name, None)));
        self.observed = observed;
        let doubtful = self.seen.iter().filter(|(name, it)| {
            it.inactive_since_ms.is_some() && ledger.open(ResourceDown, name).is_none()
        });
        self.doubts = doubtful
            .filter_map(|(_, it)| Some(it.last_active()?.site.as_ref()?.to_ascii_lowercase()))
            .collect();
        stalls
    }

    /// Records the start of an outage of a plugin-managed database. If a new leader finds the database down at a site
    /// where a Raft member has also stopped responding, the two probably failed together. The outage is then backdated
    /// to when the previous leader was lost.
    fn begin(&self, ledger: &mut Ledger, mut trouble: Trouble, state: &ResourceState) {
        // An active instance that does not serve usually waits for a standby, whose site then has the failure.
        let awaited = state.sole_active().filter(|it| !it.is_healthy).and_then(|_| {
            state.instances.iter().find(|it| it.role != InstanceRole::Active && !it.is_healthy)
        });
        let site = awaited.or(state.last_active()).and_then(|it| it.site.as_deref());
        let (place, (blind_ms, started_ms)) =
            (site.unwrap_or(&trouble.subject).to_ascii_lowercase(), self.blind);
        let is_here =
            |number| ledger.cases().any(|it| it.incident.number == number && it.place == place);
        if trouble.since_ms < Some(started_ms + FIRST_PROBES_MS)
            && ledger.open_of(MemberSilent, "").filter_map(|it| it.incident).any(is_here)
        {
            trouble.since_ms = trouble.since_ms.min(Some(blind_ms));
        }
        let shard = Some((trouble.subject.clone(), 0));
        let brief = Some(stopped(&trouble.subject));
        ledger.begin_as(Fault { trouble, detected_ms: ledger.now_ms(), place, shard }, brief);
    }

    /// Returns the period without writes that has just ended for a site resource, such as a database, if there was one.
    /// The resource must have an active instance. Every switch of instance counts as such a period, however short.
    fn end(
        &self,
        ledger: &mut Ledger,
        name: &str,
        before: Option<&ResourceState>,
        state: &ResourceState,
    ) -> Option<EndedStall> {
        let until_ms = state.observed_ms.min(ledger.now_ms());
        let address = |it: &ResourceState| it.last_active().map(|it| it.address);
        let has_moved = before.is_none_or(|it| address(it) != address(state));
        if ledger.open(ResourceDown, name).is_none() {
            let before = before.filter(|it| it.active.is_some() && it.active != state.active)?;
            let from_ms = before.inactive_since_ms.unwrap_or(until_ms);
            let is_asked = state.moved_ms != before.moved_ms || before.is_moving(until_ms);
            if let Some(from_ms) = state.moved_ms.filter(|it| is_asked && *it <= from_ms) {
                return Some(EndedStall { from_ms, until_ms, incident: None, has_moved });
            }

            self.begin(
                ledger,
                Trouble::new(ResourceDown, name, stopped(name)).since(from_ms),
                before,
            );
        }
        let down = ledger.open(ResourceDown, name)?;
        let ended =
            EndedStall { from_ms: down.since_ms, until_ms, incident: down.incident, has_moved };
        if let Some(number) =
            ended.incident.filter(|_| before.is_none_or(|it| it.active != state.active))
        {
            ledger.fail_over(number, name, until_ms);
        }
        ledger.end(ResourceDown, name, until_ms);
        Some(ended)
    }
}

fn stopped(name: &str) -> Message {
    message!(
        "timeline-resource-stopped",
        "the active instance of the resource {name} has stopped serving"
    )
}
