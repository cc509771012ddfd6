//! Normalizes the weights of records at a DNS service.

use std::ops::RangeInclusive;

use crate::RecordValue;

/// The record weights that a DNS service supports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Weights {
    /// The weights that the DNS service accepts.
    pub range: RangeInclusive<u32>,
    /// The weight that the DNS service reports for a record that was written without one.
    pub implicit: Option<u32>,
}

/// Normalizes the weights of one record set, so that a desired set can be compared with the one at the DNS service. If
/// all weights equal the service's default weight, all are removed. Otherwise each missing weight becomes the default.
pub(super) fn respell<'a>(
    weights: Option<&Weights>,
    values: impl IntoIterator<Item = &'a mut RecordValue>,
) {
    let values = Vec::from_iter(values);
    let implicit = weights.and_then(|it| it.implicit);
    let is_implicit = |weight: Option<u32>| weight.or(implicit) == implicit;
    let is_unweighted = weights.is_none() || values.iter().all(|it| is_implicit(it.weight));
    for value in values {
        value.weight = value.weight.or(implicit).filter(|_| !is_unweighted);
    }
}
