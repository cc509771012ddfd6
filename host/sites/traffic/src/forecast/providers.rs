//! Whether the providers would make the changes of a scenario, and how long clients keep the old answers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use portolan_connections::ProviderCalls;
use portolan_consensus::Consistency::Stale;
use portolan_dns::{BindingName, Caps, DnsProvider as _, DomainName, ServiceName, ZoneName};
use portolan_site_model::{LineMove, Risk, RiskKind};
use portolan_steering::{RecordTroubleKind, Steering, SteeringError, ZoneState, holds_addresses};
use portolan_steering_store::{
    ActiveCopy, OwnedSets, ProviderDelay, Scope, SteeringSnapshot, keys,
};
use portolan_types::MemberId;
use tokio::time::timeout;

use super::outcome::{MoveKind, Outcome};

/// How long a provider may take to accept its credentials.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// A quota is too small if the last change has to wait longer for it.
const LONGEST_WAIT: Duration = Duration::from_secs(30);
/// A provider that takes more changes in a call sends them in one request. Others may need a request for each.
const MOST_SINGLE_CHANGES: u32 = 100;

/// The providers of the zones that have services.
pub(crate) struct Providers<'a> {
    steering: &'a Steering,
    snapshot: &'a SteeringSnapshot,
    copies: BTreeMap<&'a ZoneName, Vec<ActiveCopy>>,
    connected: BTreeMap<BindingName, Result<(ProviderCalls, Caps), SteeringError>>,
}

/// The moves that change records in one copy of a zone.
struct CopyChanges<'a> {
    active: &'a ActiveCopy,
    moves: Vec<(&'a MoveKind, &'a [ServiceName])>,
}

impl<'a> Providers<'a> {
    /// It sends no request.
    pub(crate) async fn load(
        steering: &'a Steering,
        snapshot: &'a SteeringSnapshot,
    ) -> Result<Self, SteeringError> {
        let (index, mut copies) = (steering.store.copies(Stale).await?, BTreeMap::new());
        for zone in snapshot.services.values().map(|it| &it.document.zone) {
            copies.entry(zone).or_insert_with(|| index.of(zone));
        }
        let mut connected = BTreeMap::new();
        for active in Vec::from_iter(copies.values().flatten()) {
            if let Some(name) = active
                .binding
                .as_ref()
                .filter(|it| !connected.contains_key(*it))
            {
                connected.insert(name.clone(), connect(steering, active).await);
            }
        }
        Ok(Self {
            steering,
            snapshot,
            copies,
            connected,
        })
    }

    pub(crate) fn zones_without_lines(&self) -> BTreeSet<ZoneName> {
        let flat = self
            .copies
            .iter()
            .filter(|(_, copies)| copies.iter().all(|it| self.lacks_lines(it)));
        flat.map(|(zone, _)| (*zone).clone()).collect()
    }

    fn lacks_lines(&self, active: &ActiveCopy) -> bool {
        let connected = active
            .binding
            .as_ref()
            .and_then(|it| self.connected.get(it));
        matches!(connected, Some(Ok((_, caps))) if !caps.features.lines)
    }

    /// The copies in which a move changes records.
    fn copies_with(&self, kind: &MoveKind) -> Vec<&ActiveCopy> {
        let copies = self.copies.get(&kind.zone).into_iter().flatten();
        copies
            .filter(|it| kind.line.is_default() || !self.lacks_lines(it))
            .collect()
    }

    fn domain(&self, service: &ServiceName) -> Option<DomainName> {
        self.snapshot
            .services
            .get(service.as_str())?
            .document
            .domain()
            .ok()
    }

    /// The moves, each with the times of its slowest provider.
    pub(super) async fn line_moves(
        &self,
        outcome: &Outcome,
    ) -> Result<Vec<LineMove>, SteeringError> {
        let (store, mut all) = (&self.steering.store, Vec::new());
        for (kind, services) in &outcome.moves {
            let (mut ttl, mut provider_ms) = (kind.ttl_seconds, None);
            // A provider raises equal TTLs alike, so one name stands for all.
            let first = Scope::Names(self.domain(&services[0]).into_iter().collect());
            for active in self.copies_with(kind) {
                for owned in store
                    .at_names::<OwnedSets>(&active.copy, &first, Stale)
                    .await?
                    .into_documents()
                {
                    let sets = owned
                        .clone()
                        .at(&owned.origin)
                        .into_iter()
                        .filter(|(key, _)| holds_addresses(key));
                    ttl = sets
                        .filter_map(|(_, it)| Some(it.last?.ttl))
                        .fold(ttl, u32::max);
                }
                if let Some(binding) = &active.binding {
                    let measured = store
                        .load::<ProviderDelay>(&keys::delay(binding), Stale)
                        .await?;
                    provider_ms = provider_ms.max(measured.map(|it| it.document.delay_ms));
                }
            }
            all.push(LineMove {
                zone: kind.zone.to_string(),
                line: kind.line.to_string(),
                types: kind
                    .families
                    .iter()
                    .map(|it| it.record_type().to_owned())
                    .collect(),
                from: kind.from.clone(),
                to: kind.to.clone(),
                count: services.len(),
                services: services.iter().map(ToString::to_string).collect(),
                detection_ms: kind.detection_ms,
                provider_ms,
                ttl_ms: u64::from(ttl) * 1_000,
            });
        }
        Ok(all)
    }

    /// The zones that only these members answer for.
    pub(super) fn lost_servers(&self, lost: &BTreeSet<MemberId>) -> Vec<Risk> {
        let is_lost = |active: &ActiveCopy| {
            let serving = self.steering.verifier.serving_members(&active.copy);
            !serving.is_empty() && serving.is_subset(lost)
        };
        let unserved = self
            .copies
            .iter()
            .filter(|(_, copies)| copies.iter().all(is_lost));
        let risks = unserved.map(|(zone, _)| {
            let message = format!("all members that answer for the zone {zone} are at this site; set `dns.listen` on one elsewhere");
            Risk::new(RiskKind::Provider, zone.as_str(), message)
        });
        risks.collect()
    }

    /// What keeps the providers from making the changes. With `asks`, each gets one request.
    pub(super) async fn risks(
        &self,
        outcome: &Outcome,
        asks: bool,
    ) -> Result<Vec<Risk>, SteeringError> {
        let mut changes = BTreeMap::new();
        for (kind, services) in &outcome.moves {
            for active in self.copies_with(kind) {
                let of_copy = changes.entry(&active.copy).or_insert(CopyChanges {
                    active,
                    moves: Vec::new(),
                });
                of_copy.moves.push((kind, services));
            }
        }
        let (mut risks, mut of_bindings) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for (copy, changes) in changes {
            match &changes.active.binding {
                Some(binding) => of_bindings.entry(binding).or_default().push(changes),
                None => risks.push(Risk::new(
                    RiskKind::Provider,
                    copy.zone.as_str(),
                    SteeringError::not_served(&copy.zone).to_string(),
                )),
            }
        }
        let each = of_bindings
            .iter()
            .map(|(name, changes)| self.risks_at(name, changes, asks));
        for found in join_all(Vec::from_iter(each)).await {
            risks.extend(found?);
        }
        Ok(risks)
    }

    async fn risks_at(
        &self,
        name: &BindingName,
        changes: &[CopyChanges<'_>],
        asks: bool,
    ) -> Result<Vec<Risk>, SteeringError> {
        let fails = |kind, why: String| {
            Risk::new(
                kind,
                name.as_str(),
                format!("the provider {name} would not move its lines: {why}"),
            )
        };
        let (provider, caps) = match &self.connected[name] {
            Ok(connected) => connected,
            Err(error @ (SteeringError::Compiling { .. } | SteeringError::Awaited { .. })) => {
                return Ok(vec![fails(RiskKind::Unknown, error.to_string())]);
            }
            Err(error) => return Ok(vec![fails(RiskKind::Provider, error.to_string())]),
        };
        let mut risks = Vec::from_iter(quota_risk(provider, caps, changes));
        let mut failure = if asks {
            self.try_read(provider, &changes[0]).await
        } else {
            None
        };
        for CopyChanges { active, moves } in changes {
            let mut status = self.steering.reconciler.status_of_copy(active).await?;
            failure = failure.or(status.error.filter(|_| status.state == ZoneState::Failing));
            status.troubles.retain(|it| {
                matches!(
                    it.kind,
                    RecordTroubleKind::Refused | RecordTroubleKind::Failing
                ) && holds_addresses(&it.key)
            });
            for (kind, services) in moves.iter().filter(|_| !status.troubles.is_empty()) {
                let names = BTreeSet::from_iter(services.iter().filter_map(|it| self.domain(it)));
                let stuck = status
                    .troubles
                    .iter()
                    .filter(|it| it.key.line == kind.line && names.contains(&it.key.name));
                risks.extend(
                    stuck.map(|it| fails(RiskKind::Provider, format!("{}: {}", it.key, it.reason))),
                );
            }
        }
        risks.extend(failure.map(|why| fails(RiskKind::Provider, why)));
        Ok(risks)
    }

    /// Why one of the names cannot be read now. A request that would have to wait for the quota is not sent.
    async fn try_read(
        &self,
        provider: &ProviderCalls,
        changes: &CopyChanges<'_>,
    ) -> Option<String> {
        if provider.queue.pacer.quotas.wait_for_routine(1) > ANSWER_WITHIN / 3 {
            return None;
        }
        let name = self.domain(changes.moves.first()?.1.first()?);
        let read = provider.read(&changes.active.copy.zone, name.as_ref(), None);
        match timeout(ANSWER_WITHIN, read).await {
            Ok(page) => page.err().map(|error| error.to_string()),
            Err(_) => Some(format!(
                "it does not answer within {} s",
                ANSWER_WITHIN.as_secs()
            )),
        }
    }
}

async fn connect(
    steering: &Steering,
    active: &ActiveCopy,
) -> Result<(ProviderCalls, Caps), SteeringError> {
    let held = steering.connections.binding_at(&active.copy, Stale).await?;
    let provider = steering.connections.connect(&held.name, &held.stored)?;
    let caps = provider
        .describe()
        .await
        .map_err(|it| provider.failed("describe", it))?;
    Ok((provider, caps))
}

/// It counts the fewest requests that can do: one read of each zone, and the writes.
fn quota_risk(provider: &ProviderCalls, caps: &Caps, changes: &[CopyChanges<'_>]) -> Option<Risk> {
    let is_batched = caps.features.atomic_zone || caps.changes_per_call > MOST_SINGLE_CHANGES;
    let per_request = if is_batched {
        caps.changes_per_call.max(1) as usize
    } else {
        1
    };
    let of_copy = |copy: &CopyChanges<'_>| {
        let sets = copy
            .moves
            .iter()
            .map(|(kind, services)| kind.families.len() * services.len());
        1 + sets.sum::<usize>().div_ceil(per_request)
    };
    let requests = u32::try_from(changes.iter().map(of_copy).sum::<usize>()).unwrap_or(u32::MAX);
    let wait = provider.queue.pacer.quotas.wait_for_failover(requests);
    let name = &provider.binding;
    (wait > LONGEST_WAIT).then(|| {
        let message = format!(
            "the changes take at least {requests} requests, for which the quota of the provider {name} has no room within {} s; \
             have it raised, or point names to one service with a CNAME",
            LONGEST_WAIT.as_secs()
        );
        Risk::new(RiskKind::Quota, name.as_str(), message)
    })
}
