//! What every provider does with record sets: normalize the desired ones, compare sets, and check
//! whether the zone has changed since it was read.

use std::{borrow::Cow, fmt, ops::RangeInclusive};

use portolan_rdata::{GENERIC, is_generic};

use crate::{
    content::canonical,
    dns::{Caps, Change, Error, Features, Outcome, RecordSet, RecordValue},
    names,
};

/// The line that every provider has.
pub const DEFAULT_LINE: &str = "default";
/// The highest TTL of DNS, in seconds (RFC 2181, 8).
pub const MAX_TTL: u32 = i32::MAX as u32;

/// Returns a desired set with canonical contents and without duplicates, or why a provider with these `caps` cannot
/// store it. The TTL is unchanged, because each provider has its own limits.
pub fn normalize(zone: &str, wanted: RecordSet, caps: &Caps) -> Result<RecordSet, Error> {
    normalize_with(zone, wanted, caps, canonical)
}

/// A function that converts the data of a DNS record to its canonical text. It is
/// [`content::canonical`](crate::content::canonical) or its counterpart in [`content::all`](crate::content::all).
pub type Canonical = fn(&str, &str) -> Result<String, String>;

/// Like [`normalize`], with the given function for canonical contents, which can cover more record types.
pub fn normalize_with(
    zone: &str,
    wanted: RecordSet,
    caps: &Caps,
    canonical: Canonical,
) -> Result<RecordSet, Error> {
    check_key(zone, &wanted, caps)?;
    let shown = fmt::from_fn(|text| text.write_str(&show(&wanted)));
    let invalid = |reason: String| Error::Invalid(format!("{shown}: {reason}"));
    let unsupported =
        |what: &str| Error::Unsupported(format!("{shown}: this provider has no {what}"));

    if wanted.comment.is_some() && !has(caps, Features::COMMENT) {
        return Err(unsupported("comments"));
    }
    let mut values: Vec<RecordValue> = Vec::with_capacity(wanted.values.len());
    for value in &wanted.values {
        if value.weight.is_some() && !has(caps, Features::WEIGHTS) {
            return Err(unsupported("weights"));
        }
        if !value.enabled && !has(caps, Features::DISABLE) {
            return Err(unsupported("way to keep a value without serving it"));
        }
        let content = canonical(&wanted.key.rtype, &value.content).map_err(invalid)?;
        match values.iter().find(|known| known.content == content) {
            None => values.push(RecordValue { content, ..*value }),
            Some(known) if known.weight == value.weight && known.enabled == value.enabled => {}
            Some(_) => {
                return Err(invalid(format!(
                    "`{content}` is there twice, with different settings"
                )));
            }
        }
    }
    let most = if wanted.key.rtype == "CNAME" { 1 } else { caps.max_values };
    if values.is_empty() {
        return Err(invalid("it has no values".to_owned()));
    }
    if u32::try_from(values.len()).is_ok_and(|count| count <= most) {
        Ok(RecordSet { values, ..wanted })
    } else {
        Err(invalid(format!("it has {} values and may have {most}", values.len())))
    }
}

/// Rewrites each value of a record set as the DNS service will return it, and removes duplicates. `set` must be in
/// canonical form. `read_back` converts one value, given its record type and content. Its error says why the service
/// cannot store that value.
pub fn respell(set: RecordSet, read_back: Canonical) -> Result<RecordSet, Error> {
    let mut values: Vec<RecordValue> = Vec::with_capacity(set.values.len());
    for value in &set.values {
        let content = read_back(&set.key.rtype, &value.content)
            .map_err(|reason| Error::Unsupported(format!("{}: {reason}", show(&set))))?;
        let value = RecordValue { content, ..*value };
        if !values.contains(&value) {
            values.push(value);
        }
    }
    Ok(RecordSet { values, ..set })
}

fn check_key(zone: &str, set: &RecordSet, caps: &Caps) -> Result<(), Error> {
    let key = &set.key;
    let shown = fmt::from_fn(|text| text.write_str(&show(set)));
    if !names::is_within(&key.name, zone) {
        return Err(Error::Invalid(format!("{shown}: the name is not in the zone {zone}")));
    }
    if !holds(&caps.record_types, &key.rtype) {
        let known = caps.record_types.join(", ");
        return Err(Error::Unsupported(format!("{shown}: the type is not one of {known}")));
    }
    if key.line != DEFAULT_LINE && !has(caps, Features::LINES) {
        return Err(Error::Unsupported(format!(
            "{shown}: this provider answers alike on all lines; use `{DEFAULT_LINE}`"
        )));
    }
    if !key.set_id.is_empty() {
        return Err(Error::Unsupported(format!(
            "{shown}: this provider has one set of a name, type and line; leave the set id `{}` out",
            key.set_id
        )));
    }
    Ok(())
}

/// Whether a DNS provider that supports `record_types` can read and write the type `rtype`. The entry `TYPE` in that
/// list covers all types that have only a number, such as `TYPE65400`.
pub fn holds<T: AsRef<str>>(record_types: &[T], rtype: &str) -> bool {
    let wanted = if is_generic(rtype) { GENERIC } else { rtype };
    record_types.iter().any(|known| known.as_ref() == wanted)
}

/// Whether the existing record set matches a requested change's old state, its new state, or neither.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The record set at the provider already has the data that the change would write (`after`).
    AsWanted,
    /// The record set at the provider still has the old data that the change expects (`before`). So the change can be
    /// written.
    AsBefore,
    /// The existing record set matches neither the change's `before` nor its `after` state: another writer has changed
    /// it.
    Moved,
}

impl Standing {
    /// The outcome of a DNS record change if nothing must be written, or `None` if the write is needed. Nothing is
    /// written if the record set is already as desired, or has changed since it was read.
    pub fn settled(self) -> Option<Outcome> {
        match self {
            Self::AsWanted => Some(Outcome::Already),
            Self::AsBefore => None,
            Self::Moved => Some(Outcome::Stale),
        }
    }
}

/// Compares the zone's current state with the states before and after a change. `current` is the record set that now
/// exists under the change's key.
pub fn standing(change: &Change, current: Option<&RecordSet>) -> Standing {
    let alike = |one: Option<&RecordSet>, other: Option<&RecordSet>| match (one, other) {
        (None, None) => true,
        (Some(one), Some(other)) => same(one, other),
        _ => false,
    };
    let before = change.before.as_ref();
    let handle = |set: Option<&RecordSet>| set.map(|set| set.handle.clone()).unwrap_or_default();
    let handle_fits = handle(before).is_empty() || handle(before) == handle(current);

    let both = current.zip(change.after.as_ref());
    if alike(change.after.as_ref(), current)
        && both.is_none_or(|(it, after)| it.has_attributes_of(after))
    {
        Standing::AsWanted
    } else if alike(before, current) && handle_fits {
        Standing::AsBefore
    } else {
        Standing::Moved
    }
}

/// Whether two sets of one key have the same content. Handles and extras do not count.
pub fn same(one: &RecordSet, other: &RecordSet) -> bool {
    one.ttl == other.ttl
        && one.comment == other.comment
        && one.values.len() == other.values.len()
        && one.values.iter().all(|value| other.values.contains(value))
}

/// The ranks that order DNS record changes. The lowest rank is applied first, and writes come before deletions. The
/// exception is a CNAME that replaces other records, or the reverse. There, the old record set is deleted right before
/// the new one is written.
pub const RANKS: RangeInclusive<u8> = 0..=3;

/// Ranks `change` for the order in which `changes` are applied, lowest first. Where a CNAME replaces other records or
/// the reverse, the deletion gets 1 and the write 2. Any other write gets 0, and any other deletion 3.
pub fn rank(change: &Change, changes: &[Change]) -> u8 {
    let is_cname = |change: &Change| change.key.rtype == "CNAME";
    let gives_way = changes.iter().any(|other| {
        other.key.name == change.key.name
            && other.key.line == change.key.line
            && is_cname(other) != is_cname(change)
            && other.after.is_none() != change.after.is_none()
    });
    match (change.after.is_some(), gives_way) {
        (true, false) => 0,
        (false, true) => 1,
        (true, true) => 2,
        (false, false) => 3,
    }
}

/// The names of the changes, sorted and without duplicates.
pub fn names_of<'a>(changes: impl IntoIterator<Item = &'a Change>) -> Vec<&'a str> {
    let mut names: Vec<&str> = Vec::new();
    for change in changes {
        let name = change.key.name.as_str();
        // Insert in order instead of using a sort or a set, either of which would add ten KB to the component.
        if let Err(place) = names.binary_search(&name) {
            names.insert(place, name);
        }
    }
    names
}

/// A callback that reads the items at one name, or in the whole zone for `None`.
pub type Read<'a, T> = dyn Fn(Option<&str>) -> Result<Vec<T>, Error> + 'a;

/// Reads the existing items at the names of the changes. Up to `singly` names are read one by one; for more, the whole
/// zone is read. `name` returns the name of an item.
pub fn concerned<'a, T>(
    changes: impl IntoIterator<Item = &'a Change>,
    singly: usize,
    read: &Read<T>,
    name: impl Fn(&T) -> Cow<'_, str>,
) -> Result<Vec<T>, Error> {
    let names = names_of(changes);
    if names.len() > singly {
        let mut all = read(None)?;
        all.retain(|item| names.binary_search(&&*name(item)).is_ok());
        return Ok(all);
    }
    let mut found = Vec::new();
    for name in names {
        found.extend(read(Some(name))?);
    }
    Ok(found)
}

/// Groups the items that belong `together`, in the order in which the groups first appear.
pub fn grouped<T>(
    items: impl IntoIterator<Item = T>,
    together: impl Fn(&T, &T) -> bool,
) -> Vec<Vec<T>> {
    let mut groups: Vec<Vec<T>> = Vec::new();
    for item in items {
        match groups.iter_mut().find(|group| together(&group[0], &item)) {
            Some(group) => group.push(item),
            None => groups.push(vec![item]),
        }
    }
    groups
}

/// Formats a record set's key for messages: `www.example.com A`, with the ISP line unless it is the default.
pub fn show(set: &RecordSet) -> String {
    let key = &set.key;
    match key.line.as_str() {
        DEFAULT_LINE => format!("{} {}", key.name, key.rtype),
        line => format!("{} {} on line {line}", key.name, key.rtype),
    }
}

fn has(caps: &Caps, feature: Features) -> bool {
    (caps.features & feature) == feature
}

#[cfg(test)]
mod tests;
