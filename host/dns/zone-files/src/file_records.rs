//! The record sets read from an imported file of any format, with the problems found in it.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{Attributes, DomainName, RecordKey, RecordType, at_name, cannot_coexist};
use portolan_types::{Message, message};

use crate::note::Place;
use crate::{DesiredSet, ImportNote};

/// The record sets of an imported file, with the notes and problems about its entries.
#[derive(Debug, Default)]
pub(crate) struct FileRecords {
    pub(crate) sets: BTreeMap<RecordKey, FileSet>,
    /// Whether the file is an export of Portolan, and so has all desired records of its zone.
    pub(crate) is_complete: bool,
    /// Whether the imported file covers all ISP lines. If so, a line that is missing from the file is known to have no
    /// records.
    pub(crate) has_all_lines: bool,
    /// The record types at the zone's apex that are not imported, because the provider manages them.
    pub(crate) providers_own: BTreeSet<String>,
    pub(crate) left_out: Vec<ImportNote>,
    /// Notes on entries whose meaning changes in the import, or may not be the intended one.
    pub(crate) notes: Vec<ImportNote>,
    pub(crate) problems: Vec<ImportNote>,
    /// The DNS names and record types of the file's entries that cannot be imported.
    pub(crate) doubts: BTreeSet<Doubt>,
}

/// A DNS record set that was read from an imported file.
#[derive(Debug)]
pub(crate) struct FileSet {
    pub(crate) set: DesiredSet,
    /// Where the set's first record is in the file.
    pub(crate) place: Place,
    /// Whether the set is a CNAME in the file, and is imported as an ALIAS.
    pub(crate) was_cname: bool,
}

/// Identifies a zone file entry that cannot be imported: its DNS name and record type. Each is `None` if unknown.
pub(crate) type Doubt = (Option<DomainName>, Option<RecordType>);

impl FileRecords {
    /// Records an entry that cannot be imported.
    pub(crate) fn problem(&mut self, note: ImportNote, about: Doubt) {
        self.problems.push(note);
        self.doubts.insert(about);
    }

    /// Removes a set from the import, and reports it as a problem with this reason.
    pub(crate) fn refuse(&mut self, key: &RecordKey, reason: Message) {
        if let Some(FileSet { place, .. }) = self.sets.remove(key) {
            let about = (Some(key.name.clone()), Some(key.rtype.clone()));
            self.problem(place.note(reason), about);
        }
    }

    /// Adds a record to its set. A set has one TTL (RFC 2181 §5.2), so it gets the lowest of its records, as resolvers
    /// would.
    pub(crate) fn join(&mut self, key: RecordKey, more: FileSet) {
        let Some(FileSet { set, .. }) = self.sets.get_mut(&key) else {
            self.sets.insert(key, more);
            return;
        };
        let (one, other) = (set.ttl, more.set.ttl);
        set.ttl = one.min(other);
        if one != other {
            self.left_out.push(more.place.note(message!(
                "import-one-ttls-now",
                "one of the TTLs {one} and {other} of {key}, which is {ttl} now",
                ttl = set.ttl
            )));
        }
        set.values.extend(more.set.values);
        set.adopt |= more.set.adopt;
        if set.attributes != more.set.attributes {
            set.attributes =
                Attributes::shared([&set.attributes, &more.set.attributes].into_iter());
            self.left_out.push(more.place.note(message!(
                "import-attributes-differ",
                "the attributes in which the records of {key} differ"
            )));
        }
    }

    /// Checks the imported record sets for conflicts with one another, after the file's last record was read.
    pub(crate) fn finish(mut self) -> Self {
        for FileSet { set, .. } in self.sets.values_mut() {
            set.values.sort();
            set.values.dedup();
        }
        let cnames = self.sets.iter().filter(|(key, _)| key.rtype.is("CNAME"));
        let wrong =
            cnames.filter_map(|(key, it)| Some((key.clone(), self.wrong_cname(key, &it.set)?)));
        for (key, reason) in Vec::from_iter(wrong) {
            self.refuse(&key, reason);
        }
        self.sort_notes();
        self
    }

    pub(crate) fn sort_notes(&mut self) {
        for notes in [&mut self.left_out, &mut self.notes, &mut self.problems] {
            notes.sort();
        }
    }

    /// Why a CNAME cannot be imported.
    fn wrong_cname(&self, key: &RecordKey, set: &DesiredSet) -> Option<Message> {
        let name = &key.name;
        if let Some((other, at)) =
            at_name(&self.sets, name).find(|(other, _)| cannot_coexist(key, other))
        {
            return Some(message!(
                "import-cname-allows-no-other-records",
                "{name} is a CNAME, which allows no other records beside it, and {place} has {rtype} there",
                place = at.place,
                rtype = other.rtype
            ));
        }
        let is_several = set.values.len() > 1 && set.values.iter().any(|it| it.weight.is_none());
        is_several
            .then(|| message!("import-several-cname-records", "{name} has several CNAME records"))
    }
}
