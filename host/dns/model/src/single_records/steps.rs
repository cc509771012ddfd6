//! The requests that turn the records of one key into a desired set (pure).

use super::service::{Record, RecordRequest};
use crate::record::{RecordData, RecordKey, RecordValue};

/// The fewest steps. Records are updated in place, paused after all others are written, and deleted last: so the name
/// is served at every moment, and records keep what else the service stores with them.
pub(super) fn steps(
    key: &RecordKey,
    records: &[Record],
    desired: Option<&RecordData>,
) -> Vec<RecordRequest> {
    let Some(desired) = desired else {
        return records.iter().cloned().map(RecordRequest::Delete).collect();
    };
    let written = |id: &str, value: &RecordValue| Record {
        id: id.to_owned(),
        key: key.clone(),
        ttl: desired.ttl,
        value: value.clone(),
    };
    let (mut steps, mut missing) = (Vec::new(), Vec::new());
    let mut spare: Vec<&Record> = records.iter().collect();
    // Of two records with the same content, the one that is served stays.
    spare.sort_by_key(|record| !record.value.enabled);
    for value in &desired.values {
        let place = spare.iter().position(|it| it.value.content == value.content);
        match place.map(|place| spare.remove(place)) {
            Some(kept) if kept.ttl == desired.ttl && kept.value == *value => {}
            Some(kept) => steps.push(RecordRequest::Update(written(&kept.id, value))),
            None => missing.push(value),
        }
    }
    let mut spare = spare.into_iter();
    steps.extend(missing.into_iter().map(|value| match spare.next() {
        Some(record) => RecordRequest::Update(written(&record.id, value)),
        None => RecordRequest::Add(written("", value)),
    }));
    steps.sort_by_key(|step| matches!(step, RecordRequest::Update(it) | RecordRequest::Add(it) if !it.value.enabled));
    steps.extend(spare.cloned().map(RecordRequest::Delete));
    steps
}
