//! The record sets of a zone, as a request wants them and as an export shows them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use portolan_api_types::desired::StateProblem;
use portolan_dns::{Desired, DomainName, InvalidField, RecordKey, Ttl, ZoneName};
use portolan_steering::RecordSpec;
use portolan_types::message;
use serde_json::{Value, json};

use crate::fields::{Fields, parse, relative};
use crate::state::MOST_PROBLEMS;

pub(crate) const RECORD_SET: &str = "record set";

/// The record sets that a desired-state request lists for one zone.
pub(crate) struct WantedRecords {
    /// The path of the list of records in the request.
    pub(crate) path: Vec<String>,
    /// The desired record sets, each with its index in the request's list.
    pub(crate) sets: BTreeMap<RecordKey, (usize, Desired)>,
    ignored: Vec<DomainName>,
}

impl WantedRecords {
    /// Removes `records`, `ttl` and `ignore` from a zone's entry and parses them. Returns `None` if the entry has no
    /// list of records.
    pub(crate) fn take(
        zone: &ZoneName,
        entry: &mut Fields,
        zone_path: &[String],
        problems: &mut Vec<StateProblem>,
    ) -> Option<Self> {
        let mut take = |field: &str| entry.remove(field).filter(|it| !it.is_null());
        let (list, ttl, ignore) = (take("records"), take("ttl"), take("ignore"));
        let mut refuse = |field: &str, error: InvalidField| {
            let at = format!("{field}.{}", error.at);
            problems.push(StateProblem::new(zone_path, &at, error.message));
        };
        let ttl = ttl.map(|it| {
            let ttl = parse::<Ttl>(&it).map_err(|error| refuse("ttl", error));
            // If the TTL is invalid, substitute a valid one, so that the record sets are still checked.
            json!(ttl.unwrap_or(Ttl::MAX))
        });
        let ignored = ignore.map(|it| names(&it, zone).map_err(|error| refuse("ignore", error)));
        let Value::Array(list) = list? else {
            refuse("records", InvalidField::new("", "expected a list of record sets"));
            return None;
        };
        let mut wanted = Self {
            path: [zone_path, &["records".to_owned()]].concat(),
            sets: BTreeMap::new(),
            ignored: ignored.and_then(Result::ok).unwrap_or_default(),
        };
        for (index, mut record) in list.into_iter().enumerate() {
            if problems.len() >= MOST_PROBLEMS {
                break;
            }
            if let (Some(fields), Some(ttl)) = (record.as_object_mut(), &ttl) {
                fields.entry("ttl").or_insert_with(|| ttl.clone());
            }
            problems.extend(wanted.add(zone, index, &record).err());
        }
        Some(wanted)
    }

    fn add(&mut self, zone: &ZoneName, index: usize, record: &Value) -> Result<(), StateProblem> {
        let path = |index: usize| [&self.path[..], &[index.to_string()]].concat();
        let set = parse::<RecordSpec>(record).and_then(|spec| spec.check(zone));
        let set = set.map_err(|error| StateProblem::new(&path(index), &error.at, error.message))?;
        match self.sets.entry(set.key.clone()) {
            Entry::Vacant(free) => {
                free.insert((index, set));
                Ok(())
            }
            Entry::Occupied(first) => {
                let message = message!(
                    "apply-defined-twice",
                    "{key} is defined twice; join the values",
                    key = set.key
                );
                Err(StateProblem::twice(&path(index), path(first.get().0), message))
            }
        }
    }

    /// Whether a name matches the zone's `ignore` list, and is therefore left unmanaged.
    pub(crate) fn ignores(&self, name: &DomainName) -> bool {
        self.ignored.iter().any(|it| match it.as_str().strip_prefix('*') {
            Some(parent) => name.as_str().ends_with(parent),
            None => it == name,
        })
    }
}

fn names(list: &Value, zone: &ZoneName) -> Result<Vec<DomainName>, InvalidField> {
    let names = parse::<Vec<String>>(list)?.into_iter().enumerate();
    let parsed = names.map(|(index, name)| {
        DomainName::in_zone(&name, zone).map_err(|why| InvalidField::new(index.to_string(), why))
    });
    parsed.collect()
}

/// The fields of a record set, without defaults.
pub(crate) fn record_fields(set: Desired, zone: &ZoneName) -> Fields {
    let name = relative(&set.key.name, zone);
    let Value::Object(mut fields) = json!(RecordSpec { name, ..set.into() }) else {
        return Fields::new();
    };
    fields.retain(|key, value| match key.as_str() {
        "line" => *value != "default",
        "set_id" => *value != "",
        "adopt" => *value != false,
        _ => true,
    });
    let values = fields.get_mut("values").and_then(Value::as_array_mut);
    for value in values.into_iter().flatten().filter_map(Value::as_object_mut) {
        value.retain(|key, value| key != "enabled" || *value != true);
    }
    fields
}
