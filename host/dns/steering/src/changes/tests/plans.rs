//! Tests that transactions yield the right changes of record sets and services, and that those changes yield the right
//! plan for a revert.

use std::collections::BTreeMap;

use bytes::Bytes;
use portolan_consensus::documents::encode;
use portolan_consensus::{Op, Space, Txn};
use portolan_dns::Owned;
use portolan_dns::fixtures::{desired, key, zone};
use portolan_lines::Service;
use portolan_steering_store::{BindingIdentity, DesiredSets, OwnedSets};
use serde_json::{from_value, json};

use crate::changes::transaction::deltas_of;
use crate::changes::{Delta, DeltaView, RevertPlan, RevertTarget};

const WANTED: &str = "wanted/example.com/www.example.com";
const OURS: &str = "ours/example.com#1/www.example.com";
const SERVICE: &str = "service/shop";

/// A fake store for tests. It also keeps the record set and service changes of each transaction that was applied to it.
#[derive(Default)]
struct Past {
    stored: BTreeMap<String, Bytes>,
    entries: Vec<Vec<Delta>>,
}

impl Past {
    /// Applies the writes as one transaction, and returns its deltas as text.
    fn write(&mut self, writes: &[(&str, Option<Bytes>)]) -> Vec<String> {
        let txn = writes.iter().fold(Txn::new(), |txn, (key, value)| match value {
            Some(value) => txn.put(Space::Steering, *key, value.clone()),
            None => txn.delete(Space::Steering, *key),
        });
        let mut zones = deltas_of(&txn, &|key| self.stored.get(key).cloned());
        for op in txn.ops {
            match op {
                Op::Put { key, value, .. } => self.stored.insert(key.to_string(), value),
                Op::Delete { key, .. } => self.stored.remove(&*key),
            };
        }
        let deltas = zones.remove(&zone()).unwrap_or_default();
        let said = deltas.iter().map(text).collect();
        self.entries.push(deltas);
        said
    }

    /// Plans a revert of the history entries in the index range `entries`. Returns one string for each planned change,
    /// ending in `!` if it conflicts.
    fn revert(&self, entries: std::ops::Range<usize>) -> Vec<String> {
        let (recorded, all) = (self.entries[entries].concat(), self.entries.concat());
        let plan =
            RevertPlan::new(&zone(), RevertTarget::StoredChange(1), recorded, &mut |subject| {
                let last = all.iter().rfind(|it| it.subject == *subject);
                Ok(last.and_then(|it| it.after.clone()))
            });
        let plan = plan.unwrap();
        let mark = |delta: &Delta| {
            if plan.conflicts.contains(&delta.subject) { "!" } else { "" }
        };
        plan.deltas.iter().map(|it| text(it) + mark(it)).collect()
    }
}

fn text(delta: &Delta) -> String {
    let after = DeltaView::from(delta).after_text;
    let after = after.filter(|_| !delta.is_of_service());
    let text = format!("{:?} {} {}", delta.action(), delta.subject, after.unwrap_or_default());
    text.trim_end().replace(".example.com", "").replace("300s ", "")
}

fn sets(all: &[(&str, &str)]) -> (&'static str, Option<Bytes>) {
    let records = Vec::from_iter(all.iter().map(|(key, value)| desired(key, &[value])));
    (WANTED, (!all.is_empty()).then(|| encode(&DesiredSets { records })))
}

fn owned(keys: &[&str]) -> (&'static str, Option<Bytes>) {
    let origin = json!({"binding": "main", "since": 1, "plugin": "twin"});
    let origin: BindingIdentity = from_value(origin).unwrap();
    let (keys, owned) = (Vec::from_iter(keys.iter().copied().map(key)), Owned::default());
    let document = OwnedSets::new(&origin, keys.iter().map(|key| (key, &owned)));
    (OURS, document.as_ref().map(encode))
}

fn service(zone: &str, adopt: bool) -> (&'static str, Option<Bytes>) {
    let service = json!({"name": "shop", "zone": zone, "record": "www", "adopt": adopt});
    (SERVICE, Some(encode(&from_value::<Service>(service).unwrap())))
}

#[test]
fn a_revert_touches_only_its_own_sets_and_notices_later_changes() {
    let mut past = Past::default();
    past.write(&[sets(&[("www A", "192.0.2.1")])]);
    let second = [sets(&[("www A", "192.0.2.2"), ("www A CT", "192.0.2.3")])];
    assert_eq!(past.write(&second), ["Create www A line CT 192.0.2.3", "Update www A 192.0.2.2"]);
    assert!(past.write(&second).is_empty());
    assert_eq!(past.revert(1..2), ["Delete www A line CT", "Update www A 192.0.2.1"]);
    assert_eq!(past.revert(0..1), ["Delete www A!"]);
    assert_eq!(past.revert(0..3), ["Delete www A line CT", "Delete www A"]);
    past.write(&[sets(&[("www A", "192.0.2.1")])]);
    assert!(past.revert(1..2).is_empty(), "it was undone by hand");
}

#[test]
fn adopted_records_stay_at_the_provider_also_after_they_became_a_service() {
    let mut past = Past::default();
    let adopted = past.write(&[sets(&[("www A", "192.0.2.1")]), owned(&["www A"])]);
    assert_eq!(adopted, ["Adopt www A 192.0.2.1"]);
    assert_eq!(past.revert(0..1), ["Release www A"]);

    let turned = past.write(&[sets(&[]), service("example.com", true), owned(&["www A"])]);
    assert_eq!(turned, ["Create service shop", "Delete www A"]);
    assert_eq!(past.revert(1..2), ["Create www A 192.0.2.1", "Delete service shop"]);
    assert_eq!(past.revert(0..2), ["Release service shop"]);

    assert_eq!(past.write(&[(SERVICE, None), owned(&[])]), ["Release service shop"]);
    assert_eq!(past.revert(2..3), ["Adopt service shop"]);
    assert_eq!(past.revert(1..3), ["Adopt www A 192.0.2.1"]);
    assert!(past.revert(0..3).is_empty());
}

#[test]
fn revert_releases_adopting_service_and_zone_move_is_a_delete() {
    let mut past = Past::default();
    assert_eq!(past.write(&[service("example.com", true)]), ["Adopt service shop"]);
    assert_eq!(past.revert(0..1), ["Release service shop"]);
    assert_eq!(past.write(&[service("example.org", true)]), ["Delete service shop"]);
}
