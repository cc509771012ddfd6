//! The current contents of a zone: the server's record sets, and their conversion to the SDK's form.

use std::collections::BTreeMap;

use portolan_plugin::{
    dns::{RecordKey, RecordSet},
    names::without_dot,
};

use crate::{
    api::{Rr, RrSet},
    comments,
    lines::{LUA, Lines},
    plan::on_a_line,
    rrset,
};

/// The key of a record set: its name, type and line.
type Key = (String, String, String);

/// The record sets of a zone as PowerDNS returned them, and in the SDK's form indexed by key.
pub(crate) struct Zone<'a> {
    rrsets: &'a [RrSet],
    sets: BTreeMap<Key, RecordSet>,
}

impl<'a> Zone<'a> {
    pub(crate) fn new(rrsets: &'a [RrSet], lines: &Lines) -> Self {
        let mut zone = Self { rrsets, sets: BTreeMap::new() };
        zone.add(rrsets.iter().filter_map(rrset::read));
        let commented = Vec::from_iter(rrsets.iter().filter(|it| !it.comments.is_empty()));
        // Add the Lua records last, because they take precedence over plain records.
        for rrset in rrsets.iter().filter(|rrset| rrset.rtype == LUA) {
            let name = without_dot(&rrset.name);
            for record in rrset.records.iter().filter(|record| !record.disabled) {
                for set in lines.read(&name, &record.content).into_iter().flatten() {
                    let plain = commented.iter().find(|it| {
                        it.rtype == set.key.rtype && it.name.eq_ignore_ascii_case(&rrset.name)
                    });
                    zone.add([match plain.filter(|_| !on_a_line(&set)) {
                        Some(plain) => comments::read(set, &plain.comments),
                        None => set,
                    }]);
                }
            }
        }
        zone
    }

    fn add(&mut self, sets: impl IntoIterator<Item = RecordSet>) {
        for set in sets {
            self.sets.insert(key(&set.key), set);
        }
    }

    /// All sets that the daemon handles.
    pub(crate) fn into_sets(self) -> impl Iterator<Item = RecordSet> {
        self.sets.into_values()
    }

    pub(crate) fn set(&self, wanted: &RecordKey) -> Option<&RecordSet> {
        self.sets.get(&key(wanted))
    }

    /// The sets of one name and type, on all lines.
    pub(crate) fn on_all_lines(&self, name: &str, rtype: &str) -> impl Iterator<Item = &RecordSet> {
        let first = (name.to_owned(), rtype.to_owned(), String::new());
        let sets = self.sets.range(first..).map(|(_, set)| set);
        sets.take_while(move |set| set.key.name == name && set.key.rtype == rtype)
    }

    /// The record set with this name and type, in the server's form.
    pub(crate) fn rrset(&self, name: &str, rtype: &str) -> Option<&'a RrSet> {
        let is_it = |rrset: &&RrSet| {
            let named = rrset.name.strip_suffix('.').unwrap_or(&rrset.name);
            named.eq_ignore_ascii_case(name) && rrset.rtype == rtype
        };
        self.rrsets.iter().find(is_it)
    }

    /// The Lua records of a name that this plugin did not write, or that are disabled.
    pub(crate) fn foreign_code(&self, name: &str, lines: &Lines) -> impl Iterator<Item = &'a Rr> {
        let rrset = self.rrset(name, LUA);
        let records = rrset.into_iter().flat_map(|rrset| &rrset.records);
        records.filter(move |record| record.disabled || lines.read(name, &record.content).is_none())
    }
}

fn key(key: &RecordKey) -> Key {
    (key.name.clone(), key.rtype.clone(), key.line.clone())
}
