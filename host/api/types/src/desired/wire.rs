//! The requests and answers about the whole desired state.

use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A desired state to compare or to apply. It contains secrets, so it does not implement `Debug`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StateRequest {
    /// The sections of the desired state, as `portolan schema` describes them. A secret is given as its value instead
    /// of a reference, or as the word `set` to keep the stored secret.
    pub state: Map<String, Value>,
    /// Whether to delete the entries and record sets that are missing from the given sections and lists of records.
    #[serde(default)]
    pub prune: bool,
    /// The `fingerprint` of an earlier diff. The request is refused with 412 if its own diff has a different
    /// fingerprint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<String>,
}

/// The desired state of the group.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct StateExport {
    /// The sections of the desired state. Each secret is replaced by the word `set`.
    pub state: Map<String, Value>,
    /// The sections that the client may not read.
    pub left_out: Vec<String>,
    /// Zones whose record sets are not exported because no provider serves them. An apply would refuse those record
    /// sets.
    pub unserved: Vec<String>,
}

/// How a desired state differs from the group's.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct StateDiff {
    /// The errors in the desired state, at most 1,000. If there are any, the other fields are empty.
    pub problems: Vec<StateProblem>,
    /// Why this request could not be applied even if the state is valid: a missing right or a missing secret.
    pub obstacles: Vec<StateProblem>,
    /// Remarks about anything that was not compared or not checked.
    pub notes: Vec<String>,
    /// The entries and record sets that differ.
    pub changes: Vec<StateChange>,
    /// The entries and record sets that the group has and the desired state leaves out. With `prune`, they also appear
    /// in `changes`.
    pub unlisted: Vec<UnlistedEntries>,
    /// A hash of the changes and of everything that stays unchanged in the given sections and zones. Pass it as
    /// `expect` to apply exactly this diff.
    pub fingerprint: String,
    /// A hash of the configuration that results from applying this diff, limited to the sections and zones in the
    /// request. Unlike `fingerprint`, it stays the same when some of the changes have already been made.
    pub outcome: String,
}

/// An error at one position in a desired state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StateProblem {
    /// The keys and indexes that lead to the error's position, such as `["sites", "a", "lines", "0"]`.
    pub path: Vec<String>,
    /// What is wrong, and what to do.
    pub message: Message,
    /// The path of the first definition, if something is defined twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other: Option<Vec<String>>,
    /// Whether the client lacks a right.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub denied: bool,
}

impl StateProblem {
    /// Creates a problem at the field `at` below `path`. `at` is written as in validation errors, such as
    /// `check.status[1]`.
    pub fn new(path: &[String], at: &str, message: impl Into<Message>) -> Self {
        let steps = at.split(['.', '[', ']']).filter(|step| !step.is_empty());
        Self {
            path: path.iter().cloned().chain(steps.map(Into::into)).collect(),
            message: message.into(),
            other: None,
            denied: false,
        }
    }

    pub fn denied(path: &[String], at: &str, message: Message) -> Self {
        Self { denied: true, ..Self::new(path, at, message) }
    }

    pub fn twice(path: &[String], first: Vec<String>, message: Message) -> Self {
        Self { other: Some(first), ..Self::new(path, "", message) }
    }
}

/// One entry or record set that differs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct StateChange {
    /// The kind of the changed item, such as `site`, `line source` or `record set`.
    pub kind: String,
    /// The name of the changed item.
    pub name: String,
    /// The item's current fields. Null if it is created.
    pub before: Option<Map<String, Value>>,
    /// The item's fields after the change. Null if it is deleted.
    pub after: Option<Map<String, Value>>,
    /// The fields whose secrets change, such as `credentials.key`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
}

/// The entries of one section, or the record sets of one zone, that a desired state leaves out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnlistedEntries {
    /// The kind of the unlisted items, such as `site` or `record set`.
    pub kind: String,
    /// The zone, if the unlisted items are record sets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The number of items that exist in the group but are not listed in the desired state.
    pub count: usize,
    /// The total number of items that the group has in this section or zone.
    pub total: usize,
    /// The names of the first five unlisted items.
    pub first: Vec<String>,
}

impl UnlistedEntries {
    pub fn new(kind: &str, zone: Option<String>, total: usize) -> Self {
        Self { kind: kind.to_owned(), zone, count: 0, total, first: Vec::new() }
    }

    pub fn add(&mut self, name: &dyn ToString) {
        self.count += 1;
        if self.first.len() < 5 {
            self.first.push(name.to_string());
        }
    }
}
