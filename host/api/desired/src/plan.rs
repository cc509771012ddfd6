//! Computes how the desired state in a request differs from the stored state. Pure.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use portolan_access::{Scope, Target, Verb};
use portolan_api_types::desired::{StateChange, StateDiff, StateProblem, UnlistedEntries};
use portolan_dns::{Desired, DomainName, RecordKey, ZoneName};
use portolan_steering_store::set_tag;
use portolan_types::{Message, Revision, message};
use secrecy::{ExposeSecret as _, SecretString};
use serde::Serialize;
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;
use url::Url;

use crate::attributes::OwnAttributes;
use crate::gateways::GatewaySets;
use crate::records::{RECORD_SET, WantedRecords, record_fields};
use crate::section::{Entries, EntryChange, Rights, Section, SectionEntry};
use crate::sections::{SECTIONS, TLS_KEY, domain_of};
use crate::wanted::{Wanted, WantedEntry};

/// The stored state of the sections and zones that a request covers.
#[derive(Default)]
pub(crate) struct Stored {
    pub(crate) sections: BTreeMap<&'static str, Entries>,
    pub(crate) records: BTreeMap<ZoneName, (Vec<Desired>, OwnAttributes)>,
}

/// An access check: returns the reason if the client lacks the right, and `None` if it is allowed.
pub(crate) type Denial<'a> = &'a dyn Fn(Scope, Verb, Target<'_>) -> Option<Message>;

/// The changes that bring the store to the desired state.
#[derive(Default)]
pub(crate) struct Plan {
    /// The desired-state entries that change, in the order of their sections (their kinds, such as sites).
    pub(crate) entries: Vec<EntryChange>,
    pub(crate) zones: Vec<ZoneChanges>,
    /// The names of the record sets and services that the request leaves out, and that `prune` would delete.
    pub(crate) unpruned: HashSet<DomainName>,
    /// The zones whose provider entry in the request is invalid. That entry already gets an error, so these zones get
    /// no second one for lacking a provider.
    pub(crate) zones_in_doubt: BTreeSet<ZoneName>,
    pub(crate) diff: StateDiff,
}

/// The record sets of a zone that change, by key.
pub(crate) struct ZoneChanges {
    pub(crate) zone: ZoneName,
    /// The path of the zone's list of records in the request.
    pub(crate) path: Vec<String>,
    pub(crate) sets: Vec<SetDiff>,
}

pub(crate) struct SetDiff {
    pub(crate) key: RecordKey,
    pub(crate) before: Option<Desired>,
    /// The ETag of the set as it is stored.
    pub(crate) tag: Revision,
    /// The desired record set and its index in the request's list. `None` deletes the set.
    pub(crate) after: Option<(usize, Desired)>,
}

/// Compares the desired state with the stored one. With `prune`, entries and record sets that are missing from a
/// section or list of the request are deleted.
pub(crate) fn plan(
    mut wanted: Wanted,
    mut stored: Stored,
    prune: bool,
    denial: Denial<'_>,
) -> Plan {
    let mut planner = Planner {
        prune,
        denial,
        named_zones: wanted.named_zones(),
        leaving: HashSet::new(),
        outcome: Sha256::new(),
        revisions: Sha256::new(),
        plan: Plan::default(),
    };
    planner.plan.diff.problems = wanted.problems;
    planner.plan.zones_in_doubt = wanted.zones_in_doubt;
    // Compare the sections in reverse dependency order. An entry can be pruned only if all entries that refer to it are
    // deleted too, so those must be compared first.
    for section in SECTIONS.iter().copied().rev() {
        let key = section.info().key;
        if let Some(entries) = wanted.sections.remove(key) {
            let stored = stored.sections.remove(key).unwrap_or_default();
            let changes = planner.compare_section(section, entries, stored);
            planner.plan.entries.splice(..0, changes);
        }
    }
    for (zone, records) in wanted.records {
        // Skip a zone whose stored records were not loaded because the client may not read them. An access error for
        // that zone has already been reported.
        if let Some(stored) = stored.records.remove(&zone) {
            planner.compare_records(zone, records, stored);
        }
    }
    planner.finish()
}

struct Planner<'a> {
    prune: bool,
    denial: Denial<'a>,
    named_zones: BTreeSet<String>,
    /// The entries that the apply will delete, as descriptions such as `the provider ali`. The list of an entry's
    /// dependents ([`SectionEntry::users`]) uses the same descriptions.
    leaving: HashSet<String>,
    outcome: Sha256,
    /// A hash of the revisions of entries that have secrets, because a changed secret does not show in an entry's
    /// fields.
    revisions: Sha256,
    plan: Plan,
}

impl Planner<'_> {
    fn compare_section(
        &mut self,
        section: &'static dyn Section,
        wanted: BTreeMap<String, WantedEntry>,
        mut stored: Entries,
    ) -> Vec<EntryChange> {
        let (info, denial) = (section.info(), self.denial);
        let section_path = vec![info.key.to_owned()];
        if let Some(why) = denial(info.scope, Verb::Read, info.any_target()) {
            let problem = StateProblem::denied(&section_path, "", why);
            self.plan.diff.problems.push(problem);
            return Vec::new();
        }
        let unreadable =
            |name: &str, it: &SectionEntry| denial(info.scope, Verb::Read, info.target(name, it));
        let (mut changes, mut outcome) = (Vec::new(), BTreeMap::new());
        let mut unlisted = UnlistedEntries::new(info.noun, None, 0);
        for (name, WantedEntry { path, entry }) in wanted {
            let before = stored.remove(&name);
            unlisted.total += usize::from(before.is_some());
            let named = SectionEntry::default();
            let named = (info.rights == Rights::ByName).then_some(&named);
            let own = named.or(entry.as_ref()).and_then(|it| unreadable(&name, it));
            // An entry with this name may already exist in a zone that the client may not read. Do not use the usual
            // "access denied" message then, because it would name that zone.
            let other = before.as_ref().and_then(|it| unreadable(&name, it));
            let other = other.map(|_| {
                message!(
                    "apply-another-zone-name",
                    "a {noun} of another zone has this name; choose another",
                    noun = info.noun
                )
            });
            if let Some(why) = own.or(other) {
                self.plan.diff.problems.push(StateProblem::denied(&path, "", why));
                continue;
            }
            let Some(mut after) = entry else { continue };
            if let Some(before) = &before {
                section.inherit(&mut after.fields, &before.fields);
                // Some kinds of entry always exist, even if nobody has created them. For those, keep each stored
                // setting that the desired-state file leaves out.
                for (field, value) in before.fields.iter().filter(|_| info.is_implied) {
                    if after.written.get(field).is_none_or(serde_json::Value::is_null) {
                        after.fields.insert(field.clone(), value.clone());
                    }
                }
            }
            if !info.secrets.is_empty() {
                digest(&mut self.revisions, &before.as_ref().map(|it| it.revision));
            }
            outcome.insert(name.clone(), after.fields.clone());
            changes.extend(self.compare_entry(section, name, path, before, after));
        }
        let mut elsewhere = 0;
        for (name, before) in stored {
            if unreadable(&name, &before).is_some() {
                continue;
            }
            if !self.is_prunable(section, &before) {
                elsewhere += usize::from(self.prune && info.rights == Rights::ByZone);
                continue;
            }
            unlisted.total += 1;
            unlisted.add(&name);
            if !self.prune {
                self.plan.unpruned.extend(domain_of(&before).map(|it| it.1));
                outcome.insert(name, before.fields);
                continue;
            }
            self.leaving.insert(format!("the {} {name}", info.noun));
            changes.push(EntryChange {
                section,
                name,
                path: section_path.clone(),
                before: Some(before),
                after: None,
                secrets: Vec::new(),
            });
        }
        if elsewhere > 0 {
            let note = format!(
                "{} in zones that the files do not name are not pruned: {elsewhere}",
                info.key
            );
            self.plan.diff.notes.push(note);
        }
        digest(&mut self.outcome, &(info.key, outcome));
        self.list_unlisted(unlisted);
        changes.iter().for_each(|it| self.find_obstacles(it));
        changes
    }

    /// Whether `prune` may delete a stored entry that the desired-state files leave out. An entry stays if it is in
    /// use, or only holds the settings of something else, such as a cluster. A service also stays if the files do not
    /// name its zone. That zone may belong to another team.
    fn is_prunable(&self, section: &dyn Section, entry: &SectionEntry) -> bool {
        let info = section.info();
        let is_named = |zone: &str| self.named_zones.contains(zone);
        !info.is_settings
            && (info.rights != Rights::ByZone || entry.text("zone").is_some_and(is_named))
            && entry.users.iter().all(|it| self.leaving.contains(it.as_str()))
    }

    fn compare_entry(
        &mut self,
        section: &'static dyn Section,
        name: String,
        path: Vec<String>,
        before: Option<SectionEntry>,
        mut after: SectionEntry,
    ) -> Option<EntryChange> {
        let info = section.info();
        let target = info.target(&name, &after);
        let mut secrets = Vec::new();
        if let Some(before) = before.as_ref().filter(|_| !after.secrets.is_empty()) {
            // Compare secrets only for a client that may change them. Otherwise a diff could be used to test guesses of
            // a secret.
            if (self.denial)(info.scope, Verb::Write, target).is_some() {
                let noun = info.noun;
                let note = format!(
                    "the secrets of the {noun} {name} are not compared: that needs the right to change it"
                );
                self.plan.diff.notes.push(note);
                after.secrets.retain(|path, _| !before.secrets.contains_key(path));
            }
            let given = after.secrets.iter();
            let other =
                given.filter(|(path, it)| !is_same_secret(path, it, before.secrets.get(*path)));
            secrets.extend(other.map(|(path, _)| path.clone()));
        }
        let is_same = match &before {
            Some(before) => before.fields == after.fields && secrets.is_empty(),
            None => info.is_implied && after.fields.is_empty(),
        };
        (!is_same).then_some(EntryChange {
            section,
            name,
            path,
            before,
            after: Some(after),
            secrets,
        })
    }

    fn find_obstacles(&mut self, change: &EntryChange) {
        let (info, denial) = (change.section.info(), self.denial);
        let mut both = change.before.iter().chain(&change.after);
        let own =
            both.find_map(|it| denial(info.scope, Verb::Write, info.target(&change.name, it)));
        let denied = own.map(|why| ("", why)).or_else(|| {
            let (scope, field) = change.section.also_needs(change)?;
            Some((field, denial(scope, Verb::Write, Target::All)?))
        });
        let obstacles = &mut self.plan.diff.obstacles;
        obstacles.extend(denied.map(|(at, why)| StateProblem::denied(&change.path, at, why)));
        for at in change.missing_secrets() {
            let message = match change.before.is_some() && !info.keeps_secrets {
                true => "has no value here, and must be given again when another field changes",
                false => "has no value here, and the group has none to keep",
            };
            obstacles.push(StateProblem::new(&change.path, &at, message));
        }
    }

    fn compare_records(
        &mut self,
        zone: ZoneName,
        mut wanted: WantedRecords,
        (stored, mut own): (Vec<Desired>, OwnAttributes),
    ) {
        let gateways = GatewaySets::among(&stored);
        let mut unlisted = UnlistedEntries::new(RECORD_SET, Some(zone.to_string()), 0);
        digest(&mut self.outcome, &zone);
        for (_, set) in wanted.sets.values() {
            digest(&mut self.outcome, set);
        }
        let mut sets = Vec::new();
        for before in stored {
            let after = wanted.sets.remove(&before.key);
            if after.is_none() && (gateways.has(&before) || wanted.ignores(&before.key.name)) {
                continue;
            }
            unlisted.total += 1;
            let as_stored =
                own.remove(&before.key).map(|attributes| Desired { attributes, ..before.clone() });
            let stays = |after: &Desired| {
                as_stored.iter().chain([&before]).any(|it| after.clone().replacing(Some(it)) == *it)
            };
            match &after {
                Some((_, after)) if stays(after) => continue,
                Some(_) => {}
                None if self.prune => unlisted.add(&before.key),
                None => {
                    unlisted.add(&before.key);
                    digest(&mut self.outcome, &before);
                    self.plan.unpruned.insert(before.key.name);
                    continue;
                }
            }
            let tag = set_tag(as_stored.as_ref().or(Some(&before)));
            sets.push(SetDiff { key: before.key.clone(), before: Some(before), tag, after });
        }
        sets.extend(wanted.sets.into_iter().map(|(key, after)| SetDiff {
            key,
            before: None,
            tag: set_tag(None),
            after: Some(after),
        }));
        self.list_unlisted(unlisted);
        if sets.is_empty() {
            return;
        }
        sets.sort_by(|one, other| one.key.cmp(&other.key));
        let path = wanted.path;
        let denied = (self.denial)(Scope::Dns, Verb::Write, Target::One(zone.as_str()));
        let obstacle = denied.map(|why| StateProblem::denied(&path, "", why));
        self.plan.diff.obstacles.extend(obstacle);
        self.plan.zones.push(ZoneChanges { zone, path, sets });
    }

    fn list_unlisted(&mut self, unlisted: UnlistedEntries) {
        if unlisted.count > 0 {
            self.plan.diff.unlisted.push(unlisted);
        }
    }

    fn finish(self) -> Plan {
        let (mut plan, mut fingerprint) = (self.plan, self.revisions);
        let diff = &mut plan.diff;
        diff.changes.extend(plan.entries.iter().map(shown));
        for ZoneChanges { zone, sets, .. } in &plan.zones {
            diff.changes.extend(sets.iter().map(|set| {
                StateChange {
                    kind: RECORD_SET.to_owned(),
                    name: set.key.to_string(),
                    before: set.before.clone().map(|it| record_fields(it, zone)),
                    after: set
                        .after
                        .clone()
                        .map(|it| record_fields(it.1.replacing(set.before.as_ref()), zone)),
                    secrets: Vec::new(),
                }
            }));
        }
        diff.outcome = short(self.outcome);
        digest(&mut fingerprint, &diff.outcome);
        // Keep secrets out of the diff's fingerprint (its hash), so that the hash reveals nothing about them and also
        // matches a diff that was made without them.
        for change in diff.changes.iter().filter(|it| it.before != it.after) {
            digest(&mut fingerprint, &(&change.kind, &change.name, &change.before));
        }
        diff.fingerprint = short(fingerprint);
        plan
    }
}

fn shown(change: &EntryChange) -> StateChange {
    let info = change.section.info();
    let before = change.before.as_ref().map(|it| it.fields.clone());
    StateChange {
        kind: info.noun.to_owned(),
        name: change.name.clone(),
        before: before.or_else(|| info.is_implied.then(Default::default)),
        after: change.after.as_ref().map(|it| it.fields.clone()),
        secrets: change.secrets.clone(),
    }
}

fn is_same_secret(path: &str, given: &SecretString, stored: Option<&SecretString>) -> bool {
    let canonical = |secret: &SecretString| {
        let text = secret.expose_secret();
        // Compare only the key's base64 text: the same key may be saved with other line endings, or together with its
        // certificate.
        if let Some(key) = text.split("PRIVATE KEY-----").nth(1).filter(|_| path == TLS_KEY) {
            return SecretString::from(String::from_iter(key.split_whitespace()));
        }
        let url = Url::parse(text).ok().filter(|_| path == "url");
        SecretString::from(url.as_ref().map_or(text, Url::as_str))
    };
    stored.is_some_and(|stored| {
        let (given, stored) = (canonical(given), canonical(stored));
        let same = given.expose_secret().as_bytes().ct_eq(stored.expose_secret().as_bytes());
        same.into()
    })
}

fn digest(hash: &mut Sha256, value: &impl Serialize) {
    // Plain data, so serde_json cannot fail on it.
    hash.update(serde_json::to_vec(value).unwrap_or_default());
}

fn short(hash: Sha256) -> String {
    hex::encode(&hash.finalize()[..10])
}
