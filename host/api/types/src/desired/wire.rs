//! The requests and answers about the whole desired state.

use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A desired state to compare or to apply. It has no `Debug`, because secrets are in it.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StateRequest {
    /// Its sections, as `portolan schema` describes them. In place of a reference, a secret is its value, or the word
    /// `set` to keep the stored one.
    pub state: Map<String, Value>,
    /// Whether to delete what the given sections, and the given lists of records, leave out.
    #[serde(default)]
    pub prune: bool,
    /// The `fingerprint` of an earlier diff. The request is refused with 412 if its own diff has another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<String>,
}

/// The desired state of the group.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct StateExport {
    /// Its sections. The word `set` stands for each secret.
    pub state: Map<String, Value>,
    /// The sections that the client may not read.
    pub left_out: Vec<String>,
    /// Zones whose record sets are left out because no provider serves them, so that no apply would take them.
    pub unserved: Vec<String>,
}

/// How a desired state differs from the group's.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct StateDiff {
    /// What is wrong with the state; at most 1,000 of them. If there is anything, the other fields are empty.
    pub problems: Vec<StateProblem>,
    /// Why this request could not be applied, though the state may be right: a missing right, or a missing secret.
    pub obstacles: Vec<StateProblem>,
    /// What was not compared or not checked.
    pub notes: Vec<String>,
    /// What differs.
    pub changes: Vec<StateChange>,
    /// What the group has and the state leaves out. With `prune`, it is among the changes too.
    pub unlisted: Vec<UnlistedEntries>,
    /// Identifies the changes, and all that stays as it is in the given sections and zones.
    pub fingerprint: String,
    /// Identifies what those sections and zones have afterwards. It stays the same while the changes are made.
    pub outcome: String,
}

/// Something wrong at one place of a desired state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StateProblem {
    /// The keys and indexes that lead there: `["sites", "a", "lines", "0"]`.
    pub path: Vec<String>,
    /// What is wrong, and what to do.
    pub message: Message,
    /// The path of the other one, if something is there twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other: Option<Vec<String>>,
    /// Whether the client lacks a right.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub denied: bool,
}

impl StateProblem {
    /// A problem below `path`. `at` is the path of a field as the domains write it: `check.status[1]`.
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
    /// What it is: `site`, `line source`, `record set`.
    pub kind: String,
    /// Which one.
    pub name: String,
    /// Its fields now. None if it is created.
    pub before: Option<Map<String, Value>>,
    /// Its fields afterwards. None if it is deleted.
    pub after: Option<Map<String, Value>>,
    /// The fields whose secrets change: `credentials.key`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
}

/// The entries of one section, or the record sets of one zone, that a desired state leaves out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnlistedEntries {
    /// What they are: `site`, `record set`.
    pub kind: String,
    /// The zone of record sets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// How many they are.
    pub count: usize,
    /// How many the group has there in all.
    pub total: usize,
    /// The names of the first five.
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
