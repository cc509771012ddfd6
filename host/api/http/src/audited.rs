//! Builds the audit entry of a request: its query, and the documents that it changed.

use std::net::IpAddr;

use axum::extract::{Query, Request};
use http::{StatusCode, Uri};
use portolan_access::{Access, AuditEntry, Identity};
use portolan_api_types::Via;
use portolan_consensus::{Member, Op, Space, Txn};
use portolan_types::messages::json::without_ids;
use serde_json::Value;

/// The key prefixes of the documents whose changes the audit shows, the most informative first. Users' keys, journals
/// and indexes are not shown.
const DOCUMENTS: [(Space, &str); 16] = [
    (Space::System, "access/tokens/"),
    (Space::System, "access/roles/"),
    (Space::System, "tls/invitations/"),
    (Space::System, "cluster-key"),
    (Space::System, "settings"),
    (Space::Plugins, "trusted/"),
    (Space::Steering, "provider/"),
    (Space::Steering, "site/"),
    (Space::Steering, "service/"),
    (Space::Steering, "webhook/"),
    (Space::Steering, "zone/"),
    (Space::Steering, "wanted/"),
    (Space::Shards, "namespace/"),
    (Space::Shards, "cluster/"),
    (Space::Shards, "migrations/"),
    (Space::Shards, "plans/"),
];

/// The query parameters whose values the audit shows. All others are masked, because they may be misplaced secrets.
const OPTIONS: [&str; 22] = [
    "format",
    "replace",
    "skip",
    "with_ns",
    "adopt",
    "allow_empty",
    "consistency",
    "digest",
    "dry_run",
    "force",
    "hostname",
    "keys_only",
    "limit",
    "line",
    "invert",
    "priority",
    "prefix",
    "secrets",
    "status",
    "step",
    "to",
    "zone",
];
/// The paging parameters of a query, which the audit leaves out.
const PAGING: [&str; 2] = ["revision", "start"];

/// The pending audit entry of a request, recorded once the response is known.
pub(crate) struct Audited {
    pub(crate) entry: AuditEntry,
    /// Whether the request is a bulk read of keys or records. Programs repeat such reads all day, so the audit log
    /// treats these reads separately from changes.
    pub(crate) is_export: bool,
    /// Whether the request changed a row of the store, or may have an effect outside of the store.
    pub(crate) has_effect: bool,
    /// How the change was made, such as by an import or an apply, for the history of a zone.
    pub(crate) via: Option<Via>,
}

impl Audited {
    pub(crate) fn new(request: &Request, address: Option<IpAddr>, identity: &Identity) -> Self {
        let entry = AuditEntry {
            who: identity.name().to_string(),
            role: identity.role_name().to_owned(),
            address: address.map(|address| address.to_canonical()),
            method: request.method().to_string(),
            path: request.uri().path().to_owned(),
            query: query(request.uri()),
            ..AuditEntry::default()
        };
        let via = request.headers().get(Via::HEADER);
        Self {
            entry,
            is_export: false,
            has_effect: true,
            via: via.and_then(|name| Via::parse(name.as_bytes())),
        }
    }

    /// Records the audit entry with the request's status and error code.
    pub(crate) fn close(self, access: &Access, status: StatusCode, code: Option<&str>) {
        let entry =
            AuditEntry { status: status.as_u16(), code: code.map(str::to_owned), ..self.entry };
        match self.is_export {
            true => access.record_export(entry),
            false if !self.has_effect && status.is_success() && entry.changes.is_empty() => {
                access.record_unchanged(entry)
            }
            false => access.record(entry),
        }
    }
}

/// Whether a transaction would change any row, compared with this member's copy of the store.
pub(crate) fn changes_rows(txn: &Txn, member: &Member) -> bool {
    txn.ops.iter().any(|op| match op {
        Op::Put { space, key, value } => {
            member.peek(*space, key).is_none_or(|it| it.value != *value)
        }
        Op::Delete { space, key } => member.peek(*space, key).is_some(),
    })
}

/// Adds a transaction's changes to the audit entry, by comparing them with this member's copy of the documents.
pub(crate) fn summarise(entry: &mut AuditEntry, txn: &Txn, member: &Member) {
    for (space, prefix) in DOCUMENTS {
        for op in &txn.ops {
            let Some(key) = op.key_in(space).filter(|key| key.starts_with(prefix)) else {
                continue;
            };
            entry.compare(key, || {
                let before = member.peek(space, key);
                let before = before.map_or(Value::Null, |record| document(&record.value));
                match op {
                    Op::Put { value, .. } => (before, document(value)),
                    Op::Delete { .. } => (before, Value::Null),
                }
            });
        }
    }
}

/// Extracts a stored document for the audit log, without its version envelope and without the translation ids of its
/// messages.
fn document(text: &[u8]) -> Value {
    let plain = without_ids(text);
    let text = plain.as_deref().unwrap_or(text);
    let mut stored: Value = serde_json::from_slice(text).unwrap_or_default();
    stored.get_mut("document").map_or(Value::Null, Value::take)
}

/// The query, decoded as the handlers decode it.
pub(crate) fn pairs(uri: &Uri) -> Vec<(String, String)> {
    Query::try_from_uri(uri).map_or_else(|_| Vec::new(), |Query(pairs)| pairs)
}

/// The query string for the audit. All unknown parameters are replaced by a single `***`.
fn query(uri: &Uri) -> Option<String> {
    let mut pairs = pairs(uri);
    pairs.retain(|(name, _)| !PAGING.contains(&name.as_str()));
    let all = pairs.len();
    pairs.retain(|(name, _)| OPTIONS.contains(&name.as_str()));
    let others = (pairs.len() < all).then(|| "***".to_owned());
    let known = pairs.iter().map(|(name, value)| format!("{name}={}", value.escape_debug()));
    (all > 0).then(|| known.chain(others).collect::<Vec<_>>().join("&"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_message_is_audited_as_its_text() {
        let stored = br#"{"document":{"reason":{"$message":"as requested","id":"requested"}}}"#;
        assert_eq!(super::document(stored), json!({"reason": "as requested"}));
    }
}
