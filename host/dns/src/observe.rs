//! Reading a whole zone, page by page, through the port.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashSet};

use crate::names::{DomainName, ZoneName};
use crate::provider::{DnsProvider, ProviderError, Zone};
use crate::record::{RecordKey, RecordSet};
use crate::tally::Tally;

/// The memory that one zone may take: enough for some two million record sets.
const MAX_BYTES: usize = 1 << 30;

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
    let (mut tally, mut bytes) = (Tally::default(), 0);
    let mut cursors = HashSet::new();
    let mut cursor: Option<String> = None;
    for _ in 0..max_pages {
        let page = provider.read(zone, name, cursor.as_deref()).await?;
        if let Err(reason) = tally.add(
            page.sets.len() + page.foreign,
            page.total,
            page.next.is_none(),
        ) {
            return broken(format!("the list {reason}"));
        }
        bytes +=
            page.sets.iter().map(size).sum::<usize>() + page.next.as_ref().map_or(0, String::len);
        if bytes > MAX_BYTES {
            return broken(format!("the list has more than {} MiB", MAX_BYTES >> 20));
        }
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

/// About how much memory a set takes in an observation, which has its key twice.
fn size(set: &RecordSet) -> usize {
    let values = set
        .data
        .values
        .iter()
        .map(|it| size_of_val(it) + it.content.len());
    let texts = [&set.handle, &set.extras]
        .into_iter()
        .chain(&set.comment)
        .map(String::len);
    2 * (size_of_val(set) + set.key.name.as_str().len()) + values.chain(texts).sum::<usize>()
}

/// Reads all pages of an account's zones.
///
/// # Errors
/// The provider's, and [`ProviderError::Transient`] for a list without an end.
pub async fn all_zones(
    provider: &dyn DnsProvider,
    max_pages: usize,
) -> Result<Vec<Zone>, ProviderError> {
    const MOST: usize = 1_000_000;
    let (mut zones, mut cursor) = (Vec::new(), None);
    for _ in 0..max_pages {
        let page = provider.zones(cursor.as_deref()).await?;
        zones.extend(page.zones);
        match page.next {
            None => return Ok(zones),
            Some(_) if zones.len() > MOST => break,
            next => cursor = next,
        }
    }
    Err(ProviderError::Transient(format!(
        "the list of zones has more than {MOST} zones or {max_pages} pages (`max_pages`)"
    )))
}
