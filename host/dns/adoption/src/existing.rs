//! The record sets of a zone as its provider has them.

use std::collections::BTreeMap;
use std::ops::Range;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::Space;
use portolan_dns::{
    Attributes, BindingName, DnsProvider as _, LineCode, LineMap, Observation, RecordData,
    RecordKey, RecordSet, RecordType, TextFilter, ZoneName, unicode_name,
};
use portolan_steering_store::{
    DesiredSets, Scope, SteeringError, SteeringSnapshot, keys, zone_name,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::paging::{page, text_filter};
use crate::proposals::{Proposals, Proposer};
use crate::{Adoption, AdoptionError, ClientRight};

/// Which record sets of a zone to list.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ExistingFilter {
    /// The provider to read. Defaults to the provider that has served the zone longest, or whose account has the zone.
    pub provider: Option<String>,
    /// Lists only record sets with this text in their name or in a value, ignoring case.
    pub find: Option<String>,
    /// Lists only record sets of this type.
    #[serde(rename = "type")]
    pub rtype: Option<RecordType>,
    /// Lists only record sets on this ISP line.
    pub line: Option<String>,
    /// Lists only record sets in this state.
    pub state: Option<SetState>,
    /// Whether to query the provider again instead of using this member's cached copy of the zone.
    pub refresh: bool,
    /// How many record sets to skip.
    pub offset: Option<usize>,
    /// The page size: 1 to 1000, and 100 by default.
    pub limit: Option<usize>,
}

/// A state that a record set at a provider can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "ExistingSetState")]
pub enum SetState {
    /// Portolan has created or adopted the record set.
    Managed,
    /// Portolan does not change the record set.
    Unmanaged,
    /// At least one value of the record set is not served.
    Paused,
}

/// Which proposals of a zone to list.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ProposalFilter {
    /// The provider whose records the proposals are based on.
    pub provider: Option<String>,
    /// Lists only proposals with this text in their name.
    pub find: Option<String>,
    /// How many proposals to skip.
    pub offset: Option<usize>,
    /// The page size: 1 to 1000, and 100 by default.
    pub limit: Option<usize>,
}

/// A page of the record sets of a zone at one provider.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ExistingSets {
    /// The zone.
    pub zone: ZoneName,
    /// The provider from which the zone was read.
    pub provider: BindingName,
    /// The providers that serve the zone. Empty if the zone is not bound to a provider yet.
    pub served_by: Vec<BindingName>,
    /// When the zone was read from the provider. Milliseconds since 1970.
    pub read_ms: u64,
    /// How many record sets of the whole zone are managed.
    pub managed: usize,
    /// How many record sets of the whole zone are unmanaged.
    pub unmanaged: usize,
    /// How many further record sets the provider has whose names, types or ISP lines Portolan cannot express.
    pub foreign: usize,
    /// How many record sets match, on all pages.
    pub total: usize,
    /// The record sets on this page, sorted by name.
    pub sets: Vec<ExistingSet>,
}

/// A record set at a provider.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ExistingSet {
    /// Identifies the record set. An ISP line that is part of a wider line is shown with Portolan's line code, not the
    /// provider's.
    #[serde(flatten)]
    pub key: RecordKey,
    /// The record set's name in Unicode, if it is internationalised.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unicode_name: Option<String>,
    /// The record set's TTL and values.
    #[serde(flatten)]
    pub data: RecordData,
    /// Whether Portolan has created or adopted the record set.
    pub managed: bool,
    /// Further details that the provider stores with the set, in the provider's terms: the attributes of each value, a
    /// lock, or weights that Portolan does not manage.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extras: Vec<String>,
    /// The provider attributes that all records of the set share.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
    /// Whether the record set is locked, or is an alias that Portolan cannot change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
}

fn extras(set: &RecordSet) -> Vec<String> {
    let attributes =
        set.details.iter().flat_map(|it| &it.attributes).map(|(content, it)| {
            match set.data.values.len() {
                1 => it.to_string(),
                _ => format!("{content}: {it}"),
            }
        });
    let others = set.comment.as_deref().into_iter().chain(set.extras.lines()).map(str::to_owned);
    set.restriction().iter().map(ToString::to_string).chain(attributes).chain(others).collect()
}

impl Adoption {
    /// Lists the record sets of a zone at a provider, from a cache that may be some minutes old.
    pub async fn existing(
        &self,
        zone: &str,
        filter: &ExistingFilter,
        right: ClientRight,
    ) -> Result<ExistingSets, AdoptionError> {
        let zone = zone_name(zone)?;
        let (wanted, search) =
            (page(filter.offset, filter.limit)?, text_filter(filter.find.as_deref())?);
        let line = filter.line.as_deref().map(LineCode::meant_by).transpose();
        let line = line.map_err(|why| SteeringError::invalid("line", why))?;
        let holders = self.holders(&zone, filter.provider.as_deref(), right).await?;
        let (copy, held) = &holders.all[0];
        let line_map = self.connections().connect(&held.name, &held.stored)?.line_map();
        let reading = self.reading(&zone, held, filter.refresh).await?;
        let observed = &reading.content.observed;
        let mut managed = reading.content.managed.lock().await;
        managed.update(self.store(), copy, &held.identity(), observed).await?;

        let shown_key = |set: &RecordSet| line_map.nested_key(&set.key, &observed.sets);
        let matches = |set: &&RecordSet| {
            let mut values = set.data.values.iter();
            filter.rtype.as_ref().is_none_or(|rtype| *rtype == set.key.rtype)
                && line
                    .as_ref()
                    .is_none_or(|line| *line == set.key.line || *line == shown_key(set).line)
                && (search.matches(set.key.name.as_str())
                    || values.any(|it| search.matches(&it.content)))
                && filter.state.is_none_or(|state| match state {
                    SetState::Managed => managed.keys.contains(&set.key),
                    SetState::Unmanaged => !managed.keys.contains(&set.key),
                    SetState::Paused => set.data.values.iter().any(|value| !value.enabled),
                })
        };
        let found: Vec<&RecordSet> = observed.sets.values().filter(matches).collect();
        let sets = found.iter().skip(wanted.start).take(wanted.len()).map(|&set| ExistingSet {
            key: shown_key(set),
            unicode_name: unicode_name(set.key.name.as_str()),
            data: set.data.clone(),
            managed: managed.keys.contains(&set.key),
            extras: extras(set),
            attributes: set.shared_attributes(),
            read_only: set.facts().restriction.is_some(),
        });
        let serving = holders.all.iter().filter(|_| holders.is_served);
        Ok(ExistingSets {
            zone,
            provider: held.name.clone(),
            served_by: serving.map(|(_, held)| held.name.clone()).collect(),
            read_ms: reading.at_ms,
            managed: managed.keys.len(),
            unmanaged: observed.sets.len() - managed.keys.len(),
            foreign: observed.foreign,
            total: found.len(),
            sets: sets.collect(),
        })
    }

    /// Proposes services for the names that have different addresses per line, based on the operator-defined records
    /// and the cached copy of the provider's zone.
    pub async fn proposals(
        &self,
        zone: &str,
        filter: &ProposalFilter,
        right: ClientRight,
    ) -> Result<Proposals, AdoptionError> {
        let zone = zone_name(zone)?;
        let (wanted, search) =
            (page(filter.offset, filter.limit)?, text_filter(filter.find.as_deref())?);
        let holders = self.holders(&zone, filter.provider.as_deref(), right).await?;
        let (_, held) = &holders.all[0];
        let line_map = self.connections().connect(&held.name, &held.stored)?.line_map();
        let reading = self.reading(&zone, held, false).await?;
        let proposer = proposer(&self.snapshot().await?);
        let store = self.store();
        let desired = store.at_names::<DesiredSets>(&zone, &Scope::Zone, Stale).await?;
        let fixed = desired.into_documents().flat_map(|it| it.records);
        let fixed = Vec::from_iter(fixed.map(|it| it.to_set()));
        Ok(propose(proposer, &zone, &fixed, &reading.content.observed, &line_map, &search, wanted))
    }

    /// Returns a snapshot of the sites, services and health check results. Its sites and services are at least as new
    /// as this member's last read of the store.
    pub(crate) async fn snapshot(&self) -> Result<SteeringSnapshot, SteeringError> {
        let store = self.store();
        let mut snapshot = SteeringSnapshot::clone(&store.snapshot());
        // The in-memory snapshot lags slightly behind the store, so update it with the sites and services that were
        // stored after its revision.
        let state = store.member.state(Stale).await?;
        for prefix in [keys::SITES, keys::SERVICES] {
            for (key, record) in state.range(Space::Steering, prefix, "") {
                if record.modified > snapshot.revision {
                    snapshot.apply(&key, Some(&record));
                }
            }
        }
        Ok(snapshot)
    }
}

pub(crate) fn proposer(snapshot: &SteeringSnapshot) -> Proposer {
    let services = snapshot.services.values().map(|it| &it.document);
    Proposer::new(snapshot.all_sites(), (*snapshot.addresses()).clone(), services)
}

/// Proposes services for the names that match `search`. A record set that an operator has defined overrides the
/// provider's copy, which may be older.
pub(crate) fn propose(
    mut proposer: Proposer,
    zone: &ZoneName,
    fixed: &[RecordSet],
    observed: &Observation,
    line_map: &LineMap,
    search: &TextFilter,
    wanted: Range<usize>,
) -> Proposals {
    let mut sets = BTreeMap::new();
    for set in observed.sets.values().chain(fixed) {
        if search.matches(set.key.name.as_str()) && !set.is_alias() {
            sets.insert(line_map.nested_key(&set.key, &observed.sets), &set.data);
        }
    }
    proposer.of_zone(zone, sets.iter().map(|(key, data)| (key, *data)), wanted)
}
