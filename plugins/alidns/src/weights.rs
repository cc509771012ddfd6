//! Converts weights for Alibaba Cloud DNS, where they range from 1 to 100 and must be enabled for each record set.
//! Pure: no I/O.
//!
//! The service gives every address a weight. Weights are reported only where they affect answers: when several served
//! values do not all have the default weight, or when a weight of 0 keeps a record from being served.

use portolan_plugin::{
    dns::{Error, RecordSet, RecordValue},
    records::{PLAIN_WEIGHT, weighted},
    sets::show,
};

const HEAVIEST: u64 = 100;

/// Whether the weights of these values affect the DNS answers.
pub(crate) fn matter<'a>(values: impl Iterator<Item = &'a RecordValue> + Clone) -> bool {
    let mut weights = values.filter_map(|value| value.weight);
    let are_several = weights.clone().count() > 1;
    weights.any(|weight| weight == 0 || are_several && weight != PLAIN_WEIGHT)
}

/// Scales a desired set's weights to the service's range, keeping their proportions. A value with the weight 0 is
/// paused, unless all weights are 0.
pub(crate) fn normal(set: RecordSet) -> Result<RecordSet, Error> {
    let mut set = weighted(set, 0..=u32::MAX)?;
    let served = set.values.iter().filter(|value| value.enabled);
    let heaviest = u64::from(served.filter_map(|value| value.weight).max().unwrap_or(0));
    for value in &mut set.values {
        value.enabled &= heaviest == 0 || value.weight != Some(0);
        let scaled = |weight| (u64::from(weight) * HEAVIEST / heaviest.max(HEAVIEST)).max(1) as u32;
        value.weight = value.weight.filter(|_| value.enabled).map(scaled);
    }
    if !matter(set.values.iter()) {
        set.values.iter_mut().for_each(|value| value.weight = None);
    } else if set.key.name.starts_with('*') {
        let shown = show(&set);
        return Err(Error::Unsupported(format!(
            "{shown}: the service has no weights at a wildcard; leave them out"
        )));
    }
    Ok(set)
}
