//! Parses a request's desired state, and validates each entry in isolation. Pure.

use std::collections::{BTreeMap, BTreeSet};

use portolan_api_types::desired::StateProblem;
use portolan_dns::{InvalidField, ZoneName};
use portolan_types::message;
use serde_json::Value;

use crate::fields::Fields;
use crate::records::WantedRecords;
use crate::section::{Section, SectionEntry};
use crate::sections::{PROVIDERS, SECTIONS, SERVICES, ZONES, section_names};
use crate::state::MOST_PROBLEMS;

/// The desired state (configuration entries and DNS records) as parsed from a request.
#[derive(Default)]
pub(crate) struct Wanted {
    /// The sections that the request contains, keyed by section key.
    pub(crate) sections: BTreeMap<&'static str, BTreeMap<String, WantedEntry>>,
    /// The desired record sets of each zone for which the request has a list of records.
    pub(crate) records: BTreeMap<ZoneName, WantedRecords>,
    pub(crate) problems: Vec<StateProblem>,
    /// The zones whose provider entry in the request is invalid. That entry already gets an error, so these zones get
    /// no second one for lacking a provider.
    pub(crate) zones_in_doubt: BTreeSet<ZoneName>,
}

pub(crate) struct WantedEntry {
    pub(crate) path: Vec<String>,
    /// The entry as the request wants it. `None` leaves the stored entry unchanged: either the requested entry is
    /// invalid, or it is a zone without settings.
    pub(crate) entry: Option<SectionEntry>,
}

impl Wanted {
    pub(crate) fn parse(state: Fields) -> Self {
        let mut wanted = Self::default();
        for (key, entries) in state {
            let section = SECTIONS.iter().find(|it| it.info().key == key);
            let path = [key];
            let message = match (section, entries) {
                (Some(section), Value::Object(entries)) => {
                    wanted.sections.insert(section.info().key, BTreeMap::new());
                    for (name, fields) in entries {
                        if wanted.problems.len() < MOST_PROBLEMS {
                            wanted.add(*section, name, fields);
                        }
                    }
                    continue;
                }
                (Some(_), Value::Null) => continue,
                (Some(it), _) => message!(
                    "apply-expected-map-each-name",
                    "expected a map with each {noun} by its name",
                    noun = it.info().noun
                ),
                (None, _) => message!(
                    "apply-is-no-section-there-are",
                    "is no section; there are {section_names}",
                    section_names = section_names().join(", ")
                ),
            };
            if wanted.problems.len() < MOST_PROBLEMS {
                wanted.problems.push(StateProblem::new(&path, "", message));
            }
        }
        wanted
    }

    /// The zones that the request names anywhere.
    pub(crate) fn named_zones(&self) -> BTreeSet<String> {
        let of = |key: &str| self.sections.get(key).into_iter().flatten();
        let entries = |key| of(key).filter_map(|(_, it)| it.entry.as_ref());
        let served = entries(PROVIDERS).flat_map(|it| it.list("zones"));
        let zones = of(ZONES).map(|(name, _)| name.as_str());
        let zones = zones.chain(entries(SERVICES).filter_map(|it| it.text("zone")));
        let zones = zones.chain(served.filter_map(Value::as_str));
        zones.map(str::to_owned).collect()
    }

    fn add(&mut self, section: &dyn Section, written: String, fields: Value) {
        let key = section.info().key;
        let name = section.name(&written);
        let path = vec![key.to_owned(), written];
        let (name, mut fields) = match (name, fields) {
            (Ok(name), Value::Object(fields)) => (name, fields),
            (Ok(name), Value::Null) => (name, Fields::new()),
            (name, _) => {
                let message = name.err().unwrap_or_else(|| {
                    message!("apply-expected-its-fields", "expected its fields")
                });
                return self.problems.push(StateProblem::new(&path, "", message));
            }
        };
        if let Some(first) = self.sections.get(key).and_then(|it| it.get(&name)) {
            let message = message!(
                "apply-defined-twice-two-spellings",
                "{name} is defined twice, in two spellings"
            );
            let problem = StateProblem::twice(&path, first.path.clone(), message);
            return self.problems.push(problem);
        }
        let mut stays = false;
        if key == ZONES
            && let Ok(zone) = ZoneName::parse(&name)
        {
            let records = WantedRecords::take(&zone, &mut fields, &path, &mut self.problems);
            self.records.extend(records.map(|it| (zone, it)));
            stays = fields.values().all(Value::is_null);
        }
        let zones = fields.get("zones").cloned();
        let entry = read(section, &name, fields).map_err(|errors| {
            let problem = |it: InvalidField| StateProblem::new(&path, &it.at, it.message);
            self.problems.extend(errors.into_iter().map(problem));
            self.zones_in_doubt.extend(zones_in(zones.as_ref()));
        });
        let entry = entry.ok().filter(|_| !stays);
        let entries = self.sections.entry(key).or_default();
        entries.insert(name, WantedEntry { path, entry });
    }
}

/// The valid names in the `zones` of a provider.
pub(crate) fn zones_in(list: Option<&Value>) -> Vec<ZoneName> {
    let names = list.and_then(Value::as_array).into_iter().flatten();
    let names = names.filter_map(|it| ZoneName::parse(it.as_str()?).ok());
    names.collect()
}

/// Parses the fields of one entry of the desired state, such as a site. On failure, returns the invalid fields.
fn read(
    section: &dyn Section,
    name: &str,
    mut given: Fields,
) -> Result<SectionEntry, Vec<InvalidField>> {
    let secrets = section.info().take_secrets(&mut given);
    let secrets = secrets.map_err(|error| vec![error])?;
    let mut errors = Vec::new();
    // The parser stops at its first error, so parse again without the invalid field to find further errors.
    loop {
        let error = match section.normalize(name, &mut given) {
            Ok(fields) if errors.is_empty() => {
                return Ok(SectionEntry {
                    fields,
                    secrets,
                    written: given,
                    ..SectionEntry::default()
                });
            }
            Ok(_) => return Err(errors),
            Err(error) => error,
        };
        // After an error, this loop removes the bad field and parses again. From then on, report only "unknown" and
        // "invalid" errors, because others, such as a missing field, may result from the removal.
        let stands_alone = ["unknown ", "invalid "].iter().any(|it| error.message.starts_with(it));
        if !errors.is_empty() && !stands_alone {
            return Err(errors);
        }
        let field = error.at.split(['.', '[']).next().unwrap_or_default();
        let is_removed = errors.len() < 16 && given.remove(field).is_some();
        errors.push(error);
        if !is_removed {
            return Err(errors);
        }
    }
}
