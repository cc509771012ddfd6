//! Merges an imported file into the desired records of a DNS zone. Does no I/O.

use std::collections::BTreeSet;

use portolan_dns::{LineCode, RecordKey};

use crate::file_records::FileRecords;
use crate::read::ReadOptions;
use crate::{DesiredSet, ZoneSets};

/// A zone's desired record sets after those of an imported file were merged in.
#[derive(Debug)]
pub(crate) struct Merged {
    pub(crate) sets: ZoneSets,
    /// The existing record sets that the import leaves unchanged, because a file entry that could not be imported may
    /// belong to one of these sets.
    pub(crate) kept: Vec<RecordKey>,
}

/// Merges a file's record sets into the existing ones. A set in the file replaces the existing set with the same key.
/// With `replace`, existing sets that the file lacks are deleted, but only within the file's scope. For an export of
/// Portolan, the scope is the whole zone. For a table that names ISP lines, it is all ISP lines. Otherwise it is the
/// ISP lines that occur in the file.
pub(crate) fn merge(
    existing: &ZoneSets,
    file: &FileRecords,
    options: ReadOptions<'_>,
    replace: bool,
) -> Merged {
    let lines: BTreeSet<&LineCode> = file.sets.keys().map(|key| &key.line).collect();
    let is_covered = |key: &RecordKey| {
        if file.is_complete && options.line.is_default() {
            return true;
        }
        let is_left_out =
            key.name.is_apex(options.zone) && file.providers_own.contains(key.rtype.as_str());
        (file.has_all_lines || lines.contains(&key.line)) && key.set_id.is_none() && !is_left_out
    };
    let sets = file.sets.iter().map(|(key, it)| (key.clone(), it.set.clone()));
    let (mut sets, mut kept): (ZoneSets, _) = (sets.collect(), Vec::new());
    for (key, old) in existing {
        let is_in_doubt = match sets.get_mut(key) {
            Some(new) => {
                new.adopt |= old.adopt;
                new.attributes = new.attributes.over(Some(&old.attributes));
                if !(may_lack_a_value(file, key) && loses_a_value(old, new)) {
                    continue;
                }
                true
            }
            None if !replace || !is_covered(key) => false,
            None if may_lack_the_set(file, key) => true,
            None => continue,
        };
        sets.insert(key.clone(), old.clone());
        kept.extend(is_in_doubt.then(|| key.clone()));
    }
    Merged { sets, kept }
}

fn loses_a_value(old: &DesiredSet, new: &DesiredSet) -> bool {
    let contents: BTreeSet<&String> = new.values.iter().map(|it| &it.content).collect();
    old.values.iter().any(|it| !contents.contains(&it.content))
}

/// Whether an entry that cannot be imported may be a value of this set: it has the set's name, and the set's type or an
/// unknown one.
fn may_lack_a_value(file: &FileRecords, key: &RecordKey) -> bool {
    let mut types = [None, Some(key.rtype.clone())].into_iter();
    types.any(|rtype| file.doubts.contains(&(Some(key.name.clone()), rtype)))
}

/// Whether the record set `key` may be among the file's entries that failed to import. A failed entry with a readable
/// name matches every set of that name. If only its type is readable, it matches every set of that type. If neither is
/// readable, it matches every set.
fn may_lack_the_set(file: &FileRecords, key: &RecordKey) -> bool {
    let next = file.doubts.range((Some(key.name.clone()), None)..).next();
    let mut types = [None, Some(key.rtype.clone())].into_iter();
    next.is_some_and(|(name, _)| name.as_ref() == Some(&key.name))
        || types.any(|rtype| file.doubts.contains(&(None, rtype)))
}
