//! Reads and changes desired records for external-dns.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use http::StatusCode;
use portolan_dns::{Ttl, ZoneName};

use super::changes::{Changes, NameChange};
use super::endpoint::Endpoint;
use crate::gateways::daemon::Daemon;
use crate::gateways::editor::Editor;
use crate::gateways::error::GatewayError;
use crate::gateways::log::log;
use crate::gateways::records::{Records, zone_of};

/// How many zones are read at the same time.
const READS: usize = 8;
/// The most failed changes that one error message lists.
const NAMED: usize = 20;

pub(super) struct Provider<D> {
    pub(super) editor: Editor<D>,
    pub(super) zones: Vec<ZoneName>,
    /// The TTL of new record sets whose endpoints have none.
    pub(super) ttl: Ttl,
    /// The time limit of a request.
    pub(super) timeout: Duration,
}

impl<D: Daemon> Provider<D> {
    /// The desired records of all zones. Fails if any zone cannot be read: external-dns must not plan with a partial
    /// list.
    pub(super) async fn endpoints(&self) -> Result<Vec<Endpoint>, GatewayError> {
        let read = |zone| async move { (zone, self.editor.daemon.records(zone).await) };
        let reads = Vec::from_iter(self.zones.iter().map(read));
        let mut reads = stream::iter(reads).buffered(READS);
        let mut endpoints = Vec::new();
        while let Some((zone, answer)) = reads.next().await {
            let (records, _) = answer?;
            for (key, set) in &records.sets {
                // If a name lies in several nested zones, list its records only from the innermost zone, because
                // changes to that name are written there.
                let is_innermost = zone_of(&key.name, &self.zones).is_ok_and(|it| it == zone);
                if is_innermost && key.set_id.is_none() {
                    endpoints.push(Endpoint::new(key, set));
                }
            }
        }
        Ok(endpoints)
    }

    /// Applies every valid change, so that one bad Kubernetes resource does not block the others. The error lists the
    /// changes that failed.
    pub(super) async fn apply(&self, changes: Changes) -> Result<(), GatewayError> {
        let mut failures = Vec::new();
        let mut valid = Vec::new();
        for (name, endpoints) in changes.by_name() {
            match NameChange::new(&name, &endpoints, &self.zones) {
                Ok(change) => valid.push(change),
                Err(reason) => failures.push(format!("{name}: {reason}")),
            }
        }
        valid.sort_by(|one, other| one.zone.cmp(&other.zone));
        for changes in valid.chunk_by(|one, other| one.zone == other.zone) {
            failures.extend(self.apply_in(&changes[0].zone, changes).await);
        }
        if failures.is_empty() {
            return Ok(());
        }
        if failures.len() > NAMED {
            let more = failures.split_off(NAMED).len();
            failures.push(format!("and {more} more"));
        }
        Err(GatewayError::NotWritten(failures.join(" | ")))
    }

    /// Writes a zone's changes in one request. If the daemon finds a record invalid, bisects the batch to isolate the
    /// names at fault. Returns the failures.
    async fn apply_in(&self, zone: &ZoneName, changes: &[NameChange]) -> Vec<String> {
        let mut failures = Vec::new();
        let mut batches = vec![changes];
        while let Some(batch) = batches.pop() {
            let apply = |records: &mut Records| -> Vec<Result<(), String>> {
                batch.iter().map(|it| it.apply(records, self.ttl)).collect()
            };
            let outcomes = match self.editor.edit(zone, apply).await {
                Ok(outcomes) => outcomes,
                Err(error) if !error.is_refusal(StatusCode::UNPROCESSABLE_ENTITY) => {
                    failures.push(format!("zone {zone}: {error}"));
                    break;
                }
                Err(error) if batch.len() == 1 => vec![Err(error.to_string())],
                Err(_) => {
                    let (first, second) = batch.split_at(batch.len() / 2);
                    batches.extend([second, first]);
                    continue;
                }
            };
            for (NameChange { name, .. }, outcome) in batch.iter().zip(outcomes) {
                match outcome {
                    Ok(()) => log(&format!("desired records changed at {name}")),
                    Err(reason) => failures.push(format!("{name}: {reason}")),
                }
            }
        }
        failures
    }
}
