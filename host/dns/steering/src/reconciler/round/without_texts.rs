//! A second attempt at changes that a vendor has rejected, without their comments and tags. Pure.
//!
//! Only the vendor knows what an account may store: Cloudflare's free plan has no tags, for example. That must not keep a name
//! at a dead server. A later round tries the texts alone, and its rejection is the zone's trouble. Switches are never left
//! out, because a record without its proxy would publish the origin's address.

use std::collections::BTreeSet;

use portolan_dns::{Action, Observation, Outcome, ProviderError, at_name};

/// Removes the rejected changes from `results` that deserve the attempt, and returns them as they are to be sent. A delete that
/// was rejected along with its replacement is among them.
pub(super) fn take(
    results: &mut Vec<(Action, Result<Outcome, ProviderError>)>,
    observed: &Observation,
) -> Vec<Action> {
    use ProviderError::{Denied, Invalid, Quota, Unsupported};
    let suspects = results.iter().filter(|(action, result)| {
        matches!(result, Err(Denied(_) | Invalid(_) | Quota(_) | Unsupported(_)))
            && plain(action, observed).is_some()
    });
    let names = BTreeSet::from_iter(suspects.map(|(action, _)| action.key.name.clone()));
    let rejected = results.extract_if(.., |(action, result)| {
        names.contains(&action.key.name) && result.as_ref().is_err_and(ProviderError::is_rejection)
    });
    rejected.map(|(action, _)| plain(&action, observed).unwrap_or(action)).collect()
}

/// A change of data without its texts, if it has any. An update leaves the provider's texts as they are. A new set still gets
/// those that the provider has accepted at its name, unless there are no others to blame.
fn plain(action: &Action, observed: &Observation) -> Option<Action> {
    let after = action
        .after
        .as_ref()
        .filter(|after| action.before.as_ref().is_none_or(|before| before.data != after.data))?;
    let standing = at_name(&observed.sets, &action.key.name).filter(|_| action.before.is_none());
    let details = standing.filter_map(|(_, set)| set.details.as_ref());
    let accepted = Vec::from_iter(details.flat_map(|it| it.attributes.values()));
    [&accepted[..], &[]].into_iter().find_map(|kept| {
        let mut set = after.clone();
        for attributes in set.details.as_mut()?.attributes.values_mut() {
            attributes.0.retain(|name, value| {
                value.is_switch() || kept.iter().any(|it| it.0.get(name) == Some(value))
            });
        }
        (set != *after).then(|| Action { after: Some(set), ..action.clone() })
    })
}
