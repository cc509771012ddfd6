//! Joins the records of a table into record sets.
//!
//! DNS vendors let a paused (disabled) record stand beside any other record, but in Portolan the rules of a record set
//! also apply to its paused values. So where a paused record conflicts with an enabled one, the enabled one wins.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{RecordKey, at_name, cannot_coexist};
use portolan_types::message;

use super::row::RowRecord;
use crate::DesiredSet;
use crate::file_records::{FileRecords, FileSet};
use crate::note::RepeatedNotes;

pub(super) fn join_records(records: Vec<RowRecord>, file: &mut FileRecords) {
    let mut sets = BTreeMap::<RecordKey, Vec<RowRecord>>::new();
    for record in records {
        sets.entry(record.key.clone()).or_default().push(record);
    }
    let displaced = sets.keys().filter(|key| is_displaced(key, &sets));
    let displaced = BTreeSet::from_iter(displaced.cloned());
    let mut notes = RepeatedNotes::default();
    for (key, mut records) in sets {
        if displaced.contains(&key) {
            let reason = message!(
                "import-paused-cname-allows-no-other",
                "{key} is paused, and a CNAME allows no other records beside it"
            );
            file.left_out.extend(records.iter().map(|it| it.place.note(&reason)));
            continue;
        }
        // Sort the enabled records first, so that the enabled one of two equal values is kept.
        records.sort_by_key(|it| !it.value.enabled);
        leave_out_repeated(&mut records, file);
        if !records.iter().any(|it| it.is_exact) {
            settle_weights(&key, &mut records, file, &mut notes);
        }
        // Paused (disabled) records get the TTL of the enabled records in their set, because their own TTL reaches no
        // client.
        let served = records.first().filter(|it| it.value.enabled).map(|it| it.ttl);
        for record in records {
            let ttl = served.filter(|_| !record.value.enabled).unwrap_or(record.ttl);
            if ttl != record.ttl {
                notes.add(
                    &record.place,
                    &message!(
                        "import-paused-gets-ttl-values-served",
                        "is paused, and gets the TTL of the values that are served"
                    ),
                );
            }
            let (values, adopt) = (vec![record.value], record.adopt);
            let more = FileSet {
                set: DesiredSet { ttl, values, adopt, attributes: record.attributes },
                place: record.place,
                was_cname: record.was_cname,
            };
            file.join(record.key, more);
        }
    }
    file.notes.extend(notes.into_notes());
}

/// Whether a record set whose values are all paused must be left out of the import because it conflicts with another
/// set. If both are paused, the CNAME is left out.
fn is_displaced(key: &RecordKey, sets: &BTreeMap<RecordKey, Vec<RowRecord>>) -> bool {
    let is_served = |records: &[RowRecord]| records.iter().any(|it| it.value.enabled);
    let mut rivals = at_name(sets, &key.name).filter(|(other, _)| cannot_coexist(key, other));
    !is_served(&sets[key]) && rivals.any(|(_, other)| key.rtype.is("CNAME") || is_served(other))
}

fn leave_out_repeated(records: &mut Vec<RowRecord>, file: &mut FileRecords) {
    let mut seen = BTreeMap::new();
    records.retain(|it| {
        let Some((place, weight)) = seen.get(&it.value.content) else {
            seen.insert(it.value.content.clone(), (it.place.clone(), it.value.weight));
            return true;
        };
        if it.value.enabled && it.value.weight != *weight {
            let reason = message!(
                "import-same-value-another-weight",
                "has the same value as {place}, with another weight"
            );
            let about = (Some(it.key.name.clone()), Some(it.key.rtype.clone()));
            file.problem(it.place.note(reason), about);
        } else {
            file.left_out.push(
                it.place
                    .note(message!("import-has-same-value-as", "has the same value as {place}")),
            );
        }
        false
    });
}

/// Normalizes the weights of a set from a vendor's table. Vendors show the weight 1 where none is set, so weights that
/// are all 1 are dropped. Several CNAMEs, which vendors serve in turn, get the weight 1 each.
fn settle_weights(
    key: &RecordKey,
    records: &mut Vec<RowRecord>,
    file: &mut FileRecords,
    notes: &mut RepeatedNotes,
) {
    let is_cname = key.rtype.is("CNAME");
    let says_nothing = records.iter().all(|it| matches!(it.value.weight, None | Some(1)));
    let lacks_weights = records.iter().any(|it| it.value.weight.is_none());
    if is_cname && (says_nothing || lacks_weights) {
        let served = records.iter().filter(|it| it.value.enabled).count();
        let paused = records.drain(served.max(1).min(records.len())..);
        let reason = message!(
            "import-paused-name-another-cname",
            "{key} is paused, and the name has another CNAME"
        );
        file.left_out.extend(paused.map(|it| it.place.note(&reason)));
    }
    let takes_turns = is_cname && records.len() > 1;
    for RowRecord { value, place, .. } in records.iter_mut().filter(|_| says_nothing) {
        match (takes_turns, value.weight) {
            (true, None) => notes.add(
                place,
                &message!(
                    "import-one-several-cnames-get-weight",
                    "is one of several CNAMEs, which get the weight 1 each"
                ),
            ),
            (false, Some(_)) => notes.add(
                place,
                &message!(
                    "import-weight-like-rest-set-same",
                    "has the weight 1 like the rest of its set, which is the same as none"
                ),
            ),
            _ => {}
        }
        value.weight = takes_turns.then_some(1);
    }
}
