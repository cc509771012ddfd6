//! The API requests and responses for a zone's change history.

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
    /// Lists only entries that changed the record sets or a service at this name, which may be relative or absolute.
    pub name: Option<String>,
    /// Lists only the entries of this author.
    pub author: Option<String>,
    /// Lists only entries older than the entry with this number. Use the `next` of the previous page.
    pub before: Option<u64>,
    /// The page size, from 1 to 1,000. The default is 100.
    #[schemars(range(min = 1, max = 1000))]
    pub limit: Option<usize>,
}

/// Selects a page of the changes of a history entry.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DiffWindow {
    /// How many changes to skip.
    pub offset: Option<usize>,
    /// The page size, from 1 to 1,000. The default is 100.
    #[schemars(range(min = 1, max = 1000))]
    pub limit: Option<usize>,
}

/// Validates a requested page size, and applies the default.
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
    /// The history entries, newest first.
    pub entries: Vec<ChangeSummary>,
    /// The value to send as `before` for the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
    /// The earliest time to which the zone can be reverted. Milliseconds since 1970.
    pub earliest_ms: u64,
}

/// An entry of the history: what one request changed in a zone.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangeSummary {
    /// The entry's number. Later entries have higher numbers, with gaps.
    pub id: u64,
    /// When the change was made. Milliseconds since 1970.
    pub at_ms: u64,
    /// Who made the change, as the audit log names them.
    pub author: String,
    /// The kind of request that made the change.
    pub kind: ChangeKind,
    /// For a revert of one entry: the number of that entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reverts: Option<u64>,
    /// For a revert to a point in time: that time. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reverts_to_ms: Option<u64>,
    /// How many record sets and services the request changed.
    pub counts: ChangeCounts,
    /// False while a large change is running, and if it was interrupted. The entry then lists the changes that were
    /// written.
    pub complete: bool,
    /// False if the entry's changes are not stored, because they exceed a size limit of the history.
    pub revertible: bool,
    /// Only in a listing: the entry's first three changes, or the first three at the name that the listing is filtered
    /// by.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<DeltaView>,
}

/// A history entry with a page of its changes.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangeDiff {
    /// The zone.
    pub zone: ZoneName,
    /// A summary of the entry in the zone's change history.
    pub entry: ChangeSummary,
    /// A page of the entry's changes. Empty if the entry is not `revertible`.
    pub changes: Vec<DeltaView>,
}

/// A record set or a service, before and after a change.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DeltaView {
    /// What happens to the record set or service.
    pub action: ChangeAction,
    /// The domain name of the affected records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<DomainName>,
    /// The domain name in Unicode, if it is internationalised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unicode_name: Option<String>,
    /// The key of the record set, if the change is about a record set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<RecordKey>,
    /// The name of the service, if the change is about a service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// The state before the change: the record set's `ttl`, `values` and `adopt`, or the whole service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Value>,
    /// The state after the change: the record set's `ttl`, `values` and `adopt`, or the whole service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Value>,
    /// `before` as one line of text. For a changed service, it has only the fields that differ.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before_text: Option<String>,
    /// `after` as one line of text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_text: Option<String>,
    /// Only in a revert preview: whether the record set or service was changed again later, so that the revert would
    /// overwrite that change.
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

/// Describes a record set or service in one line, as it is before or after a change. `other` is its state on the other
/// side of the change. For a service, only the fields that differ from `other` are listed.
fn text(state: &DeltaState, other: Option<&DeltaState>) -> String {
    if let DeltaState::Set(set) = state {
        let only_here = matches!(other, Some(DeltaState::Set(other)) if set.adopt && !other.adopt);
        return format!(
            "{}{}",
            set.attributes.after(set.data()),
            if only_here { " (adopt)" } else { "" }
        );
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
    /// The number of the history entry to revert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<u64>,
    /// The time to go back to, as in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
    /// The time to go back to, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of_ms: Option<u64>,
    /// A digest of all changes of the revert, on all pages. Send it as `preview` to perform the revert.
    pub preview: String,
    /// How many record sets and services the revert would change.
    pub counts: ChangeCounts,
    /// How many of the affected record sets and services were changed again later. They are listed first, and reverting
    /// them needs `force`.
    pub conflicts: usize,
    /// Why the zone cannot return to the earlier state, even with `force`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<Message>,
    /// A page of the changes.
    pub changes: Vec<DeltaView>,
}

/// A request to revert changes of a zone. Take its fields from the response that previewed the revert: `preview`, and
/// either `entry` or `as_of`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevertSpec {
    /// The number of the entry to revert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<u64>,
    /// The time to go back to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
    /// The digest from the preview. The revert is refused with 412 unless it changes exactly what that preview showed.
    pub preview: String,
    /// Whether to overwrite changes that were made after the reverted ones.
    #[serde(default)]
    pub force: bool,
}

/// What a revert has changed.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RevertOutcome {
    /// The zone.
    pub zone: ZoneName,
    /// The number of the revert's own history entry. None if there was nothing to change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    /// How many record sets and services the revert has changed.
    pub counts: ChangeCounts,
}
