//! A zone's desired record sets, as operators configure and see them.
//!
//! This file handles the zone as a whole, and `single` handles one set at a time. All changes are written by `edit`.

mod edit;
mod refusals;
mod single;
#[cfg(test)]
mod tests;
mod unheld;

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::until_settled;
use portolan_dns::{AttributeSchemas, BindingName, Desired, RecordKey, RecordType, ZoneName};
use portolan_steering_store::records::check_zone;
pub use portolan_steering_store::records::{
    EditCounts, EditSpec, EditsSpec, KeySpec, RecordSetPage, RecordSetView, RecordSpec,
    RecordsSpec, SetAddress, SetFilter, SetPatch, SetSource, SetSpec, ValueSpec,
};
use portolan_steering_store::{
    DesiredSets, NameDocuments, Scope, SetEdit, SteeringError, SteeringStore, ZoneRecords, keys,
    revision_of, zone_name,
};
use portolan_types::{Message, Revision, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::edit::Attempt;
pub use self::edit::{EditOptions, Edited};
pub(super) use self::refusals::refused_by_all;
use super::attributes::schemas_of;
use super::input;
use crate::changes::Recorder;
use crate::connections::Connections;

/// A zone's desired record sets, as responses show them. The JSON can be sent back unchanged.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RecordsView {
    /// The zone.
    pub zone: ZoneName,
    /// The provider that serves the zone, if any.
    pub provider: Option<BindingName>,
    /// The desired record sets.
    pub records: Vec<RecordSpec>,
    /// Only after a dry run: the record types in the request that no provider of the zone supports.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unsupported_types: BTreeSet<RecordType>,
    /// Only after a dry run: the changed record sets that every provider of the zone would refuse. Sets whose type is
    /// in `unsupported_types` are not repeated here.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<RefusalView>,
    /// Only after a dry run: the record attributes that the zone's providers support.
    #[serde(default, skip_serializing_if = "AttributeSchemas::is_empty")]
    pub attributes: AttributeSchemas,
    /// The document's revision, for `ETag` and `If-Match`. Zero if no records were ever set.
    #[serde(skip)]
    pub revision: Revision,
}

/// A record set that is refused or warned about in a zone's planned changes ([`PlanView`]).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RefusalView {
    /// The record set.
    pub key: RecordKey,
    /// What is wrong and what to do.
    pub reason: Message,
}

/// The desired record sets that operators define themselves, zone by zone.
pub struct Records {
    pub(super) store: SteeringStore,
    pub(super) connections: Arc<Connections>,
}

impl Records {
    /// A zone's desired record sets.
    pub async fn get(&self, zone: &str) -> Result<RecordsView, SteeringError> {
        let zone = zone_name(zone)?;
        let (revision, binding) = self.head(&zone).await?;
        let desired = self.store.at_names::<DesiredSets>(&zone, &Scope::Zone, Stale);
        let desired = desired.await?.into_documents();
        let desired = desired.flat_map(|it| it.records).collect();
        Ok(view(zone, binding, desired, revision))
    }

    /// The revision of a zone's record sets, without reading them.
    pub async fn revision(&self, zone: &str) -> Result<Revision, SteeringError> {
        Ok(self.head(&zone_name(zone)?).await?.0)
    }

    /// The revision of a zone's record sets, and the provider that serves the zone. Fails if the zone has neither.
    async fn head(
        &self,
        zone: &ZoneName,
    ) -> Result<(Revision, Option<BindingName>), SteeringError> {
        let key = keys::zone(zone);
        let head = self.store.load::<ZoneRecords>(&key, Linearizable).await?;
        let serving = self.store.serving(zone, Linearizable).await?;
        if head.is_none() && serving.is_none() {
            return Err(SteeringError::not_served(zone));
        }
        Ok((revision_of(&head), serving.map(|(name, _)| name)))
    }

    /// Replaces a zone's desired record sets. An empty list needs `allow_empty`, because it deletes all owned
    /// record sets. `revision` is as in [`Bindings::put`](crate::Bindings::put).
    ///
    /// All changes at one name take effect atomically. If more than about 1 MiB changes, the names are written in
    /// several transactions, with the deleted names last. If this is interrupted, send the same request again.
    pub async fn put(
        &self,
        zone: &str,
        body: Value,
        revision: Option<Revision>,
        allow_empty: bool,
    ) -> Result<RecordsView, SteeringError> {
        let dry_run = false;
        let options = EditOptions { revision, dry_run };
        self.replace(zone, body, options, allow_empty).await
    }

    /// A dry run of [`Records::put`]: returns the same error or response, with the current revision, and stores
    /// nothing. Instead of refusing an attribute, it lists those that the providers have.
    pub async fn try_put(
        &self,
        zone: &str,
        body: Value,
        revision: Option<Revision>,
        allow_empty: bool,
    ) -> Result<RecordsView, SteeringError> {
        let dry_run = true;
        let options = EditOptions { revision, dry_run };
        self.replace(zone, body, options, allow_empty).await
    }

    async fn replace(
        &self,
        zone: &str,
        body: Value,
        options: EditOptions,
        allow_empty: bool,
    ) -> Result<RecordsView, SteeringError> {
        let zone = zone_name(zone)?;
        let spec: RecordsSpec = input::parse(body)?;
        input::check_name("zone", spec.zone.as_ref(), &zone)?;
        let records = check_zone(&zone, spec.records)?;
        if records.is_empty() && !allow_empty {
            return Err(SteeringError::invalid(
                "records",
                message!(
                    "dns-empty-delete-every-owned-record",
                    "is empty, which would delete every owned record set in the zone; repeat with \
                 `--allow-empty` (`?allow_empty=true`) if that is meant"
                ),
            ));
        }
        let lines = records.iter().map(|set| &set.key.line).collect();
        self.check_lines(&zone, "records", lines, &Scope::Zone).await?;
        // An import learns from a dry run which attributes of its file it has to leave out.
        if !options.dry_run
            && let Some((key, reason)) =
                self.with_unfit_attributes(&zone, &records).await?.pop_first()
        {
            return Err(SteeringError::invalid("records", message!("{key}: {reason}")));
        }
        let recorder = Recorder::replacement(&self.store);
        let edited = until_settled(|| async {
            let read = self.read(&zone, &Scope::Zone).await?;
            let attempt = Attempt {
                edits: &replacing(&read.desired, &records),
                options,
                beside: &Default::default(),
                place: &|index, _| format!("records[{index}]"),
                recorder: &recorder,
            };
            self.attempt(&read, attempt).await
        })
        .await?;
        let (mut unsupported_types, mut refused, mut attributes) = Default::default();
        if options.dry_run {
            let touched = edited.changes.iter().map(|it| &it.key.name).collect();
            (unsupported_types, refused) =
                refused_by_all(&self.connections, &zone, &records, &touched, true).await?;
            attributes = match schemas_of(&self.connections, &zone).await {
                // Fail while the DNS provider's plugin is still loading. Otherwise the provider would seem to support
                // no record attributes, and an import would drop those in its file.
                Err(error @ (SteeringError::Compiling { .. } | SteeringError::Awaited { .. })) => {
                    return Err(error);
                }
                schemas => schemas.unwrap_or_default(),
            };
        }
        Ok(RecordsView {
            unsupported_types,
            attributes,
            refused,
            ..view(zone, Some(edited.provider), records, edited.revision)
        })
    }
}

/// Builds the edits that replace a zone's record sets with `records`: one write for each set, in order, and then the
/// deletions. `records` must be sorted by key.
fn replacing(before: &NameDocuments<DesiredSets>, records: &[Desired]) -> Vec<SetEdit> {
    let edit = |set: &Desired, after| SetEdit { key: set.key.clone(), expected: None, after };
    let stored = before.iter().flat_map(|(_, document)| &document.records);
    let gone = stored.filter(|old| records.binary_search_by(|it| it.key.cmp(&old.key)).is_err());
    let written = records.iter().map(|set| edit(set, Some(set.clone())));
    written.chain(gone.map(|set| edit(set, None))).collect()
}

fn view(
    zone: ZoneName,
    provider: Option<BindingName>,
    records: Vec<Desired>,
    revision: Revision,
) -> RecordsView {
    let records = records.into_iter().map(RecordSpec::from).collect();
    RecordsView {
        zone,
        provider,
        records,
        unsupported_types: BTreeSet::new(),
        refused: Vec::new(),
        attributes: AttributeSchemas::new(),
        revision,
    }
}
