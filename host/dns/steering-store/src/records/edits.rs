//! Applies a list of record set edits to a zone's per-name documents.

use portolan_consensus::documents::encode;
use portolan_dns::{Desired, RecordKey, Refusal, cannot_coexist};
use portolan_types::{Revision, message};

use crate::{DesiredSets, NameDocuments, NameWrite, SetChange, SetEdit, SteeringError, set_tag};

/// The size limit of the document of desired record sets at one name. The name's ownership document is somewhat larger,
/// and the store accepts values up to 1.5 MiB.
pub const MAX_NAME_BYTES: usize = 384 << 10;

/// Builds the field path for an error message from the index of an edit and the name of the invalid field.
pub type EditPlace<'a> = &'a (dyn Fn(usize, &str) -> String + Sync);

/// The effect of a request's edits on one name.
pub struct NameChange {
    /// The write of the name's new document.
    pub write: NameWrite<DesiredSets>,
    /// The record sets that change, by key, each with the index of its edit in the request.
    pub changes: Vec<(usize, SetChange)>,
}

/// Computes the changes for each affected name, sorted by name, with the names that lose all their sets last. `before`
/// must hold the current documents of all edited names.
pub fn apply_edits(
    before: &NameDocuments<DesiredSets>,
    edits: &[SetEdit],
    place: EditPlace<'_>,
) -> Result<Vec<NameChange>, SteeringError> {
    let mut sorted: Vec<(usize, &SetEdit)> = edits.iter().enumerate().collect();
    sorted.sort_by_key(|&(_, edit)| &edit.key);
    for pair in sorted.windows(2) {
        if let [(first, one), (second, other)] = pair
            && one.key == other.key
        {
            let (key, first) = (&one.key, place(*first, "name"));
            let why = message!(
                "dns-about-like-set-one-edit",
                "is about {key}, like {first}; a set has one edit"
            );
            return Err(SteeringError::invalid(place(*second, "name"), why));
        }
    }
    let mut names = Vec::new();
    for edits in sorted.chunk_by(|(_, one), (_, other)| one.key.name == other.key.name) {
        let name = &edits[0].1.key.name;
        let old = before.at(name).map_or(&[][..], |it| &it.records[..]);
        let changes = changes_of(old, edits)?;
        if changes.is_empty() {
            continue;
        }
        let change_of = |key: &RecordKey| changes.binary_search_by(|(_, it)| it.key.cmp(key));
        let staying = old.iter().filter(|set| change_of(&set.key).is_err());
        let coming = changes.iter().filter_map(|(_, it)| it.after.as_ref());
        let mut records: Vec<Desired> = staying.chain(coming).cloned().collect();
        records.sort_by(|one, other| one.key.cmp(&other.key));
        if let Some((field, Refusal { key, reason })) = fault(&records) {
            // The record set that fails validation may be an unchanged one that clashes with a new set. In that case,
            // report the error at the first edit that writes a set.
            let written = changes.iter().position(|(_, it)| it.after.is_some());
            let (index, _) = &changes[change_of(&key).ok().or(written).unwrap_or_default()];
            return Err(SteeringError::invalid(place(*index, field), reason));
        }
        let write = NameWrite {
            name: name.clone(),
            read: before.revision(name),
            after: (!records.is_empty()).then_some(DesiredSets { records }),
        };
        names.push(NameChange { write, changes });
    }
    names.sort_by_key(|name| name.write.after.is_none());
    Ok(names)
}

/// Returns the changes that the edits of one name make, without the edits that change nothing. `old` and `edits` must
/// be sorted by key.
fn changes_of(
    old: &[Desired],
    edits: &[(usize, &SetEdit)],
) -> Result<Vec<(usize, SetChange)>, SteeringError> {
    let mut changes = Vec::new();
    for (index, edit) in edits {
        let found = old.binary_search_by(|set| set.key.cmp(&edit.key));
        let before = found.ok().map(|at| &old[at]);
        check_tag(&edit.key, edit.expected, before)?;
        let after = edit.after.clone().map(|it| it.replacing(before));
        if before != after.as_ref() {
            let change = SetChange { key: edit.key.clone(), before: before.cloned(), after };
            changes.push((*index, change));
        }
    }
    Ok(changes)
}

/// Checks that a set has the `ETag` that a request expects, if it expects one.
pub fn check_tag(
    key: &RecordKey,
    expected: Option<Revision>,
    current: Option<&Desired>,
) -> Result<(), SteeringError> {
    let Some(expected) = expected.filter(|tag| *tag != set_tag(current)) else {
        return Ok(());
    };
    Err(SteeringError::Precondition(match current {
        None => message!(
            "dns-not-exist",
            "{key} does not exist: somebody may have deleted it meanwhile"
        ),
        Some(_) if expected == Revision::ZERO => {
            message!("dns-exists-already", "{key} exists already")
        }
        Some(_) => message!(
            "dns-another-etag-somebody-changed-meanwhile",
            "{key} has another ETag: somebody changed it meanwhile; read it again"
        ),
    }))
}

/// Checks that these record sets can coexist at one domain name.
pub fn check_name_sets(sets: &[Desired]) -> Result<(), Refusal> {
    fault(sets).map_or(Ok(()), |(_, refusal)| Err(refusal))
}

/// Why these record sets cannot coexist at one domain name, and the request field that is at fault.
fn fault(sets: &[Desired]) -> Option<(&'static str, Refusal)> {
    let keys = || sets.iter().map(|set| &set.key);
    let refusal = |key: &RecordKey, reason| Refusal { key: key.clone(), reason };
    let document = DesiredSets { records: sets.to_vec() };
    let bytes = encode(&document).len();
    if bytes > MAX_NAME_BYTES {
        let key = keys().next()?;
        let name = &key.name;
        let reason = message!(
            "dns-record-sets-take-bytes-more",
            "the record sets of {name} take {bytes} bytes, more than the {MAX_NAME_BYTES} of one name"
        );
        return Some(("values", refusal(key, reason)));
    }
    keys().filter(|key| key.rtype.is("CNAME")).find_map(|cname| {
        let other = keys().find(|other| cannot_coexist(cname, other))?;
        let reason = message!(
            "dns-cname-allows-no-other-records",
            "a CNAME allows no other records at its name, so {cname} and {other} exclude each other"
        );
        Some(("type", refusal(cname, reason)))
    })
}
