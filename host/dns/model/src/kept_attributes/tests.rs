use serde_json::{Value, from_value, json};

use super::*;
use crate::fixtures::{desired, set};
use crate::{Details, Owned};

const ONE: &str = "192.0.2.1";
const TWO: &str = "192.0.2.2";
const CDN: &str = "cdn.test";

fn schemas() -> AttributeSchemas {
    from_value(json!({
        "proxied": {"type": "boolean", "record_types": ["A", "AAAA", "CNAME"]},
        "flat": {"type": "boolean", "record_types": ["CNAME"]},
        "note": {"type": "string", "maxLength": 8}, "tags": {"type": "array"},
    }))
    .unwrap()
}

/// An existing record set. `records` maps each content to its attributes.
fn standing(key: &str, records: Value) -> RecordSet {
    let details = Details { attributes: from_value(records).unwrap(), ..Details::default() };
    set(key, &Vec::from_iter(details.attributes.keys().map(String::as_str))).with(details)
}

/// Simulates one sync: saves the attributes (such as a proxy flag) of the existing `sets` in `kept`, then returns the
/// attributes that desired records with the values `contents` would inherit.
fn round(kept: &mut KeptAttributes, sets: &[&RecordSet], key: &str, contents: &[&str]) -> Value {
    let mut desired = desired(key, contents);
    kept.learn(sets, &Ownership::new());
    kept.carry(&mut desired, sets, &schemas());
    json!(desired.carried)
}

#[test]
fn a_change_at_the_provider_during_a_failover_survives_the_return() {
    let (kept, first) = (&mut KeptAttributes::default(), json!({"proxied": true, "note": "shop"}));
    let home = standing("www A", json!({ONE: first}));
    assert_eq!(round(kept, &[&home], "www A", &[ONE]), json!({}));
    assert_eq!(round(kept, &[&home], "www CNAME", &[CDN]), json!({CDN: first}));
    let away = standing("www CNAME", json!({CDN: {"note": "store", "flat": true}}));
    assert_eq!(round(kept, &[&away], "www A", &[ONE]), json!({ONE: {"note": "store"}}));
}

#[test]
fn recreated_record_regains_its_attributes_and_an_added_one_only_switches() {
    let kept = &mut KeptAttributes::default();
    let both =
        json!({ONE: {"proxied": true, "note": "rack 7"}, TWO: {"proxied": true, "note": "rack 8"}});
    round(kept, &[&standing("www A", both.clone())], "www A", &[ONE]);
    assert_eq!(round(kept, &[], "www A", &[ONE, TWO]), both);
    let one = standing("www A", json!({ONE: {"proxied": true, "note": "rack 9"}}));
    assert_eq!(round(kept, &[&one], "www A", &[ONE, TWO]), json!({TWO: both[TWO]}));
    assert_eq!(round(kept, &[&one], "www AAAA", &["::1"]), json!({"::1": {"proxied": true}}));
    assert_eq!(round(kept, &[&one], "www MX", &["1 a.test"]), json!({"1 a.test": {}}));
    assert_eq!(round(kept, &[], "www CNAME", &[CDN])[CDN]["proxied"], true);
}

#[test]
fn an_interrupted_create_is_not_taken_for_a_change_at_the_provider() {
    let (mut kept, noted) = (KeptAttributes::default(), json!({ONE: {"note": "shop"}}));
    round(&mut kept, &[&standing("www A", noted.clone())], "www A", &[ONE]);
    let (bare, mut wanted) = (set("www A", &[ONE]), desired("www A", &[ONE]));
    let unfinished = Owned { pending: [ONE.to_owned()].into(), ..Owned::default() };
    kept.learn(&[&bare], &[(bare.key.clone(), unfinished)].into());
    kept.carry(&mut wanted, &[&bare], &schemas());
    assert_eq!(json!(wanted.carried), noted);
    assert_eq!(round(&mut kept, &[&bare], "www A", &[ONE]), json!({}));
    assert!(kept.is_empty());
}

#[test]
fn attribute_that_a_provider_cannot_store_is_dropped_with_a_warning() {
    let mut wanted = [desired("www A", &[ONE])];
    let given = json!({"proxied": "yes", "flat": true, "note": "too long a note", "tags": "b, a", "other": false});
    wanted[0].attributes = from_value(given).unwrap();
    assert_eq!(fit_attributes(&mut wanted, &schemas()).len(), 3);
    assert_eq!(json!(wanted[0].attributes), json!({"tags": ["a", "b"]}));
}

#[test]
fn names_and_values_have_limits() {
    let check = |it: Value| from_value::<Attributes>(it).unwrap().check().is_ok();
    assert!(check(json!({"ipv4_only": true, "note": "机房\n7", "tags": null})));
    for wrong in [
        json!({"key": true}),
        json!({"": true}),
        json!({"A": true}),
        json!({"a": "\u{1b}"}),
        json!({"a": "x".repeat(2_049)}),
    ] {
        assert!(!check(wrong));
    }
}
