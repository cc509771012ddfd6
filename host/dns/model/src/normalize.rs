//! Asks a provider in which form it will store desired record sets.

use portolan_types::message;

use crate::decide::admissible;
use crate::lookup::SortedLookup;
use crate::{
    Caps, Desired, DnsProvider, Normalized, Observation, ProviderError, RecordSet, ZoneName,
};

/// Asks a provider in which form it will store the desired sets that it can hold. A set that already exists exactly as
/// desired is skipped, because its stored form is known.
///
/// # Errors
/// Any error of the provider, and [`ProviderError::Transient`] if it does not return one result for each set.
pub async fn normalize(
    provider: &dyn DnsProvider,
    zone: &ZoneName,
    caps: &Caps,
    desired: &[Desired],
    observed: &Observation,
) -> Result<Normalized, ProviderError> {
    let mut existing = SortedLookup::new(&observed.sets);
    let sets: Vec<RecordSet> = desired
        .iter()
        .filter(move |desired| {
            let existing = existing.get(&desired.key);
            let is_met = existing.is_some_and(|existing| desired.is_met_by(existing));
            !is_met && admissible(desired, caps).is_ok()
        })
        .map(Desired::to_set)
        .collect();
    let (sets, unusual): (Vec<_>, Vec<_>) =
        sets.into_iter().partition(|set| provider.holds(&set.key.name));
    let unusual = unusual.into_iter().map(|set| {
        let reason = message!(
            "record-only-provider-local-holds-name",
            "only the provider `local` holds a name with such characters"
        );
        (set.key, Err(ProviderError::Unsupported(reason.to_owned())))
    });
    if sets.is_empty() {
        return Ok(unusual.collect());
    }
    let answers = provider.normalize(zone, &sets).await?;
    if answers.len() != sets.len() {
        let (given, asked) = (answers.len(), sets.len());
        return Err(ProviderError::Transient(message!(
            "record-provider-answered-sets-normalize",
            "{zone}: the provider answered {given} of {asked} sets to normalize"
        )));
    }
    let answers = sets.into_iter().zip(answers).map(|(set, answer)| {
        let answer = answer.and_then(|normal| match normal.key == set.key {
            true => Ok(normal),
            false => Err(ProviderError::Transient(message!(
                "record-provider-asked-about-answered-about",
                "the provider was asked about {key} and answered about {normal_key}",
                key = set.key,
                normal_key = normal.key
            ))),
        });
        (set.key, answer)
    });
    Ok(answers.chain(unusual).collect())
}
