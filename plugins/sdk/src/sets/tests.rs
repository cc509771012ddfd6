//! Tests of normalizing and comparing record sets.

use super::*;
use crate::dns::RecordKey;

fn caps(features: Features) -> Caps {
    Caps { features, max_values: 2, ..Caps::of(["A", "CNAME", "TXT"]) }
}

fn set(name: &str, rtype: &str, contents: &[&str]) -> RecordSet {
    let key = RecordKey::new(name.to_owned(), rtype.to_owned(), DEFAULT_LINE);
    let values = contents.iter().map(|content| (*content).to_owned());
    RecordSet::new(key, 60, values.map(RecordValue::new).collect())
}

fn change(before: Option<&RecordSet>, after: Option<&RecordSet>) -> Change {
    let key = before.or(after).unwrap().key.clone();
    Change { key, before: before.cloned(), after: after.cloned() }
}

#[test]
fn normalize_is_canonical_and_idempotent() {
    let wanted = set("www.example.com", "A", &["192.0.2.2", "192.0.2.1", " 192.0.2.2"]);
    let once = normalize("example.com", wanted, &caps(Features::empty())).unwrap();
    let contents: Vec<&str> = once.values.iter().map(|v| v.content.as_str()).collect();
    assert_eq!(contents, ["192.0.2.2", "192.0.2.1"]);
    assert_eq!(normalize("example.com", once.clone(), &caps(Features::empty())), Ok(once));
}

#[test]
fn unsupported_sets_are_refused() {
    let refuse =
        |set: RecordSet| normalize("example.com", set, &caps(Features::empty())).unwrap_err();
    let plain = || set("www.example.com", "A", &["192.0.2.1"]);

    let mut outside = plain();
    outside.key.name = "www.example.org".to_owned();
    assert!(matches!(refuse(outside), Error::Invalid(text) if text.contains("not in the zone")));
    let mut line = plain();
    line.key.line = "CT".to_owned();
    assert!(matches!(refuse(line), Error::Unsupported(text) if text.contains("on line CT")));
    let mut id = plain();
    id.key.set_id = "eu".to_owned();
    assert!(matches!(refuse(id), Error::Unsupported(_)));
    let mut weighted = plain();
    weighted.values[0].weight = Some(1);
    assert!(matches!(refuse(weighted), Error::Unsupported(_)));
    let mut off = plain();
    off.values[0].enabled = false;
    assert!(matches!(refuse(off), Error::Unsupported(_)));
    let mut comment = plain();
    comment.comment = Some("x".to_owned());
    assert!(matches!(refuse(comment), Error::Unsupported(_)));

    assert!(matches!(refuse(set("a.example.com", "MX", &["10 a"])), Error::Unsupported(_)));
    assert!(matches!(refuse(set("a.example.com", "A", &[])), Error::Invalid(_)));
    assert!(matches!(refuse(set("a.example.com", "A", &["x"])), Error::Invalid(_)));
    assert!(matches!(refuse(set("a.example.com", "CNAME", &["x", "y"])), Error::Invalid(_)));
    let three = ["192.0.2.1", "192.0.2.2", "192.0.2.3"];
    assert!(matches!(refuse(set("a.example.com", "A", &three)), Error::Invalid(_)));
}

#[test]
fn one_value_cannot_be_both_enabled_and_disabled() {
    let mut wanted = set("www.example.com", "A", &["192.0.2.1", "192.0.2.1"]);
    wanted.values[1].enabled = false;
    let refused = normalize("example.com", wanted, &caps(Features::DISABLE));
    assert!(matches!(refused, Err(Error::Invalid(_))));
}

#[test]
fn change_is_made_only_if_the_set_is_unchanged_since_the_read() {
    let old = set("www.example.com", "A", &["192.0.2.1"]);
    let new = set("www.example.com", "A", &["192.0.2.2"]);
    let update = change(Some(&old), Some(&new));
    assert_eq!(standing(&update, Some(&old)), Standing::AsBefore);
    assert_eq!(standing(&update, Some(&new)), Standing::AsWanted);
    assert_eq!(standing(&update, None), Standing::Moved);

    let create = change(None, Some(&new));
    assert_eq!(standing(&create, None), Standing::AsBefore);
    assert_eq!(standing(&create, Some(&old)), Standing::Moved);

    let delete = change(Some(&old), None);
    assert_eq!(standing(&delete, None), Standing::AsWanted);
    assert_eq!(standing(&delete, Some(&new)), Standing::Moved);
}

#[test]
fn same_contents_under_another_handle_count_as_changed() {
    let mut old = set("www.example.com", "A", &["192.0.2.1"]);
    old.handle = "1".to_owned();
    let new = set("www.example.com", "A", &["192.0.2.2"]);
    let current = RecordSet { handle: "2".to_owned(), ..old.clone() };
    assert_eq!(standing(&change(Some(&old), Some(&new)), Some(&current)), Standing::Moved);
    assert_eq!(standing(&change(Some(&old), Some(&new)), Some(&old)), Standing::AsBefore);
}

#[test]
fn deletions_come_last_unless_they_block_a_write() {
    let on_line = |line: &str, set: RecordSet| {
        let key = RecordKey::new(set.key.name, set.key.rtype, line);
        RecordSet { key, ..set }
    };
    let address = |name: &str| set(name, "A", &["192.0.2.1"]);
    let alias = set("www.example.com", "CNAME", &["x.example.net"]);
    let changes = [
        change(Some(&address("gone.example.com")), None),
        change(None, Some(&address("www.example.com"))),
        change(Some(&alias), None),
        change(Some(&on_line("CT", alias.clone())), None),
        change(None, Some(&address("new.example.com"))),
    ];
    let ranks: Vec<u8> = changes.iter().map(|one| rank(one, &changes)).collect();
    assert_eq!(ranks, [3, 2, 1, 3, 0]);
}
