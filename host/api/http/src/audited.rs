//! What the audit is told about a request: its query, and the documents that it has changed.

use std::net::IpAddr;

use axum::extract::{Query, Request};
use http::{StatusCode, Uri};
use portolan_access::{Access, AuditEntry, Identity};
use portolan_api_types::Via;
use portolan_consensus::{Member, Op, Space, Txn};
use portolan_types::messages::json::without_ids;
use serde_json::Value;

/// The documents whose changes the audit shows, those that say most first. It shows no others: not the users' keys,
/// and no journals or indexes.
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

/// The options of queries whose values the audit shows. Any other may be a secret in the wrong place.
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
/// These only tell the pages of one list apart.
const PAGING: [&str; 2] = ["revision", "start"];

/// A request that is recorded when its answer is known.
pub(crate) struct Audited {
    pub(crate) entry: AuditEntry,
    /// Whether it reads many keys or records. Programs do that all day.
    pub(crate) is_export: bool,
    /// Whether it has changed a row of the store, or may act outside of the store.
    pub(crate) has_effect: bool,
    /// What the histories of zones call its changes.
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

    /// Tells the audit how the request ended.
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

/// Whether a transaction would leave any row other than this member has it.
pub(crate) fn changes_rows(txn: &Txn, member: &Member) -> bool {
    txn.ops.iter().any(|op| match op {
        Op::Put { space, key, value } => {
            member.peek(*space, key).is_none_or(|it| it.value != *value)
        }
        Op::Delete { space, key } => member.peek(*space, key).is_some(),
    })
}

/// Adds what a transaction changes in the documents that this member has.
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

/// A stored document, without the versions around it and the ids of its messages.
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

/// The query for the audit. One mask stands for all unknown options.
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
