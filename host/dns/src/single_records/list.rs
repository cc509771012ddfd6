//! Reads all pages of a list, and groups its records.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::service::{Description, Record, RecordService};
use crate::names::{DomainName, ZoneName};
use crate::provider::ProviderError;
use crate::record::{RecordData, RecordKey, RecordSet, RecordValue};
use crate::tally::Tally;

/// The limits of one list, as the plugins' contract states them.
const MAX_PAGES: usize = 10_000;
const MAX_BYTES: usize = 256 << 20;

/// The records of a zone, or of one name.
#[derive(Default)]
pub(super) struct Listed {
    /// With their contents in canonical form.
    pub(super) records: BTreeMap<RecordKey, Vec<Record>>,
    /// How many records have no valid key.
    pub(super) foreign: usize,
}

/// Reads the whole list, or fails: what is missing from it would be taken for deleted.
pub(super) async fn list(
    service: &impl RecordService,
    description: &Description,
    zone: &ZoneName,
    name: Option<&DomainName>,
) -> Result<Listed, ProviderError> {
    let broken = |reason: &str| {
        Err(ProviderError::Transient(format!(
            "the list of {zone} {reason}"
        )))
    };
    let mut listed = Listed::default();
    let mut tally = Tally::default();
    let (mut ids, mut cursors) = (HashSet::new(), HashSet::new());
    let (mut cursor, mut bytes) = (None, 0);
    for _ in 0..MAX_PAGES {
        let page = service.list(zone, name, cursor.as_deref()).await?;
        bytes += page.records.iter().map(size).sum::<usize>();
        bytes += page.next.as_ref().map_or(0, String::len);
        if bytes > MAX_BYTES {
            return broken(&format!("has more than {} MiB", MAX_BYTES >> 20));
        }
        if let Err(reason) = tally.add(
            page.records.len() + page.foreign,
            page.total,
            page.next.is_none(),
        ) {
            return broken(&reason);
        }
        listed.foreign += page.foreign;
        for mut record in page.records {
            if !ids.insert(record.id.clone()) {
                return broken(
                    "has an id twice: it changed while it was read, or ids are not unique",
                );
            }
            if name.is_some_and(|name| *name != record.key.name) {
                continue;
            }
            // What has no canonical form was written by somebody else, and stays as it is.
            if let Ok(content) = description.stored(&record.key.rtype, &record.content) {
                record.content = content;
            }
            listed
                .records
                .entry(record.key.clone())
                .or_default()
                .push(record);
        }
        match page.next {
            None => return Ok(listed),
            Some(next) if cursors.insert(next.clone()) => cursor = Some(next),
            Some(_) => return broken("returns to a page that was read before"),
        }
    }
    broken(&format!("has more than {MAX_PAGES} pages"))
}

fn size(record: &Record) -> usize {
    size_of::<Record>() + record.id.len() + record.key.name.as_str().len() + record.content.len()
}

/// The records of one key as a set; none without records. If their TTLs differ, the smallest one counts (RFC 2181,
/// 5.2).
pub(super) fn set_of(records: &[Record]) -> Option<RecordSet> {
    let shortest = records.iter().min_by_key(|record| record.ttl)?;
    let contents: BTreeSet<String> = records.iter().map(|it| it.content.clone()).collect();
    let data = RecordData {
        ttl: shortest.ttl,
        values: contents.into_iter().map(RecordValue::plain).collect(),
    };
    Some(RecordSet::wanted(shortest.key.clone(), data))
}
