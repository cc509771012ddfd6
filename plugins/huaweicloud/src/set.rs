//! Translates record sets between Huawei Cloud's format and Portolan's.

use portolan_plugin::attributes::{AttributeValue, Restriction};
use portolan_plugin::{
    content::{canonical, with_a_labels, with_dots},
    dns::{Error, RecordKey, RecordSet, RecordValue},
    names::{is_within, to_a_labels, without_dot},
    pages::Item,
    sets::{DEFAULT_LINE, show},
};
use serde::{Deserialize, Serialize};

use crate::line::ours;

/// The supported record types of public zones. The service manages SOA itself.
pub(crate) const RECORD_TYPES: [&str; 8] = ["A", "AAAA", "CAA", "CNAME", "MX", "NS", "SRV", "TXT"];
/// The longest TXT value in characters, with all of its strings and quotation marks.
const MAX_TXT: usize = 4096;
/// The name of the attribute for the weight of a whole set. An empty value means the default weight, 1.
const WEIGHT: &str = "set_weight";

/// A record set as the service returns it.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Set {
    pub(crate) id: String,
    /// The set's domain name, with a trailing dot.
    pub(crate) name: String,
    #[serde(rename = "type")]
    pub(crate) rtype: String,
    pub(crate) ttl: Option<u32>,
    pub(crate) records: Option<Vec<String>>,
    line: Option<String>,
    #[serde(default)]
    status: String,
    /// The set's weight. Up to 20 sets with the same name, type and line share the queries by weight.
    pub(crate) weight: Option<u32>,
    pub(crate) description: Option<String>,
    alias_target: Option<Alias>,
    tags: Option<Vec<Tag>>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Tag {
    key: String,
    value: Option<String>,
}

/// The target of a set that follows another resource of the account.
#[derive(Clone, Debug, Deserialize)]
struct Alias {
    resource_domain_name: Option<String>,
}

impl Item for Set {
    fn id(&self) -> &str {
        &self.id
    }
}

/// The state of a record set at Huawei Cloud DNS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The set is being served, or will be soon.
    Served,
    /// A user has disabled the set.
    Paused,
    /// The service has disabled the set, because the account owes money or an authority demands it.
    Frozen,
    /// The set's last change failed.
    Failed,
    /// The set is being deleted, and counts as deleted.
    Leaving,
}

impl Set {
    pub(crate) fn state(&self) -> State {
        match self.status.as_str() {
            "DISABLE" | "PENDING_DISABLE" => State::Paused,
            "FREEZE" | "PENDING_FREEZE" | "ILLEGAL" | "POLICE" => State::Frozen,
            "ERROR" => State::Failed,
            "PENDING_DELETE" => State::Leaving,
            _ => State::Served,
        }
    }

    fn is_alias(&self) -> bool {
        let alias = self.alias_target.as_ref();
        alias.is_some_and(|alias| alias.resource_domain_name.is_some())
            || self.records.as_ref().is_none_or(Vec::is_empty)
    }

    pub(crate) fn key(&self) -> RecordKey {
        let line = self.line.as_deref();
        RecordKey::new(
            to_a_labels(&without_dot(&self.name)),
            self.rtype.to_ascii_uppercase(),
            line.map_or(DEFAULT_LINE, ours),
        )
    }

    pub(crate) fn record_set(&self) -> RecordSet {
        let enabled = self.state() == State::Served;
        let value = |record: &String| {
            let content = canonical(&self.rtype, &with_a_labels(&self.rtype, record))
                .unwrap_or_else(|_| record.clone());
            RecordValue { enabled, ..RecordValue::new(content) }
        };
        let values = self.records.iter().flatten().map(value).collect();
        RecordSet {
            handle: self.id.clone(),
            ..RecordSet::new(self.key(), self.ttl.unwrap_or_default(), values)
        }
        .with_shared_attribute("remark", &self.description.clone().into())
        .with_shared_attribute("tags", &AttributeValue::Texts(self.tags()))
        .with_shared_attribute(
            WEIGHT,
            &self.weight.filter(|it| *it != 1).map(|it| it.to_string()).into(),
        )
        .restricted(
            (self.state() == State::Frozen)
                .then(|| Restriction::Locked("is frozen; ask the service's support why".into())),
        )
    }

    fn tags(&self) -> Vec<String> {
        let entry = |it: &Tag| format!("{}={}", it.key, it.value.as_deref().unwrap_or_default());
        self.tags.iter().flatten().map(entry).collect()
    }

    /// Whether the set has the tags that a desired set names.
    pub(crate) fn has_tags_of(&self, wanted: &RecordSet) -> bool {
        wanted
            .shared_attribute("tags")
            .is_none_or(|it| it.is_met_by(Some(&AttributeValue::Texts(self.tags()))))
    }

    pub(crate) fn description(&self) -> Option<&str> {
        self.description.as_deref().filter(|text| !text.is_empty())
    }
}

/// What the zone contains for one name, type and line.
#[derive(Debug)]
pub(crate) enum Place<'a> {
    /// No record set exists.
    Free,
    /// Exactly one record set exists for the key, and the daemon can manage it.
    One(&'a Set),
    /// This name, type and line has an alias or several weighted record sets, which the daemon cannot manage. The text
    /// gives the reason.
    Closed(&'static str),
}

/// Classifies what `sets` has under `key`: nothing, one record set that Portolan can manage, or something that it
/// cannot manage.
pub(crate) fn place<'a>(key: &RecordKey, sets: &'a [Set]) -> Place<'a> {
    let mut found = Place::Free;
    for set in sets {
        if set.state() == State::Leaving || set.key() != *key {
            continue;
        }
        found = match found {
            Place::Free if set.is_alias() => {
                Place::Closed("an alias of another resource is in the way")
            }
            Place::Free => Place::One(set),
            _ => Place::Closed("several sets with weights are in the way"),
        };
    }
    found
}

/// Converts the zone's sets to the SDK's form. Sets that the daemon cannot manage are marked as restricted.
pub(crate) fn record_sets(zone: &str, sets: &[Set]) -> Vec<RecordSet> {
    let keys: Vec<RecordKey> = sets.iter().map(Set::key).collect();
    let mut order: Vec<usize> =
        (0..sets.len()).filter(|&index| sets[index].state() != State::Leaving).collect();
    // Puts sets of the same key next to each other.
    order.sort_unstable_by(|&one, &other| text(&keys[one]).cmp(&text(&keys[other])));
    order
        .chunk_by(|&one, &other| text(&keys[one]) == text(&keys[other]))
        .filter_map(|alike| Some((&keys[*alike.first()?], &sets[alike[0]], alike.len())))
        .filter(|(key, ..)| {
            is_within(&key.name, zone) && RECORD_TYPES.contains(&key.rtype.as_str())
        })
        .map(|(_, set, count)| {
            let reason = match count {
                1 => set.is_alias().then_some("is an alias of another resource"),
                _ => Some("is one of several sets with weights"),
            };
            set.record_set().restricted(reason.map(|it| Restriction::Alias(it.into())))
        })
        .collect()
}

fn text(key: &RecordKey) -> (&str, &str, &str) {
    (&key.name, &key.rtype, &key.line)
}

/// The desired set's attribute `remark`, which the service stores as the description.
pub(crate) fn remark(set: &RecordSet) -> Option<String> {
    set.shared_attribute("remark").map(AttributeValue::into_text)
}

/// Parses the desired set's attribute `set_weight`. `None` if the set does not have it.
pub(crate) fn weight(set: &RecordSet) -> Result<Option<u32>, Error> {
    let Some(text) = set.shared_attribute(WEIGHT).map(AttributeValue::into_text) else {
        return Ok(None);
    };
    match text.parse::<u32>() {
        _ if text.is_empty() => Ok(Some(1)),
        Ok(weight @ (0 | 2..=1_000)) if weight.to_string() == text => Ok(Some(weight)),
        _ => Err(Error::Invalid("`set_weight` is 0 or 2 to 1000, or empty for 1".into())),
    }
}

/// Parses the desired set's attribute `tags`. `None` if an entry is not `key=value`.
pub(crate) fn tags(set: &RecordSet) -> Option<Vec<Tag>> {
    let mut tags = Vec::new();
    for entry in &set.shared_attribute("tags").map(AttributeValue::into_texts).unwrap_or_default() {
        let (key, value) = entry.split_once('=')?;
        tags.push(Tag { key: key.to_owned(), value: Some(value.to_owned()) });
    }
    Some(tags)
}

/// Converts the values of a record set to the format that Huawei Cloud's API expects.
pub(crate) fn records(set: &RecordSet) -> Vec<String> {
    let record = |value: &RecordValue| with_dots(&set.key.rtype, &value.content);
    set.values.iter().map(record).collect()
}

/// Checks whether the service can hold these values, which are canonical.
pub(crate) fn check_values(set: &RecordSet) -> Result<(), Error> {
    let unsupported = |reason: String| Err(Error::Unsupported(format!("{}: {reason}", show(set))));
    for RecordValue { content, .. } in &set.values {
        if !matches!(set.key.rtype.as_str(), "TXT" | "CAA") {
            continue;
        }
        if content.contains('\\') {
            return unsupported(format!(
                "`{content}` needs a backslash, which the service does not take: plain letters, \
                 digits, spaces and punctuation are allowed, but no quotation marks"
            ));
        }
        if content == "\"\"" {
            return unsupported("a TXT value cannot be empty here".to_owned());
        }
        if content.len() > MAX_TXT {
            return unsupported(format!(
                "a value has {} characters and may have {MAX_TXT}",
                content.len()
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(json: serde_json::Value) -> Set {
        let mut whole = serde_json::json!({
            "id": "1", "name": "WWW.example.com.", "type": "A", "ttl": 300,
            "records": ["192.0.2.1"], "line": "default_view", "status": "ACTIVE", "weight": 1,
            "description": "", "alias_target": null, "default": false, "tags": [],
        });
        whole.as_object_mut().unwrap().extend(json.as_object().unwrap().clone());
        serde_json::from_value(whole).unwrap()
    }

    #[test]
    fn set_is_converted_with_its_line_weight_and_remark() {
        let told = set(serde_json::json!({
            "line": "Dianxin", "weight": 0, "description": "rack 7", "type": "MX",
            "records": ["10 Mail.example.com."], "status": "PENDING_UPDATE",
        }))
        .record_set();
        assert_eq!(told.key.name, "www.example.com");
        assert_eq!(told.key.line, "CT");
        assert_eq!(told.values[0].content, "10 mail.example.com");
        assert!(told.values[0].enabled);
        assert_eq!(weight(&told), Ok(Some(0)));
        assert_eq!(remark(&told).as_deref(), Some("rack 7"));
        assert_eq!(records(&told), ["10 mail.example.com."]);
    }

    #[test]
    fn values_are_enabled_only_while_the_set_is_served() {
        for (status, enabled) in [
            ("ACTIVE", true),
            ("PENDING_CREATE", true),
            ("DISABLE", false),
            ("PENDING_DISABLE", false),
            ("FREEZE", false),
            ("ERROR", false),
        ] {
            let told = set(serde_json::json!({ "status": status })).record_set();
            assert_eq!(told.values[0].enabled, enabled, "{status}");
        }
    }

    #[test]
    fn aliases_and_multiple_weighted_sets_are_restricted() {
        let sets = [
            set(serde_json::json!({ "id": "1", "weight": 3 })),
            set(serde_json::json!({ "id": "2", "weight": 1 })),
            set(serde_json::json!({ "id": "3", "line": "Abroad" })),
            set(serde_json::json!({ "id": "4", "line": "Abroad", "status": "PENDING_DELETE" })),
            set(serde_json::json!({ "id": "5", "type": "AAAA", "records": [] })),
            set(serde_json::json!({
                "id": "6", "line": "Yidong", "alias_target": { "resource_domain_name": "x." },
            })),
            set(serde_json::json!({ "id": "7", "type": "SOA", "records": ["a. b. 1 2 3 4 5"] })),
            set(serde_json::json!({ "id": "8", "name": "www.example.net." })),
        ];
        let told = record_sets("example.com", &sets);
        let ids = Vec::from_iter(
            told.iter().map(|set| (set.handle.as_str(), set.facts.restriction.is_some())),
        );
        assert_eq!(ids, [("6", true), ("3", false), ("1", true), ("5", true)]);
        let weighted = place(&sets[0].key(), &sets);
        assert!(matches!(weighted, Place::Closed(why) if why.contains("weights")));
        let alias = place(&sets[5].key(), &sets);
        assert!(matches!(alias, Place::Closed(why) if why.contains("alias")));
        assert!(matches!(place(&sets[2].key(), &sets), Place::One(set) if set.id == "3"));
        let free = RecordKey { line: "CT".to_owned(), ..sets[0].key() };
        assert!(matches!(place(&free, &sets), Place::Free));
    }

    #[test]
    fn txt_values_have_no_backslashes() {
        let txt = |content: String| {
            let told = set(serde_json::json!({ "type": "TXT", "records": [content] })).record_set();
            check_values(&told)
        };
        assert_eq!(txt("\"v=spf1 -all\" \"b\"".to_owned()), Ok(()));
        for refused in [r#""a\"b""#.to_owned(), "\"é\"".to_owned(), "\"\"".to_owned()] {
            assert!(matches!(txt(refused), Err(Error::Unsupported(_))));
        }
        let long = format!("\"{}\"", "x".repeat(5_000));
        assert!(matches!(txt(long), Err(Error::Unsupported(text)) if text.contains("4096")));
    }
}
