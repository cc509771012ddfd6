//! Computes the create, update and delete requests that turn existing DNS records into a desired record set, for
//! providers whose API handles one record at a time. Does no I/O.

use super::service::{Record, RecordRequest};
use crate::{Attributes, RecordSet, RecordValue};

/// The fewest requests that turn `records` into the desired set. Records are updated in place, so that they keep their
/// other data at the vendor. Records are disabled after the other writes and deleted last, so that the name is served
/// at every moment.
pub(super) fn steps(records: &[Record], desired: Option<&RecordSet>) -> Vec<RecordRequest> {
    let Some(desired) = desired else {
        return records.iter().cloned().map(RecordRequest::Delete).collect();
    };
    let written =
        |standing: Option<&Record>, value: &RecordValue| Record::written(desired, value, standing);
    let fits = |it: &Record| {
        it.ttl == desired.data.ttl
            && desired
                .attributes(&it.value.content)
                .are_met_by(it.attributes().unwrap_or(&Attributes::default()))
    };
    let (mut steps, mut missing) = (Vec::new(), Vec::new());
    let mut spare: Vec<&Record> = records.iter().collect();
    // Sort enabled records first, so that if two records have the same content, the enabled one is matched and kept.
    spare.sort_by_key(|record| !record.value.enabled);
    for value in &desired.data.values {
        let place = spare.iter().position(|it| it.value.content == value.content);
        match place.map(|place| spare.remove(place)) {
            Some(kept) if fits(kept) && kept.value == *value => {}
            Some(kept) => steps.push(RecordRequest::Update(written(Some(kept), value))),
            None => missing.push(value),
        }
    }
    let mut spare = spare.into_iter();
    steps.extend(missing.into_iter().map(|value| match spare.next() {
        Some(record) => RecordRequest::Update(written(Some(record), value)),
        None => RecordRequest::Add(written(None, value)),
    }));
    steps.sort_by_key(|step| matches!(step, RecordRequest::Update(it) | RecordRequest::Add(it) if !it.value.enabled));
    steps.extend(spare.cloned().map(RecordRequest::Delete));
    steps
}
