//! Converts record sets between the form of the PowerDNS API and that of the plugin SDK.

use portolan_plugin::{
    content::all::{canonical, with_dots},
    dns::{RecordKey, RecordSet, RecordValue},
    names::{with_dot, without_dot},
    rdata::{GENERIC, is_known, one_name, types},
    sets::DEFAULT_LINE,
};

use crate::api::{ChangeType, Rr, RrSet, Write};
use crate::comments;

/// The managed types: all known ones, the server's own ALIAS, and all others by number.
pub(crate) fn record_types() -> impl Iterator<Item = &'static str> {
    types().chain(["ALIAS", GENERIC])
}

/// Converts a PowerDNS record set to the SDK's form. `None` if it is empty or its type is not managed.
pub(crate) fn read(rrset: &RrSet) -> Option<RecordSet> {
    // The server also returns sets that have only comments and no records. Skip them.
    let is_managed = is_known(&rrset.rtype) && one_name(&rrset.rtype) == rrset.rtype;
    if !is_managed || rrset.records.is_empty() {
        return None;
    }
    let value = |record: &Rr| {
        let content = canonical(&rrset.rtype, &record.content);
        RecordValue {
            enabled: !record.disabled,
            ..RecordValue::new(content.unwrap_or_else(|_| record.content.clone()))
        }
    };
    let name = without_dot(&rrset.name);
    let key = RecordKey::new(name, rrset.rtype.clone(), DEFAULT_LINE);
    let set = RecordSet::new(key, rrset.ttl, rrset.records.iter().map(value).collect());
    Some(comments::read(set, &rrset.comments))
}

/// The write that turns the `current` set into `wanted`.
pub(crate) fn replace(wanted: &RecordSet, current: Option<&RrSet>) -> Write {
    let record = |value: &RecordValue| Rr {
        content: with_dots(&wanted.key.rtype, &value.content),
        disabled: !value.enabled,
    };
    Write {
        changetype: ChangeType::Replace,
        ttl: Some(wanted.ttl),
        records: wanted.values.iter().map(record).collect(),
        comments: comments::written(wanted, current.map_or(&[][..], |it| &it.comments)),
        ..delete(&wanted.key)
    }
}

/// Builds the PowerDNS write that removes a set's plain records but keeps its comments. It is used when a Lua record
/// takes over the addresses. `None` if the set has no comments.
pub(crate) fn only_comments(wanted: &RecordSet, current: Option<&RrSet>) -> Option<Write> {
    let write = replace(wanted, current);
    // PowerDNS deletes a record set's comments together with its last record, so send the comments even if they have
    // not changed.
    let comments =
        write.comments.or_else(|| Some(current?.comments.clone())).filter(|it| !it.is_empty())?;
    Some(Write { records: Vec::new(), comments: Some(comments), ..write })
}

/// The write that deletes a set.
pub(crate) fn delete(key: &RecordKey) -> Write {
    clear(&key.name, &key.rtype)
}

/// The write that deletes all records of a name and type.
pub(crate) fn clear(name: &str, rtype: &str) -> Write {
    Write {
        name: with_dot(name),
        rtype: rtype.to_owned(),
        changetype: ChangeType::Delete,
        ttl: None,
        records: Vec::new(),
        comments: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Comment;
    use crate::comments::ACCOUNT;

    fn rrset(rtype: &str, content: &str, comments: &[(&str, &str)]) -> RrSet {
        let comment = |&(account, content): &(&str, &str)| Comment {
            content: content.to_owned(),
            account: account.to_owned(),
            modified_at: Some(7),
        };
        RrSet {
            name: "WWW.example.com.".to_owned(),
            rtype: rtype.to_owned(),
            ttl: 60,
            records: vec![Rr { content: content.to_owned(), disabled: true }],
            comments: comments.iter().map(comment).collect(),
        }
    }

    #[test]
    fn trailing_dots_are_removed_on_read_and_added_on_write() {
        let standing = rrset("MX", "10 Mail.example.com.", &[]);
        let set = read(&standing).unwrap();
        assert_eq!(set.key.name, "www.example.com");
        assert_eq!(set.values[0].content, "10 mail.example.com");
        assert!(!set.values[0].enabled);
        let write = replace(&set, Some(&standing));
        assert_eq!(write.name, "www.example.com.");
        assert_eq!(write.records[0].content, "10 mail.example.com.");
        assert!(write.records[0].disabled);
    }

    #[test]
    fn other_types_and_empty_sets_are_left_out() {
        assert_eq!(read(&rrset("SOA", "a. b. 1 2 3 4 5", &[])), None);
        let mut empty = rrset("A", "192.0.2.1", &[("admin", "why")]);
        empty.records.clear();
        assert_eq!(read(&empty), None);
    }

    #[test]
    fn comments_of_others_stay() {
        let standing = rrset("A", "192.0.2.1", &[("admin", "do not touch"), (ACCOUNT, "old")]);
        let mut set = read(&standing).unwrap();
        assert_eq!(set.comment.as_deref(), Some("old"));
        assert_eq!(replace(&set, Some(&standing)).comments, None);

        set.comment = Some("new".to_owned());
        let written = replace(&set, Some(&standing)).comments.unwrap();
        let shown: Vec<_> =
            written.iter().map(|c| (c.account.as_str(), c.content.as_str())).collect();
        assert_eq!(shown, [("admin", "do not touch"), (ACCOUNT, "new")]);
        assert_eq!(written[0].modified_at, Some(7));

        set.comment = None;
        let written = replace(&set, Some(&standing)).comments.unwrap();
        assert_eq!(written.len(), 1);
        assert_eq!(replace(&set, None).comments.unwrap()[0].account, "admin");
        set.attributes.clear();
        assert_eq!(replace(&set, None).comments, None);
    }
}
