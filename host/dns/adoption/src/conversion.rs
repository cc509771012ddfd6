//! Turns the records of a name into a service in one transaction. While all sites are healthy, nothing changes at the
//! providers.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_consensus::documents::{PutDocument as _, Stored, encode, until_settled};
use portolan_consensus::{Space, Txn};
use portolan_dns::{BindingName, DomainName, Plan, RecordData, RecordKey, ZoneName};
use portolan_lines::{Owners, Served, Surroundings, assign, beyond_its_zone, why_unserved};
use portolan_steering::changes::Recorder;
use portolan_steering::{EditOptions, ZoneDraft};
use portolan_steering_store::{
    Scope, SetEdit, SnapshotHealth, SteeringError, SteeringSnapshot, keys, zone_name,
};
use portolan_types::{Revision, ToMessage as _, message, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::existing::proposer;
use crate::proposals::{ProposedSite, ServiceChoices, ServiceProposal};
use crate::{Adoption, AdoptionError, ClientRight};

/// A proposed service for a name, and the changes that it causes at the providers.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ServiceConversion {
    /// The proposed service and its sites.
    #[serde(flatten)]
    pub proposal: ServiceProposal,
    /// The record changes that the proposed service would cause at the DNS providers, given the current health of the
    /// sites. Usually empty.
    pub changes: Vec<ProviderChange>,
    /// The record writes that are planned at each DNS provider.
    #[serde(skip)]
    pub(crate) plans: Vec<Plan>,
}

/// A change of a record set at a provider.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ProviderChange {
    /// The provider at which the record set changes.
    pub provider: BindingName,
    /// The record set.
    pub key: RecordKey,
    /// The record set's current data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<RecordData>,
    /// The record set's data after the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<RecordData>,
}

impl Adoption {
    /// Replaces the records of a name, managed or not, with the proposed sites and service. A dry run only reports the
    /// changes.
    pub async fn convert(
        &self,
        zone: &str,
        name: &str,
        choices: &ServiceChoices,
        dry_run: bool,
        right: ClientRight,
    ) -> Result<ServiceConversion, AdoptionError> {
        let zone = zone_name(zone)?;
        let name =
            DomainName::in_zone(name, &zone).map_err(|why| SteeringError::invalid("name", why))?;
        let (scope, recorder) = (Scope::Names([name.clone()].into()), Recorder::new(self.store()));
        until_settled(|| async {
            let holders = self.serving(&zone).await?;
            if holders.is_empty() {
                let reason = message!("adopt-no-provider-serves-zone-records", "no provider serves the zone {zone}; adopt its records first");
                return Err(SteeringError::NotFound(reason).into());
            }
            let mut drafts = self.drafts(holders, &scope).await?;
            let before = self.snapshot().await?;
            let proposal = proposal_for(&zone, &drafts, &before, choices)?;
            let after = Arc::new(with_sites(&before, &proposal.sites));
            let fixed = fixed_records(&drafts, &proposal);
            let conversion = preview(&mut drafts, &after, proposal).await?;
            if dry_run {
                return Ok(conversion);
            }
            if right == ClientRight::OneZone {
                check_within_zone(&conversion.proposal, &before)?;
            }
            check_changes(&conversion, choices)?;
            check_other_services(&before, &after)?;
            self.store_service(&drafts, &after, (&conversion.proposal, &fixed), &recorder).await?;
            tracing::info!(%name, service = %conversion.proposal.service.name, "name turned into a service");
            Ok(conversion)
        })
        .await
    }

    /// Creates the proposed sites and service, and applies `edits` to the zone's operator-defined records, all in one
    /// transaction.
    pub(crate) async fn store_service(
        &self,
        drafts: &[ZoneDraft],
        snapshot: &SteeringSnapshot,
        (proposal, edits): (&ServiceProposal, &[SetEdit]),
        recorder: &Recorder,
    ) -> Result<(), SteeringError> {
        let beside = BTreeMap::from([(
            proposal.name.clone(),
            self.writes(drafts, snapshot, proposal).await?,
        )]);
        let (records, zone) = (&self.steering.catalogue.records, &proposal.service.zone);
        records.edit_with(zone, edits, EditOptions::default(), &beside, recorder).await.map(drop)
    }

    /// Builds the transaction that turns a name's static records into a DNS service. It stores the new sites, the
    /// service, and which sites serve each ISP line. It also marks the service's records as managed by Portolan. It
    /// does not delete the operator-defined records that the service replaces.
    async fn writes(
        &self,
        drafts: &[ZoneDraft],
        snapshot: &SteeringSnapshot,
        proposal: &ServiceProposal,
    ) -> Result<Txn, SteeringError> {
        let mut txn = Txn::new();
        for site in &proposal.sites {
            let key = keys::site(&site.code);
            let read = snapshot
                .sites
                .get(&key[keys::SITES.len()..])
                .map_or(Revision::ZERO, |it| it.modified);
            txn = match &site.new {
                Some(new) => txn.put_if(Space::Steering, &key, Revision::ZERO, new),
                None => txn.guard(Space::Steering, key, read),
            };
        }
        txn = self.steering.catalogue.services.create_in(txn, &proposal.service).await?;
        // Also store which sites serve each ISP line. Until the first health checks finish, the service would otherwise
        // have no desired records, and the reconciler would delete the existing ones.
        txn = txn.put(
            Space::Steering,
            keys::owners(&proposal.service.name),
            encode(&proposal.owners),
        );
        for draft in drafts {
            txn =
                draft.store_ownership(txn, &proposal.name, &draft.owning(proposal.replaces.iter()));
        }
        Ok(txn)
    }
}

/// Returns the edits that delete the operator-defined records which the proposed service replaces.
pub(crate) fn fixed_records(drafts: &[ZoneDraft], proposal: &ServiceProposal) -> Vec<SetEdit> {
    let fixed = proposal.replaces.iter().filter(|key| drafts[0].records.contains_key(*key));
    fixed.map(|key| SetEdit { key: key.clone(), expected: None, after: None }).collect()
}

/// Collects the record sets that operators have defined, and those that exist at the providers but that Portolan does
/// not manage.
pub(crate) fn present_sets(drafts: &[ZoneDraft]) -> BTreeMap<RecordKey, RecordData> {
    let fixed = drafts[0].records.iter();
    let mut sets: BTreeMap<RecordKey, RecordData> =
        fixed.map(|(key, it)| (key.clone(), it.to_set().data)).collect();
    for draft in drafts {
        for set in draft.observed.sets.values().filter(|set| !draft.owns(set) && !set.is_alias()) {
            sets.entry(draft.desired_key(set)).or_insert_with(|| set.data.clone());
        }
    }
    sets
}

/// Proposes a service to replace the records of a DNS name. It covers both the records that an operator defined in
/// Portolan and those that Portolan does not manage.
fn proposal_for(
    zone: &ZoneName,
    drafts: &[ZoneDraft],
    snapshot: &SteeringSnapshot,
    choices: &ServiceChoices,
) -> Result<ServiceProposal, SteeringError> {
    if let Some(Served { service, .. }) = drafts[0].services.first() {
        let reason = message!(
            "adopt-service-already-these-records",
            "the service {name} already has these records",
            name = service.name
        );
        return Err(SteeringError::Conflict(reason));
    }
    let sets = present_sets(drafts);
    let mut proposal = proposer(snapshot).of_name(zone, &Vec::from_iter(&sets), choices)?;
    let owners = proposal.owners.lines_mut().values_mut().flat_map(BTreeMap::values_mut);
    owners.for_each(|owner| owner.since_ms = now_ms());
    Ok(proposal)
}

pub(crate) fn with_sites(snapshot: &SteeringSnapshot, sites: &[ProposedSite]) -> SteeringSnapshot {
    let mut snapshot = snapshot.clone();
    for site in sites.iter().filter_map(|it| it.new.as_ref()) {
        let stored =
            Stored { document: site.clone(), created: Revision::ZERO, modified: Revision::ZERO };
        snapshot.sites.insert(site.code.as_str().to_ascii_lowercase(), stored);
    }
    snapshot
}

/// Plans what would change at each provider once the leader has assigned sites to the proposed service.
pub(crate) async fn preview(
    drafts: &mut [ZoneDraft],
    snapshot: &Arc<SteeringSnapshot>,
    mut proposal: ServiceProposal,
) -> Result<ServiceConversion, SteeringError> {
    let owners = {
        let addresses = snapshot.addresses();
        let health = SnapshotHealth::new(snapshot, &addresses, now_ms());
        assign(&proposal.service, &snapshot.all_sites(), &health, &proposal.owners, now_ms())
    };
    let (mut changes, mut plans) = (Vec::new(), Vec::new());
    for draft in drafts {
        draft.records.retain(|key, _| !proposal.replaces.contains(key));
        draft.snapshot = Arc::clone(snapshot);
        draft.services.retain(|it| it.service.name != proposal.service.name);
        draft.services.push(Served {
            service: proposal.service.clone(),
            owners: owners.clone(),
            nodes: None,
        });
        let owned = draft.owning(proposal.replaces.iter());
        let plan = draft.plan(Vec::new(), &owned).await?;
        let provider = &plan.binding;
        changes.extend(plan.changes().map(|action| ProviderChange {
            provider: provider.clone(),
            key: action.key.clone(),
            before: action.before.as_ref().map(|set| set.data.clone()),
            after: action.after.as_ref().map(|set| set.data.clone()),
        }));
        let refused = plan.refused.iter();
        proposal.notes.extend(refused.map(|it| {
            message!(
                "adopt-at-key-provider",
                "{key} at {provider}: {reason}",
                key = it.key,
                reason = it.reason
            )
        }));
        plans.push(plan);
    }
    Ok(ServiceConversion { proposal, changes, plans })
}

/// Checks that a user whose role is limited to one zone may create the proposed service. The limits are those of the
/// site and service APIs: for example, such a user may not create sites.
fn check_within_zone(
    proposal: &ServiceProposal,
    snapshot: &SteeringSnapshot,
) -> Result<(), AdoptionError> {
    if let Some(site) = proposal.sites.iter().find(|it| it.new.is_some()) {
        let why = message!(
            "adopt-site-would-have-to-be",
            "the site {code} would have to be created",
            code = site.code
        );
        return Err(AdoptionError::BeyondZone(why));
    }
    let services = snapshot.services.values().map(|it| &it.document);
    let around = Surroundings {
        services: &Vec::from_iter(services.filter(|it| it.zone == proposal.service.zone)),
        sites: &snapshot.all_sites(),
        addresses: &snapshot.addresses(),
    };
    let beyond = beyond_its_zone(&proposal.service, &around);
    beyond.map_or(Ok(()), |field| Err(AdoptionError::BeyondZone(field.to_message())))
}

fn check_changes(
    conversion: &ServiceConversion,
    choices: &ServiceChoices,
) -> Result<(), SteeringError> {
    let Some(change) = conversion.changes.first().filter(|_| !choices.allow_changes) else {
        return Ok(());
    };
    let text =
        |data: &Option<RecordData>| data.as_ref().map_or("nothing".to_owned(), ToString::to_string);
    let (key, provider, before, after) =
        (&change.key, &change.provider, text(&change.before), text(&change.after));
    let reason = message!(
        "adopt-change-see-preview-allow-changes",
        "{key} would change at {provider} from {before} to {after}; see the preview, and allow changes if they are meant"
    );
    Err(SteeringError::Conflict(reason))
}

/// Refuses new sites if they would change the DNS records of an existing service that runs at all sites. Even a site
/// that serves no ISP line can do so. For example, the first site with an IPv6 address gives such a service AAAA
/// records.
pub(crate) fn check_other_services(
    before: &SteeringSnapshot,
    after: &SteeringSnapshot,
) -> Result<(), SteeringError> {
    let known = [before, after].map(|it| (it, it.all_sites(), it.addresses()));
    let new_sites = after.sites.iter().filter(|(key, _)| !before.sites.contains_key(*key));
    let new_sites = Vec::from_iter(new_sites.map(|(_, it)| &it.document.code));
    let (now_ms, nobody) = (now_ms(), Owners::default());
    for (name, stored) in &before.services {
        let service = &stored.document;
        if !new_sites.iter().any(|code| service.runs_at(code)) {
            continue;
        }
        let owners = before.owners.get(name).map_or(&nobody, |it| &it.document);
        let [now, then] = known.each_ref().map(|(snapshot, sites, addresses)| {
            let health = SnapshotHealth::new(snapshot, addresses, now_ms);
            let is_served = why_unserved(service, owners, sites, &health).is_none();
            (assign(service, sites, &health, owners, now_ms), is_served)
        });
        if now != then {
            return Err(SteeringError::Conflict(message!(
                "adopt-service-runs-all-sites-new",
                "the service {name} runs at all sites, and the new ones would change it; name its sites in its `target` first"
            )));
        }
    }
    Ok(())
}
