//! Adopts record sets that exist at a provider, so that Portolan manages them, and releases them again.

mod selection;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::Txn;
use portolan_consensus::documents::until_settled;
use portolan_dns::{BindingName, Desired, DomainName, RecordKey, TextFilter, ZoneName, at_name};
use portolan_steering::changes::Recorder;
use portolan_steering::{EditOptions, RefusalView, ZoneDraft};
use portolan_steering_store::{
    DesiredSets, OwnedSets, Scope, ServicesAt, SetEdit, SteeringError, ZoneCopy, zone_name,
};
use portolan_types::message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::selection::Selection;
use crate::existing::{propose, proposer};
use crate::proposals::Proposals;
use crate::{Adoption, AdoptionError, ClientRight};

const MAX_NAMES: usize = 10_000;
/// The most unadopted record sets that an adoption report lists.
const LISTED: usize = 1_000;
/// The most service proposals that an adoption report lists.
const PROPOSED: usize = 10;

/// Which of a zone's existing record sets Portolan is to adopt (start managing).
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AdoptionSpec {
    /// The names whose record sets are adopted, relative to the zone or in full; at most 10,000. Without any, the whole
    /// zone.
    pub names: Vec<String>,
    /// The provider that is to serve the zone, if none does yet. Defaults to the provider whose account has the zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provider: Option<String>,
}

/// What an adoption has done, or would do.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AdoptionReport {
    /// The zone.
    pub zone: ZoneName,
    /// The provider to which the zone is added, if no provider served it before.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub added_to: Option<BindingName>,
    /// How many record sets are adopted.
    pub adopted: usize,
    /// How many record sets were already managed.
    pub already_managed: usize,
    /// How many record sets stay unmanaged, because they cannot be adopted as they are.
    pub unmanaged: usize,
    /// The first 1,000 record sets that stay unmanaged, each with the reason.
    pub left: Vec<RefusalView>,
    /// How many further record sets the providers have whose names, types or ISP lines Portolan cannot express.
    pub foreign: usize,
    /// The number of names whose records could be turned into a service with failover, and the proposals for the first
    /// ten.
    pub proposals: Proposals,
}

/// A request that names the record sets of a zone that Portolan should stop managing.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ReleaseSpec {
    /// The DNS names whose record sets Portolan stops managing; at most 10,000. The records stay at the provider.
    pub names: Vec<String>,
    /// Whether to release the record sets of the whole zone. Give either this or `names`.
    pub all: bool,
}

/// The result of releasing a zone's record sets from Portolan's management, or of a dry run of that.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReleaseReport {
    /// The zone.
    pub zone: ZoneName,
    /// How many record sets are released. They stay at their providers. The records of services are never released.
    pub released: usize,
}

impl Adoption {
    /// Adopts the record sets of a zone that need no change at any of its providers.
    ///
    /// Each name is stored atomically. If the adoption of a large zone is interrupted, repeating the request adopts the
    /// rest.
    pub async fn adopt(
        &self,
        zone: &str,
        spec: &AdoptionSpec,
        dry_run: bool,
        right: ClientRight,
    ) -> Result<AdoptionReport, AdoptionError> {
        let zone = zone_name(zone)?;
        let names = parse_names(&zone, &spec.names)?;
        let (scope, recorder) = (scope_of(&names), Recorder::new(self.store()));
        // Adopting the zone is retried if it conflicts with another write. The failed attempt may already have added
        // the zone and stored some names. So keep what the first attempt found, and count it in the final report.
        let at_first = OnceLock::new();
        until_settled(|| async {
            let holders = self.holders(&zone, spec.provider.as_deref(), right).await?;
            let added_to = (!holders.is_served).then(|| holders.all[0].1.name.clone());
            if added_to.is_some() {
                self.check_unused(&zone).await?;
            }
            let mut drafts = self.drafts(holders.all, &scope).await?;
            check_found(&drafts, &names)?;
            // Refuse to adopt an empty zone: its name may be mistyped. The embedded DNS server reports any unknown zone
            // as empty.
            if added_to.is_some() && drafts[0].observed.sets.is_empty() {
                let reason = message!(
                    "adopt-the-provider-has-no-records-at",
                    "the provider has no records at {zone}",
                    zone = zone.as_str()
                );
                return Err(SteeringError::NotFound(reason).into());
            }
            let mut selection = Selection::of(&drafts, !names.is_empty());
            selection.prove(&mut drafts).await?;
            let (first, proposer) = (&drafts[0], proposer(&self.snapshot().await?));
            let (added_to, managed) = at_first.get_or_init(|| (added_to, selection.managed));
            let already_managed = selection.managed.min(*managed);
            let (observed, line_map, all) =
                (&first.observed, first.line_map(), TextFilter::default());
            let proposals = propose(proposer, &zone, &[], observed, line_map, &all, 0..PROPOSED);
            let unmanaged = selection.left.len();
            let left = selection.left.into_iter().take(LISTED);
            let left = Vec::from_iter(left.map(|(key, reason)| RefusalView { key, reason }));
            let report = AdoptionReport {
                zone: zone.clone(),
                added_to: added_to.clone(),
                adopted: selection.chosen.len() + selection.managed - already_managed,
                already_managed,
                unmanaged,
                left,
                foreign: drafts.iter().map(|it| it.observed.foreign).sum(),
                proposals,
            };
            if !dry_run {
                if let Some(name) = &report.added_to {
                    self.steering.catalogue.bindings.add_zone(name, &zone).await?;
                }
                self.store_adopted(&zone, drafts, selection.chosen, &recorder).await?;
                tracing::info!(%zone, adopted = report.adopted, unmanaged, "record sets adopted");
            }
            Ok(report)
        })
        .await
    }

    /// Stops managing record sets. Nothing changes at a provider.
    pub async fn release(
        &self,
        zone: &str,
        spec: &ReleaseSpec,
        dry_run: bool,
    ) -> Result<ReleaseReport, SteeringError> {
        let zone = zone_name(zone)?;
        if spec.all != spec.names.is_empty() {
            return Err(SteeringError::invalid(
                "names",
                message!("adopt-give-either-names-all", "give either `names` or `all`"),
            ));
        }
        let names = parse_names(&zone, &spec.names)?;
        let (store, scope) = (self.store(), scope_of(&names));
        store.served_by(&zone, Linearizable).await?;
        let desired = store.at_names::<DesiredSets>(&zone, &scope, Stale).await?;
        if let Some(index) = names.iter().position(|name| desired.at(name).is_none()) {
            let name = &names[index];
            let why = message!(
                "adopt-no-fixed-records",
                "{name} has no fixed records; those of a service are released by deleting it with `--keep-records`"
            );
            return Err(SteeringError::invalid(format!("names[{index}]"), why));
        }
        let released = desired.into_documents().map(|it| it.records.len()).sum();
        if !dry_run {
            self.steering.catalogue.records.release(&zone, &scope).await?;
        }
        Ok(ReleaseReport { zone, released })
    }

    /// Refuses a zone that still has records or services from an earlier provider. The reconciler would start to write
    /// them as soon as the zone had a provider again.
    pub(crate) async fn check_unused(&self, zone: &ZoneName) -> Result<(), SteeringError> {
        let store = self.store();
        let services = store.at_names::<ServicesAt>(zone, &Scope::Zone, Stale).await?;
        let mut is_used = store.count_sets(zone).await? > 0 || services.iter().next().is_some();
        for copy in ZoneCopy::all(zone) {
            let owned = store.at_names::<OwnedSets>(&copy, &Scope::Zone, Stale).await?;
            is_used |= owned.iter().next().is_some();
        }
        match is_used {
            true => Err(SteeringError::Conflict(message!(
                "adopt-records-services-earlier-provider-new",
                "{zone} has records or services from an earlier provider, which a new one would get; if that is meant, \
                 run `portolan dns zone bind` first"
            ))),
            false => Ok(()),
        }
    }

    /// Stores the chosen record sets in the desired state and marks them as owned by Portolan, in one transaction for
    /// each name.
    async fn store_adopted(
        &self,
        zone: &ZoneName,
        drafts: Vec<ZoneDraft>,
        chosen: BTreeMap<RecordKey, Desired>,
        recorder: &Recorder,
    ) -> Result<(), SteeringError> {
        if chosen.is_empty() {
            return Ok(());
        }
        let names = chosen.keys().map(|key| (key.name.clone(), Txn::new()));
        let mut beside: BTreeMap<DomainName, Txn> = names.collect();
        for draft in drafts {
            let owned = draft.owning(chosen.keys());
            for (name, txn) in &mut beside {
                *txn = draft.store_ownership(std::mem::take(txn), name, &owned);
            }
        }
        let edits = Vec::from_iter(chosen.into_iter().map(|(key, desired)| SetEdit {
            key,
            expected: None,
            after: Some(desired),
        }));
        let records = &self.steering.catalogue.records;
        let edited = records.edit_with(zone, &edits, EditOptions::default(), &beside, recorder);
        edited.await.map(drop)
    }
}

fn parse_names(zone: &ZoneName, names: &[String]) -> Result<Vec<DomainName>, SteeringError> {
    if names.len() > MAX_NAMES {
        return Err(SteeringError::invalid(
            "names",
            message!("adopt-more-than-names", "has more than {MAX_NAMES} names"),
        ));
    }
    let parse = |(index, name): (usize, &String)| {
        DomainName::in_zone(name, zone)
            .map_err(|why| SteeringError::invalid(format!("names[{index}]"), why))
    };
    names.iter().enumerate().map(parse).collect()
}

fn scope_of(names: &[DomainName]) -> Scope {
    match names.is_empty() {
        true => Scope::Zone,
        false => Scope::Names(BTreeSet::from_iter(names.iter().cloned())),
    }
}

/// Refuses a name without records, which is most likely a typing error.
fn check_found(drafts: &[ZoneDraft], names: &[DomainName]) -> Result<(), SteeringError> {
    let is_missing =
        |name| drafts.iter().all(|it| at_name(&it.observed.sets, name).next().is_none());
    match names.iter().position(is_missing) {
        Some(index) => Err(SteeringError::invalid(
            format!("names[{index}]"),
            message!(
                "adopt-provider-no-records",
                "the provider has no records at {names}",
                names = names[index]
            ),
        )),
        None => Ok(()),
    }
}
