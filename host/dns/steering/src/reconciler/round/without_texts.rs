//! Retries changes that a vendor has rejected, without their comments and tags. Pure.
//!
//! Only the vendor knows what an account may store: Cloudflare's free plan has no tags, and a key may lack the right to
//! change remarks. A rejected comment or tag must not block a failover. So comments and tags are retried later on their
//! own, and their rejection is reported as a problem of the zone.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{Action, Attributes, Omission, Outcome, ProviderError, RecordKey};

/// Removes from `results` the rejected DNS changes that may succeed without their comments or tags, and returns them
/// ready to resend. Such a change may replace another record set. If that set's deletion was rejected too, it is also
/// retried.
pub(super) fn take(
    results: &mut Vec<(Action, Result<Outcome, ProviderError>)>,
    omission: Omission,
    requested: &BTreeMap<RecordKey, Attributes>,
) -> Vec<Action> {
    use ProviderError::{Auth, Denied, Invalid, Quota, Unsupported};
    let plain = |action: &Action| {
        let after = action.after.as_ref().filter(|_| !action.changes_only_texts())?;
        Some(Action {
            after: Some(omission.of_set(after, requested.get(&action.key))?),
            ..action.clone()
        })
    };
    let suspects = results.iter().filter(|(action, result)| {
        matches!(result, Err(Auth(_) | Denied(_) | Invalid(_) | Quota(_) | Unsupported(_)))
            && plain(action).is_some()
    });
    let names = BTreeSet::from_iter(suspects.map(|(action, _)| action.key.name.clone()));
    let rejected = results.extract_if(.., |(action, result)| {
        names.contains(&action.key.name) && result.as_ref().is_err_and(ProviderError::is_rejection)
    });
    rejected.map(|(action, _)| plain(&action).unwrap_or(action)).collect()
}
