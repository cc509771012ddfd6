//! Reads and changes single record sets, and lists a zone's sets.

use std::collections::BTreeMap;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::until_settled;
use portolan_dns::{Desired, RecordKey, RecordType, ServiceName, ZoneName};
use portolan_steering_store::records::{
    RecordSetPage, RecordSetView, SetAddress, SetFilter, SetOperation, check_tag, instead_of,
    read_page,
};
use portolan_steering_store::{Scope, SetEdit, SteeringError, ZoneCopy, zone_name};
use portolan_types::{Revision, message};
use serde_json::Value;
use tokio::time::timeout;

use super::edit::{Attempt, EditOptions};
use super::{Records, refusals};
use crate::catalogue::attributes::{check_attributes, schemas_of};
use crate::catalogue::conflicts::may_write;
use crate::catalogue::{ASKS_WITHIN, input};
use crate::changes::Recorder;

/// A record set before and after a change.
type Outcome = (Option<Desired>, Option<Desired>);

impl Records {
    /// One page of a zone's record sets, without the response fields `status` and `trouble`. It asks no provider.
    pub async fn list(
        &self,
        zone: &str,
        filter: &SetFilter,
    ) -> Result<RecordSetPage, SteeringError> {
        let zone = zone_name(zone)?;
        let (_, provider) = self.head(&zone).await?;
        let page = self.page(&zone, filter).await?;
        let attributes = match filter.name {
            Some(_) => timeout(ASKS_WITHIN, schemas_of(&self.connections, &zone))
                .await
                .ok()
                .and_then(Result::ok)
                .unwrap_or_default(),
            None => BTreeMap::new(),
        };
        Ok(RecordSetPage { provider, attributes, ..page })
    }

    /// Returns one record set, whether defined by an operator or maintained by a service, without its `trouble` field.
    pub async fn get_set(&self, address: &SetAddress) -> Result<RecordSetView, SteeringError> {
        let (zone, key) = address.parse()?;
        self.head(&zone).await?;
        let found = self.find(&zone, &key).await?;
        let found = found.ok_or_else(|| SetOperation::not_found(&zone, &key))?;
        self.with_note(&zone, &key, found).await
    }

    /// Creates or replaces one record set. With `tag`, the stored set must have that `ETag`. [`Revision::ZERO`] means
    /// that the set must not exist yet.
    pub async fn put_set(
        &self,
        address: &SetAddress,
        body: Value,
        tag: Option<Revision>,
    ) -> Result<RecordSetView, SteeringError> {
        let operation = SetOperation::Put(input::parse(body)?);
        self.change(address, operation, tag).await
    }

    /// Changes parts of one record set.
    pub async fn patch_set(
        &self,
        address: &SetAddress,
        body: Value,
        tag: Option<Revision>,
    ) -> Result<RecordSetView, SteeringError> {
        let operation = SetOperation::Patch(input::parse(body)?);
        self.change(address, operation, tag).await
    }

    /// Resumes or pauses one set, or only one of its values.
    pub async fn switch_set(
        &self,
        address: &SetAddress,
        enabled: bool,
        value: Option<String>,
        tag: Option<Revision>,
    ) -> Result<RecordSetView, SteeringError> {
        let operation = SetOperation::Switch { enabled, value };
        self.change(address, operation, tag).await
    }

    /// Deletes one record set.
    pub async fn delete_set(
        &self,
        address: &SetAddress,
        tag: Option<Revision>,
    ) -> Result<RecordSetView, SteeringError> {
        self.change(address, SetOperation::Delete, tag).await
    }

    async fn change(
        &self,
        address: &SetAddress,
        operation: SetOperation,
        tag: Option<Revision>,
    ) -> Result<RecordSetView, SteeringError> {
        let (zone, key) = address.parse()?;
        let recorder = Recorder::new(&self.store);
        let attempt =
            |dry_run| self.change_once(&zone, &key, (&operation, tag), dry_run, &recorder);
        // Do a dry run first, so that providers are asked only about a set that passes all other checks, and not again
        // on each retry.
        if matches!(operation, SetOperation::Put(_) | SetOperation::Patch(_))
            && let (before, Some(after)) = attempt(true).await?
        {
            let scope = Scope::Names([key.name.clone()].into());
            self.check_lines(&zone, "line", [&key.line].into(), &scope).await?;
            let stored = before.as_ref().map(|it| &it.attributes);
            check_attributes(&self.connections, &zone, after.clone(), stored).await?;
            let asking = refusals::check_set(self, &zone, &after, before.is_none());
            timeout(ASKS_WITHIN, asking).await.unwrap_or(Ok(()))?;
        }
        let view = match until_settled(|| attempt(false)).await? {
            (_, Some(after)) => after.into(),
            (Some(before), None) => RecordSetView::deleted(before),
            (None, None) => return Err(SetOperation::not_found(&zone, &key)),
        };
        self.with_note(&zone, &key, view).await
    }

    async fn change_once(
        &self,
        zone: &ZoneName,
        key: &RecordKey,
        (operation, tag): (&SetOperation, Option<Revision>),
        dry_run: bool,
        recorder: &Recorder,
    ) -> Result<Outcome, SteeringError> {
        let read = self.read(zone, &Scope::Names([key.name.clone()].into())).await?;
        let sets = read.desired.at(&key.name).map_or(&[][..], |it| &it.records[..]);
        let before = sets.iter().find(|set| set.key == *key);
        if before.is_none()
            && let Some(service) = self.find(zone, key).await?.and_then(|set| set.service)
        {
            return Err(SteeringError::Conflict(message!(
                "dns-service-steers-change-delete-service",
                "the service {service} steers {key}; change or delete the service, or drain a site"
            )));
        }
        // A missing set gives 404 regardless of the request's preconditions (RFC 9110, 13.2.1).
        let after = operation.apply(zone, key, before);
        if before.is_some() || !matches!(after, Err(SteeringError::NotFound(_))) {
            check_tag(key, tag, before)?;
        }
        let after = after?;
        let edit = SetEdit { key: key.clone(), expected: None, after: after.clone() };
        let attempt = Attempt {
            edits: &[edit],
            options: EditOptions { revision: None, dry_run },
            beside: &BTreeMap::new(),
            place: &|_, field| field.to_owned(),
            recorder,
        };
        self.attempt(&read, attempt).await?;
        Ok((before.cloned(), after.map(|it| it.replacing(before))))
    }

    /// Reads one page of a zone's record sets from this member's local store.
    async fn page(
        &self,
        zone: &ZoneName,
        filter: &SetFilter,
    ) -> Result<RecordSetPage, SteeringError> {
        let copies = self.store.copies_of(zone, Stale).await?;
        let copy = copies.into_iter().next().map_or_else(|| ZoneCopy::first(zone), |it| it.copy);
        let state = self.store.member.state(Stale).await?;
        let snapshot = self.store.snapshot();
        let writes = |name: &ServiceName, rtype: &RecordType| {
            let service = snapshot.services.get(name.as_str());
            service.is_some_and(|it| may_write(&it.document, rtype))
        };
        read_page(&state, &copy, filter, &writes)
    }

    async fn find(
        &self,
        zone: &ZoneName,
        key: &RecordKey,
    ) -> Result<Option<RecordSetView>, SteeringError> {
        let filter = SetFilter {
            rtype: Some(key.rtype.clone()),
            line: Some(key.line.clone()),
            ..at_name_of(key)
        };
        let page = self.page(zone, &filter).await?;
        Ok(page.sets.into_iter().find(|set| set.is(key)))
    }

    /// If the set is paused or deleted, adds a note on what clients get instead.
    async fn with_note(
        &self,
        zone: &ZoneName,
        key: &RecordKey,
        mut set: RecordSetView,
    ) -> Result<RecordSetView, SteeringError> {
        if set.paused || set.values.is_empty() {
            let beside = self.page(zone, &at_name_of(key)).await?.sets;
            let bindings = self.connections.bindings_of(zone, Stale).await.unwrap_or_default();
            let views = bindings.iter().flat_map(|(_, it)| it.document.views());
            set.note = Some(instead_of(key, &beside, &views.collect::<Vec<_>>()));
        }
        Ok(set)
    }
}

fn at_name_of(key: &RecordKey) -> SetFilter {
    SetFilter {
        name: Some(key.name.to_string()),
        limit: Some(SetFilter::MAX_LIMIT),
        ..SetFilter::default()
    }
}
