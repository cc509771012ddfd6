//! Plans the PowerDNS writes for the desired changes, and groups the writes that belong together. This module does no
//! I/O.

use portolan_plugin::{
    dns::{Change, Error, RecordSet},
    names::{with_dot, without_dot},
    sets::{DEFAULT_LINE, grouped},
};

use crate::{
    api::{ChangeType, Rr, Write},
    lines::{LUA, Lines, SPLIT_TYPES, answered_type, shared_ttl},
    rrset,
    zone::Zone,
};

/// A group of writes to PowerDNS that must be sent together, with the indices of the requested record set changes that
/// they carry out.
#[derive(Debug)]
pub(crate) struct Portion {
    pub(crate) changes: Vec<usize>,
    pub(crate) writes: Vec<Write>,
}

impl Portion {
    /// Whether this group of writes stores any records, rather than only deleting them.
    pub(crate) fn replaces(&self) -> bool {
        let mut writes = self.writes.iter();
        writes.any(|write| write.changetype == ChangeType::Replace)
    }

    /// The domain name and record types of this group of writes, for messages.
    pub(crate) fn show(&self) -> String {
        let name = self.writes.first().map_or("", |write| &write.name);
        let types: Vec<&str> = self.writes.iter().map(|write| &*write.rtype).collect();
        format!("{} {}", without_dot(name), types.join(", "))
    }

    fn name(&self) -> &str {
        self.writes.first().map_or("", |write| &write.name)
    }
}

/// Plans the writes for these changes. Also returns the changes that cannot be made, by index, with their errors.
pub(crate) fn portions(
    due: &[(usize, Change)],
    zone: &Zone,
    lines: &Lines,
) -> (Vec<Portion>, Vec<(usize, Error)>) {
    let names = grouped(due, |(_, one), (_, other)| one.key.name == other.key.name);
    let mut portions = Vec::new();
    let mut failures = Vec::new();
    for changes in names {
        let name = changes[0].1.key.name.as_str();
        if !is_split(name, &changes, zone) {
            portions.extend(changes.into_iter().map(|(number, change)| Portion {
                changes: vec![*number],
                writes: vec![plain(change, zone)],
            }));
            continue;
        }
        let mut foreign = zone.foreign_code(name, lines);
        let clash = foreign.find(|record| SPLIT_TYPES.contains(&answered_type(&record.content)));
        match clash {
            Some(record) => {
                let error = Error::Conflict(format!(
                    "{name} has a Lua record of somebody else, which answers {}: delete it first",
                    answered_type(&record.content)
                ));
                failures.extend(changes.iter().map(|(number, _)| (*number, error.clone())));
            }
            None => portions.push(split(name, &changes, zone, lines)),
        }
    }
    (portions, failures)
}

/// Whether clients on different ISP lines get different addresses for this name, either before or after the changes.
fn is_split(name: &str, changes: &[&(usize, Change)], zone: &Zone) -> bool {
    let mut types = SPLIT_TYPES.iter();
    let is_now = types.any(|rtype| zone.on_all_lines(name, rtype).any(on_a_line));
    is_now || changes.iter().any(|(_, change)| change.key.line != DEFAULT_LINE)
}

pub(crate) fn on_a_line(set: &RecordSet) -> bool {
    set.key.line != DEFAULT_LINE
}

/// The write for a change to an ordinary record set, one that needs no Lua record.
fn plain(change: &Change, zone: &Zone) -> Write {
    match &change.after {
        Some(after) => rrset::replace(after, zone.rrset(&change.key.name, &change.key.rtype)),
        None => rrset::delete(&change.key),
    }
}

/// Plans the writes for all changes of a domain name whose addresses differ by ISP line, either before or after the
/// changes.
fn split(name: &str, changes: &[&(usize, Change)], zone: &Zone, lines: &Lines) -> Portion {
    let never_split =
        changes.iter().filter(|(_, change)| !SPLIT_TYPES.contains(&change.key.rtype.as_str()));
    let mut writes: Vec<Write> = never_split.map(|(_, change)| plain(change, zone)).collect();
    let mut computed = Vec::new();
    let others: Vec<Rr> = zone.foreign_code(name, lines).cloned().collect();
    let mut code = others.clone();
    for rtype in SPLIT_TYPES {
        let mut sets: Vec<RecordSet> = zone.on_all_lines(name, rtype).cloned().collect();
        let changes = changes.iter().filter(|(_, it)| it.key.rtype == rtype);
        let is_changed = changes.clone().next().is_some();
        for (_, change) in changes {
            sets.retain(|set| set.key.line != change.key.line);
            sets.extend(change.after.clone());
        }
        let stands = zone.rrset(name, rtype);
        match sets.as_slice() {
            [] => writes.extend(stands.filter(|_| is_changed).map(|_| rrset::clear(name, rtype))),
            [alone] if !on_a_line(alone) => {
                if is_changed || stands.is_none_or(|it| it.records.is_empty()) {
                    writes.push(rrset::replace(alone, stands));
                }
            }
            sets => {
                let default = sets.iter().find(|it| !on_a_line(it));
                let comments = default.and_then(|it| rrset::only_comments(it, stands));
                writes.extend(comments.or_else(|| stands.map(|_| rrset::clear(name, rtype))));
                let content = lines.render(sets);
                code.push(Rr { content, disabled: false });
                computed.extend_from_slice(sets);
            }
        }
    }
    let stands = zone.rrset(name, LUA);
    if !code.is_empty() {
        // All Lua records of a name share one TTL. If the name also has Lua records that this plugin did not write, use
        // the shorter TTL, so that theirs is never raised.
        let theirs = (!others.is_empty()).then_some(stands).flatten();
        let ours = (!computed.is_empty()).then(|| shared_ttl(&computed));
        let ttls = theirs.map(|rrset| rrset.ttl).into_iter().chain(ours);
        writes.push(Write {
            name: with_dot(name),
            rtype: LUA.to_owned(),
            changetype: ChangeType::Replace,
            ttl: ttls.min(),
            records: code,
            comments: None,
        });
    } else if stands.is_some() {
        writes.push(rrset::clear(name, LUA));
    }
    Portion { changes: changes.iter().map(|(number, _)| *number).collect(), writes }
}

/// Groups the planned writes by domain name, in the order in which the names first appear.
pub(crate) fn by_name(portions: &[Portion]) -> Vec<Vec<&Portion>> {
    grouped(portions, |one, other| one.name() == other.name())
}

/// The writes of one `PATCH`, ordered as the server needs them. It checks each write against the state
/// after the previous ones, so a CNAME is deleted before an address is added.
pub(crate) fn in_order<'a>(portions: &[&'a Portion]) -> Vec<&'a Write> {
    let of_kind = |deletes: bool| {
        let writes = portions.iter().copied().flat_map(|portion| &portion.writes);
        writes.filter(move |write| (write.changetype == ChangeType::Delete) == deletes)
    };
    of_kind(true).chain(of_kind(false)).collect()
}

/// Whether two groups of writes conflict because they have the same name and only one of them is a CNAME.
pub(crate) fn exclude_each_other(one: &Portion, other: &Portion) -> bool {
    let has_cname = |portion: &Portion| portion.writes.iter().any(|it| it.rtype == "CNAME");
    one.name() == other.name() && has_cname(one) != has_cname(other)
}
