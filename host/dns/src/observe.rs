//! Reading a whole zone, page by page, through the port.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashSet};

use crate::names::{DomainName, ZoneName};
use crate::provider::{DnsProvider, ProviderError};
use crate::record::{RecordKey, RecordSet};

/// The record sets that exist in a zone: always all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Observation {
    /// The record sets by key.
    pub sets: BTreeMap<RecordKey, RecordSet>,
    /// How many more there are whose keys this daemon would never write.
    pub foreign: usize,
    /// Those of them that the provider lists in the zone although their names are outside of it.
    pub strays: Vec<RecordKey>,
}

/// Reads all of a zone, or of one name in it. An incomplete read is an error, never a smaller zone.
///
/// # Errors
/// The provider's, and [`ProviderError::Transient`] for pages that cannot be a zone.
pub async fn observe(
    provider: &dyn DnsProvider,
    zone: &ZoneName,
    name: Option<&DomainName>,
    max_pages: usize,
) -> Result<Observation, ProviderError> {
    let broken = |what: String| Err(ProviderError::Transient(format!("{zone}: {what}")));
    let mut observation = Observation::default();
    let mut cursors = HashSet::new();
    let mut cursor: Option<String> = None;
    for _ in 0..max_pages {
        let page = provider.read(zone, name, cursor.as_deref()).await?;
        observation.foreign += page.foreign;
        for set in page.sets {
            if !set.key.name.is_within(zone) {
                observation.foreign += 1;
                observation.strays.push(set.key);
                continue;
            }
            if let Some(name) = name.filter(|name| **name != set.key.name) {
                return broken(format!(
                    "the provider was asked for {name} and read {}",
                    set.key.name
                ));
            }
            match observation.sets.entry(set.key.clone()) {
                Entry::Vacant(free) => free.insert(set),
                Entry::Occupied(taken) => {
                    return broken(format!("the provider read {} twice", taken.key()));
                }
            };
        }
        match page.next {
            // One or two may be somebody's mistake. If there are more of them than sets, this is another
            // zone.
            None if observation.strays.len() > observation.sets.len() => {
                let stray = &observation.strays[0].name;
                return broken(format!("the provider read {stray} as a part of it"));
            }
            None => return Ok(observation),
            Some(next) if !cursors.insert(next.clone()) => {
                return broken(format!(
                    "the provider's pages go in a circle (cursor {next:?})"
                ));
            }
            next => cursor = next,
        }
    }
    broken(format!(
        "not read to its end within {max_pages} pages (`max_pages`)"
    ))
}
