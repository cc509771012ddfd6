//! The requests about a zone's history, and their answers.

use std::collections::BTreeSet;

use portolan_dns::{DomainName, RecordKey, ServiceName, ZoneName, unicode_name};
use portolan_steering_store::SteeringError;
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::changes::delta::{ChangeAction, ChangeCounts, Delta, DeltaState, DeltaSubject};
use crate::changes::entry::ChangeKind;

const STANDARD_LIMIT: usize = 100;
const MAX_LIMIT: usize = 1_000;

/// Which entries of a history to list.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ChangeFilter {
    /// Only those that changed the record sets or a service at this name, which is relative or absolute.
    pub name: Option<String>,
    /// Only those of this author.
    pub author: Option<String>,
    /// Only those before the entry with this number: the `next` of the previous page.
    pub before: Option<u64>,
    /// At most this many, from 1 to 1,000. The default is 100.
    #[schemars(range(min = 1, max = 1000))]
    pub limit: Option<usize>,
}

/// A page of a diff.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DiffWindow {
    /// How many changes to skip.
    pub offset: Option<usize>,
    /// At most this many, from 1 to 1,000. The default is 100.
    #[schemars(range(min = 1, max = 1000))]
    pub limit: Option<usize>,
}

/// The size of a page.
pub(crate) fn checked_limit(limit: Option<usize>) -> Result<usize, SteeringError> {
    match limit.unwrap_or(STANDARD_LIMIT) {
        limit @ 1..=MAX_LIMIT => Ok(limit),
        limit => Err(SteeringError::invalid(
            "limit",
            message!("adopt-is-not-between-and", "{limit} is not between 1 and {MAX_LIMIT}"),
        )),
    }
}

/// A page of the history of a zone.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangeList {
    /// The zone.
    pub zone: ZoneName,
    /// The newest first.
    pub entries: Vec<ChangeSummary>,
    /// The `before` of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
    /// The earliest time to which the zone can be reverted. Milliseconds since 1970.
    pub earliest_ms: u64,
}

/// An entry of the history: what one request changed in a zone.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangeSummary {
    /// Its number. Later entries have higher ones, with gaps.
    pub id: u64,
    /// When. Milliseconds since 1970.
    pub at_ms: u64,
    /// Who, as the audit names them.
    pub author: String,
    /// What kind of request it was.
    pub kind: ChangeKind,
    /// The entry that it reverted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reverts: Option<u64>,
    /// The time to which it reverted the zone. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reverts_to_ms: Option<u64>,
    /// How much it changed.
    pub counts: ChangeCounts,
    /// False while a large change runs, and if it was interrupted. The entry has what was written.
    pub complete: bool,
    /// False if its changes are not kept, because they exceed a bound of the history.
    pub revertible: bool,
    /// In a list: its first three changes, of those at the name if the list is filtered by one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<DeltaView>,
}

/// An entry with a page of its changes.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangeDiff {
    /// The zone.
    pub zone: ZoneName,
    /// The entry.
    pub entry: ChangeSummary,
    /// Empty if the entry is not `revertible`.
    pub changes: Vec<DeltaView>,
}

/// A record set or a service, before and after.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DeltaView {
    /// What happens to it.
    pub action: ChangeAction,
    /// The name of its records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<DomainName>,
    /// The same in its own script, if it is internationalised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unicode_name: Option<String>,
    /// The record set, if it is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<RecordKey>,
    /// The service, if it is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// The set's `ttl`, `values` and `adopt` before, or the service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Value>,
    /// The same afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Value>,
    /// `before` in one line. Of a changed service, it has only the fields that differ.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before_text: Option<String>,
    /// `after` in one line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_text: Option<String>,
    /// In a preview: it has changed since, and the revert would overwrite that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub conflict: bool,
}

impl From<&Delta> for DeltaView {
    fn from(delta: &Delta) -> Self {
        let (before, after) = (delta.before.as_ref(), delta.after.as_ref());
        let (key, service) = match delta.subject.clone() {
            DeltaSubject::Set(key) => (Some(key), None),
            DeltaSubject::Service(name) => (None, Some(name)),
        };
        let name = delta.names().pop();
        Self {
            action: delta.action(),
            unicode_name: name.as_ref().and_then(|it| unicode_name(it.as_str())),
            name,
            key,
            service,
            before: before.map(document),
            after: after.map(document),
            before_text: before.map(|it| text(it, after)),
            after_text: after.map(|it| text(it, before)),
            conflict: false,
        }
    }
}

fn document(state: &DeltaState) -> Value {
    match state {
        DeltaState::Set(set) => json!(set),
        DeltaState::Service(service) => json!(service),
    }
}

/// One side in a line that tells it from the other side.
fn text(state: &DeltaState, other: Option<&DeltaState>) -> String {
    if let DeltaState::Set(set) = state {
        let only_here = matches!(other, Some(DeltaState::Set(other)) if set.adopt && !other.adopt);
        return format!("{}{}", set.data(), if only_here { " (adopt)" } else { "" });
    }
    let (own, other) = (document(state), other.map_or(Value::Null, document));
    let objects = [&own, &other].into_iter().filter_map(Value::as_object);
    let fields: BTreeSet<&str> = objects.flat_map(|it| it.keys()).map(String::as_str).collect();
    let differing = fields
        .into_iter()
        .filter(|field| !["name", "zone"].contains(field) && own[*field] != other[*field]);
    Vec::from_iter(differing.map(|field| format!("{field}={}", own[field]))).join(" ")
}

/// What to preview: the revert of an entry, or the zone as of a time.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RevertQuery {
    /// The number of the entry to revert.
    pub entry: Option<u64>,
    /// The time to go back to: `2026-03-01T14:30:00+08:00`, `2026-03-01 14:30`, `yesterday 18:00`, `10m ago`.
    pub as_of: Option<String>,
    /// The time zone of an `as_of` that names none: `Asia/Shanghai`. The default is UTC.
    pub time_zone: Option<String>,
    /// How many changes to skip.
    pub offset: Option<usize>,
    /// At most this many changes, from 1 to 1,000. The default is 100.
    #[schemars(range(min = 1, max = 1000))]
    pub limit: Option<usize>,
}

/// What a revert would change now.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RevertPreview {
    /// The zone.
    pub zone: ZoneName,
    /// The entry to revert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<u64>,
    /// The time to go back to, as in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
    /// The same in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of_ms: Option<u64>,
    /// Stands for all changes of the revert, on all pages.
    pub preview: String,
    /// How much it would change.
    pub counts: ChangeCounts,
    /// How many of those have changed since. They come first, and need `force`.
    pub conflicts: usize,
    /// Why the zone cannot have that state now, not even with `force`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<Message>,
    /// A page of the changes.
    pub changes: Vec<DeltaView>,
}

/// A revert. Copy `entry` or `as_of`, and `preview`, from its preview.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevertSpec {
    /// The number of the entry to revert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<u64>,
    /// The time to go back to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
    /// The revert is refused with 412 unless it changes exactly what this preview showed.
    pub preview: String,
    /// Whether to overwrite what has changed since.
    #[serde(default)]
    pub force: bool,
}

/// What a revert has changed.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RevertOutcome {
    /// The zone.
    pub zone: ZoneName,
    /// The number of the revert's own entry. None if there was nothing to change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    /// How much it has changed.
    pub counts: ChangeCounts,
}
