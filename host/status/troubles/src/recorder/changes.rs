//! Words an entry of the audit as one sentence for the timeline: who has changed what. The values stay in the audit.

use portolan_access::AuditEntry;
use portolan_types::{Joined as _, Message, message};

/// How many documents or fields a sentence names.
const NAMED: usize = 3;

/// The path segments that a name follows, and what that name stands for.
const COLLECTIONS: [(&str, &str); 23] = [
    ("clusters", "cluster"),
    ("line-sources", "line source"),
    ("members", "member"),
    ("migrations", "migration"),
    ("namespaces", "namespace"),
    ("nodes", "node"),
    ("plans", "plan"),
    ("plugins", "plugin"),
    ("proposals", "proposal"),
    ("providers", "provider"),
    ("record-sets", "record set"),
    ("roles", "role"),
    ("services", "service"),
    ("shards", "shard"),
    ("site-credentials", "credential"),
    ("site-hooks", "hook"),
    ("site-plans", "plan"),
    ("site-resources", "resource"),
    ("site-windows", "window"),
    ("sites", "site"),
    ("tokens", "token"),
    ("webhooks", "webhook"),
    ("zones", "zone"),
];

/// The key prefixes of the documents that a sentence names if the request's path names nothing.
const DOCUMENTS: [(&str, &str); 9] = [
    ("access/roles/", "role"),
    ("access/tokens/", "token"),
    ("cluster/", "cluster"),
    ("namespace/", "namespace"),
    ("provider/", "provider"),
    ("service/", "service"),
    ("site/", "site"),
    ("webhook/", "webhook"),
    ("zone/", "zone"),
];

pub(super) fn sentence(entry: &AuditEntry) -> Message {
    let (who, (named, rest)) = (&entry.who, split(&entry.path));
    let added = noun_of(&rest).filter(|_| entry.method == "POST");
    if let Some(noun) = added {
        let new = documents(entry).into_iter().find(|it| it.0 == noun);
        return match (new, named) {
            (Some((noun, name)), _) => {
                message!("timeline-change-added", "{who} added {what}", what = thing(noun, name))
            }
            (None, Some(what)) => {
                message!(
                    "timeline-change-added-to",
                    "{who} added a {noun} to {what}",
                    noun = Message::word(noun)
                )
            }
            (None, None) => message!(
                "timeline-change-added-one",
                "{who} added a {noun}",
                noun = Message::word(noun)
            ),
        };
    }
    let changed = || {
        let things =
            Vec::from_iter(documents(entry).into_iter().map(|(noun, name)| thing(noun, name)));
        (!things.is_empty()).then(|| things.first_few(NAMED, ", "))
    };
    let what = match (&*entry.method, named, &*rest) {
        ("POST", named, action) => {
            return match named.or_else(changed) {
                Some(what) => message!(
                    "timeline-change-requested-for",
                    "{who} requested `{action}` for {what}"
                ),
                None => message!("timeline-change-requested", "{who} requested `{action}`"),
            };
        }
        (_, Some(what), "") => what,
        (_, Some(whole), part) => {
            message!("timeline-change-part", "{part} of {whole}", part = format!("`{part}`"))
        }
        (_, None, path) => Message::verbatim(format!("`{path}`")),
    };
    match (&*entry.method, &fields(entry)[..]) {
        ("DELETE", _) => message!("timeline-change-deleted", "{who} deleted {what}"),
        (_, []) => message!("timeline-change-set", "{who} set {what}"),
        (_, fields) => {
            message!(
                "timeline-change-changed",
                "{who} changed {what}: {fields}",
                fields = fields.first_few(NAMED, ", ")
            )
        }
    }
}

fn noun_of(segment: &str) -> Option<&'static str> {
    COLLECTIONS.into_iter().find(|it| it.0 == segment).map(|it| it.1)
}

fn thing(noun: &str, name: &str) -> Message {
    message!("timeline-change-thing", "the {noun} {name}", noun = Message::word(noun))
}

/// What a path names, and its segments after the last name.
fn split(path: &str) -> (Option<Message>, String) {
    let path = path.strip_prefix("/api/v1").unwrap_or(path).trim_matches('/');
    let segments = Vec::from_iter(path.strip_prefix("dns/").unwrap_or(path).split('/'));
    let (mut named, mut rest) = (None, &segments[..]);
    loop {
        let part;
        (part, rest) = match rest {
            ["access", rest @ ..] => (None, rest),
            ["namespaces", namespace, "clusters", name, rest @ ..] => {
                (Some(thing("cluster", &format!("{namespace}/{name}"))), rest)
            }
            ["record-sets", name, kind, rest @ ..] => {
                (Some(thing("record set", &format!("{name} {kind}"))), rest)
            }
            ["members", word] if word.parse::<u64>().is_err() => break,
            [collection, name, rest @ ..] => match noun_of(collection) {
                Some(noun) => (Some(thing(noun, name)), rest),
                None => break,
            },
            _ => break,
        };
        named = match (part, named) {
            (Some(part), Some::<Message>(whole)) => {
                Some(message!("timeline-change-part", "{part} of {whole}"))
            }
            (part, whole) => part.or(whole),
        };
    }
    (named, rest.join("/"))
}

/// The kind and the name of each document that a request has changed.
fn documents(entry: &AuditEntry) -> Vec<(&'static str, &str)> {
    let keys = entry.changes.iter().filter_map(|it| it.what.split(' ').next());
    let named = keys.filter_map(|key| {
        DOCUMENTS.into_iter().find_map(|(prefix, noun)| Some((noun, key.strip_prefix(prefix)?)))
    });
    let mut named = Vec::from_iter(named);
    named.dedup();
    // A name's sites and provider are only its means.
    named.sort_by_key(|it| it.0 != "service");
    named
}

/// The top-level fields that a request has changed. Empty if it has replaced no value, as in a new document.
fn fields(entry: &AuditEntry) -> Vec<Message> {
    if entry.changes.iter().all(|it| it.before.is_none()) {
        return Vec::new();
    }
    let paths = entry.changes.iter().filter_map(|it| it.what.split_once(' '));
    let mut fields = Vec::from_iter(paths.filter_map(|(_, path)| path.split(['.', '[']).next()));
    fields.dedup();
    fields.into_iter().map(Message::verbatim).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_change_is_one_sentence_without_its_values() {
        let (new, changed) =
            ((Value::Null, json!({"ttl": 60})), (json!({"ttl": 1}), json!({"ttl": 60})));
        let cart = "namespaces/shop/clusters/cart";
        for (method, path, documents, expected) in [
            ("PUT", "dns/sites/sh", vec![("site/sh", &new)], "set the site sh"),
            (
                "PATCH",
                "dns/services/www",
                vec![("service/www", &changed)],
                "changed the service www: ttl",
            ),
            ("DELETE", "access/tokens/ci", vec![], "deleted the token ci"),
            ("POST", "access/tokens", vec![("access/tokens/ci", &new)], "added the token ci"),
            ("POST", "members", vec![], "added a member"),
            ("POST", "members/2/promote", vec![], "requested `promote` for the member 2"),
            ("POST", "members/transfer", vec![], "requested `members/transfer`"),
            ("PUT", "settings", vec![], "set `settings`"),
            (
                "PUT",
                "dns/zones/a.test/record-sets/b/A",
                vec![],
                "set the record set b A of the zone a.test",
            ),
            ("PUT", &format!("{cart}/password"), vec![], "set `password` of the cluster shop/cart"),
            ("POST", &format!("{cart}/shards"), vec![], "added a shard to the cluster shop/cart"),
            (
                "POST",
                &format!("{cart}/shards/1/failover"),
                vec![("cluster/shop/cart", &changed)],
                "requested `failover` for the shard 1 of the cluster shop/cart",
            ),
            (
                "POST",
                "dns/failover",
                vec![("site/a", &new), ("service/www", &new)],
                "requested `failover` for the service www, the site a",
            ),
        ] {
            let path = format!("/api/v1/{path}");
            let mut entry = AuditEntry {
                who: "ann".into(),
                method: method.into(),
                path,
                ..AuditEntry::default()
            };
            documents
                .into_iter()
                .for_each(|(key, versions)| entry.compare(key, || versions.clone()));
            assert_eq!(sentence(&entry).as_str(), format!("ann {expected}"));
        }
    }
}
