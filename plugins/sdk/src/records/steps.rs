//! Which records to change, and in which order, to turn one set into another. Pure.
//!
//! The steps add new values first and delete old ones last.

use super::Record;
use crate::dns::{RecordSet, RecordValue};

/// One API call that changes a single record.
#[derive(Clone, Debug, PartialEq)]
pub enum Step<'a> {
    /// Writes this value and the set's TTL to an existing record. It does not enable or disable the record:
    /// `value.enabled` is the state that the record already has.
    Update {
        /// The existing record.
        record: &'a Record,
        /// The record's new value.
        value: RecordValue,
    },
    /// Adds a record with this value and the set's TTL.
    Add {
        /// The value of the new record.
        value: &'a RecordValue,
    },
    /// Enables or disables a record.
    Switch {
        /// The existing record.
        record: &'a Record,
        /// Whether to enable the record.
        enabled: bool,
    },
    /// Deletes a record.
    Delete {
        /// The existing record.
        record: &'a Record,
    },
}

impl Step<'_> {
    /// Whether this step changes the record with this id.
    pub(super) fn touches(&self, id: &str) -> bool {
        match self {
            Self::Update { record, .. } | Self::Switch { record, .. } | Self::Delete { record } => {
                record.id == id
            }
            Self::Add { .. } => false,
        }
    }
}

/// The API calls that turn the existing records (`standing`) into the desired record set (`wanted`).
pub fn steps<'a>(standing: &[&'a Record], wanted: Option<&'a RecordSet>) -> Vec<Step<'a>> {
    let mut spare: Vec<&Record> = standing.to_vec();
    let mut to_serve = Vec::new();
    let mut in_place = Vec::new();
    let mut to_withdraw = Vec::new();
    let mut missing: Vec<&RecordValue> = Vec::new();
    // An update step cannot enable or disable a DNS record. So pass as `enabled` the state that the record will be in
    // when this step runs.
    let update = |record: &'a Record, value: &RecordValue, enabled: bool| Step::Update {
        record,
        value: RecordValue { enabled, ..value.clone() },
    };

    for value in wanted.iter().flat_map(|set| &set.values) {
        let Some(position) = spare.iter().position(|record| record.value.content == value.content)
        else {
            missing.push(value);
            continue;
        };
        let record = spare.remove(position);
        let was_enabled = record.value.enabled;
        let fits_set =
            wanted.is_some_and(|set| set.ttl == record.ttl && record.has_attributes_of(set));
        if !fits_set || record.value.weight != value.weight {
            // The steps run in this order: enable records, update them, disable records. So a record is enabled during
            // its update if it starts out enabled or is to end up enabled.
            in_place.push(update(record, value, was_enabled || value.enabled));
        }
        let enabled = value.enabled;
        match (was_enabled, enabled) {
            (false, true) => to_serve.push(Step::Switch { record, enabled }),
            (true, false) => to_withdraw.push(Step::Switch { record, enabled }),
            _ => {}
        }
    }

    // For each new value, overwrite a record that is no longer needed. Prefer one whose enabled or disabled state
    // already matches the new value, which saves a call to change that state.
    missing.retain(|value| {
        let Some(at) = spare.iter().position(|record| record.value.enabled == value.enabled) else {
            return true;
        };
        in_place.push(update(spare.remove(at), value, value.enabled));
        false
    });
    for value in missing {
        let enabled = value.enabled;
        let side = if enabled { &mut to_serve } else { &mut to_withdraw };
        let Some(record) = spare.pop() else {
            side.push(Step::Add { value });
            continue;
        };
        let switch = Step::Switch { record, enabled };
        // Update the record while it is disabled, so that neither the old content nor the new one is served when it
        // should not be.
        side.extend(if enabled {
            [update(record, value, false), switch]
        } else {
            [switch, update(record, value, false)]
        });
    }
    to_serve
        .into_iter()
        .chain(in_place)
        .chain(to_withdraw)
        .chain(spare.into_iter().map(|record| Step::Delete { record }))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{dns::RecordKey, records};

    /// Records with ids 1, 2, …. A `-` before the content means disabled, and the weight follows a `*`.
    fn records(contents: &[&str], ttl: u32) -> Vec<Record> {
        let record = |(index, content): (usize, &&str)| {
            let (enabled, rest) = match content.strip_prefix('-') {
                Some(rest) => (false, rest),
                None => (true, *content),
            };
            let (content, weight) = match rest.split_once('*') {
                Some((content, weight)) => (content, weight.parse().ok()),
                None => (rest, None),
            };
            Record {
                id: (index + 1).to_string(),
                key: RecordKey::new("www.example.com".to_owned(), "A".to_owned(), "default"),
                ttl,
                value: RecordValue { content: content.to_owned(), weight, enabled },
                locked: None,
                extras: String::new(),
                attributes: Vec::new(),
            }
        };
        contents.iter().enumerate().map(record).collect()
    }

    /// Formats as text the steps that turn records with the contents `old` into records with the contents `new`. All
    /// records have the TTL 600.
    fn from_to(old: &[&str], new: &[&str]) -> Vec<String> {
        from_to_ttl(old, 600, new)
    }

    fn from_to_ttl(old: &[&str], ttl: u32, new: &[&str]) -> Vec<String> {
        let standing = records(old, ttl);
        let wanted = records(new, 600);
        let wanted = records::set(&wanted.iter().collect::<Vec<_>>());
        let standing: Vec<&Record> = standing.iter().collect();
        let value = |value: &RecordValue| {
            let off = if value.enabled { "" } else { "-" };
            let weight = value.weight.map(|weight| format!("*{weight}"));
            format!("{off}{}{}", value.content, weight.unwrap_or_default())
        };
        let shown = |step: &Step| match step {
            Step::Update { record, value: new } => format!("update {} {}", record.id, value(new)),
            Step::Add { value: new } => format!("add {}", value(new)),
            Step::Switch { record, enabled: true } => format!("on {}", record.id),
            Step::Switch { record, enabled: false } => format!("off {}", record.id),
            Step::Delete { record } => format!("delete {}", record.id),
        };
        steps(&standing, wanted.as_ref()).iter().map(shown).collect()
    }

    #[test]
    fn values_are_replaced_in_place() {
        assert_eq!(from_to(&["192.0.2.1"], &["192.0.2.2"]), ["update 1 192.0.2.2"]);
        assert_eq!(
            from_to(&["192.0.2.1", "192.0.2.2"], &["192.0.2.2", "192.0.2.3"]),
            ["update 1 192.0.2.3"]
        );
        assert_eq!(from_to(&["192.0.2.1"], &["192.0.2.1"]), [""; 0]);
    }

    #[test]
    fn additions_come_before_deletions() {
        assert_eq!(from_to(&[], &["192.0.2.1", "-192.0.2.2"]), ["add 192.0.2.1", "add -192.0.2.2"]);
        assert_eq!(from_to(&["192.0.2.1"], &["192.0.2.1", "192.0.2.2"]), ["add 192.0.2.2"]);
        assert_eq!(
            from_to(&["192.0.2.1", "192.0.2.2"], &["192.0.2.3"]),
            ["update 1 192.0.2.3", "delete 2"]
        );
        assert_eq!(from_to(&["192.0.2.1", "192.0.2.2"], &[]), ["delete 1", "delete 2"]);
    }

    #[test]
    fn one_value_is_enabled_before_another_is_disabled() {
        assert_eq!(
            from_to(&["192.0.2.1", "-192.0.2.2"], &["-192.0.2.1", "192.0.2.2"]),
            ["on 2", "off 1"]
        );
        assert_eq!(
            from_to(&["192.0.2.1"], &["-192.0.2.1", "192.0.2.2"]),
            ["add 192.0.2.2", "off 1"]
        );
    }

    #[test]
    fn a_record_of_the_other_state_is_reused_without_serving_the_wrong_content() {
        assert_eq!(from_to(&["-192.0.2.1"], &["192.0.2.2"]), ["update 1 -192.0.2.2", "on 1"]);
        assert_eq!(from_to(&["192.0.2.1"], &["-192.0.2.2"]), ["off 1", "update 1 -192.0.2.2"]);
        assert_eq!(
            from_to(&["-192.0.2.1", "192.0.2.2"], &["192.0.2.3"]),
            ["update 2 192.0.2.3", "delete 1"],
            "one of the same state comes first"
        );
    }

    #[test]
    fn another_ttl_is_written_to_every_record_that_stays() {
        assert_eq!(
            from_to_ttl(&["192.0.2.1", "-192.0.2.2"], 60, &["192.0.2.1", "192.0.2.2"]),
            ["on 2", "update 1 192.0.2.1", "update 2 192.0.2.2"]
        );
        assert_eq!(
            from_to_ttl(&["192.0.2.1", "-192.0.2.2"], 60, &["-192.0.2.1"]),
            ["update 1 192.0.2.1", "off 1", "delete 2"],
            "an update leaves a record switched as it is"
        );
    }

    #[test]
    fn another_weight_is_an_update_of_its_record_alone() {
        assert_eq!(
            from_to(&["192.0.2.1*1", "192.0.2.2*1"], &["192.0.2.1*1", "192.0.2.2*3"]),
            ["update 2 192.0.2.2*3"]
        );
        assert_eq!(from_to(&["192.0.2.1*1"], &["192.0.2.2*2"]), ["update 1 192.0.2.2*2"]);
    }
}
