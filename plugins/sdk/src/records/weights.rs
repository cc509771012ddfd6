//! Handles record weights for DNS services that support them on address records and CNAMEs. No I/O.

use std::ops::RangeInclusive;

use super::{Record, by_key};
use crate::{
    dns::{Error, RecordSet},
    pages::sort,
    sets::show,
};

/// The default weight, for a value that needs a weight but was given none.
pub const PLAIN_WEIGHT: u32 = 1;

/// Whether records of this type can have weights.
pub fn takes_weight(rtype: &str) -> bool {
    matches!(rtype, "A" | "AAAA" | "CNAME")
}

/// Gives every value of a desired set a weight if any value has one, and checks that the weights are in `range`. The
/// error says why the service cannot store them.
pub fn weighted(mut set: RecordSet, range: RangeInclusive<u32>) -> Result<RecordSet, Error> {
    if set.values.iter().all(|value| value.weight.is_none()) {
        return Ok(set);
    }
    let mut fits = takes_weight(&set.key.rtype);
    for value in &mut set.values {
        fits &= range.contains(value.weight.get_or_insert(PLAIN_WEIGHT));
    }
    if fits {
        return Ok(set);
    }
    Err(Error::Unsupported(format!(
        "{}: this provider has weights from {} to {}, and only for A, AAAA and CNAME",
        show(&set),
        range.start(),
        range.end()
    )))
}

/// Returns the DNS records sorted by key, without weights that have no effect. For each record set with weights, the
/// callback `matter` says whether they have an effect.
pub fn hide_weights(
    records: &[Record],
    matter: &mut dyn FnMut(&[&Record]) -> Result<bool, Error>,
) -> Result<Vec<Record>, Error> {
    let mut sorted: Vec<&Record> = records.iter().collect();
    sort(&mut sorted, by_key);
    let mut shown = Vec::with_capacity(records.len());
    for set in sorted.chunk_by(|one, other| one.key == other.key) {
        let are_shown = set.iter().any(|it| it.value.weight.is_some()) && matter(set)?;
        for record in set {
            let mut record = Record::clone(record);
            record.value.weight.take_if(|_| !are_shown);
            shown.push(record);
        }
    }
    Ok(shown)
}
