//! Tests of operations on single record sets and of listings, in the zone `example.com`.

use portolan_consensus::documents::encode;
use portolan_consensus::{Record, Space, State};
use portolan_dns::fixtures::{desired, key, zone};
use portolan_dns::{Desired, LineCode, Owned, RecordType, RecordValue, SetId};
use portolan_types::{ErrorKind, Revision};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, from_value, json};

use super::*;
use crate::{
    BindingIdentity, DesiredSets, NameDocument, OwnedSets, ServicesAt, SteeringError, ZoneCopy,
    keys,
};

fn checked(records: Value) -> Vec<Desired> {
    check_zone(&zone(), from_value(records).unwrap()).unwrap()
}

fn put<D: NameDocument>(state: &mut State, name: &str, document: &D) {
    let name = key(&format!("{name} A")).name;
    let record = Record { value: encode(document), created: Revision(1), modified: Revision(1) };
    let key = keys::at_name(D::PREFIX, &zone(), &name);
    state.set(Space::Steering, key.into(), Some(record));
}

fn stored(sets: &[Desired]) -> State {
    let mut state = State::default();
    for at_name in sets.chunk_by(|one, other| one.key.name == other.key.name) {
        let records = at_name.to_vec();
        put(&mut state, at_name[0].key.name.as_str(), &DesiredSets { records });
    }
    state
}

fn page(state: &State, filter: &SetFilter) -> Result<RecordSetPage, SteeringError> {
    read_page(state, &ZoneCopy::first(&zone()), filter, &|_, rtype| rtype.is("A"))
}

/// Lists all record sets that match a filter. Uses a page size of 1 to exercise the pagination.
fn listed(state: &State, filter: Value) -> Vec<String> {
    let mut filter: SetFilter = from_value(filter).unwrap();
    filter.limit = Some(1);
    let mut all = Vec::new();
    loop {
        let page = page(state, &filter).unwrap();
        all.extend(page.sets.iter().map(|set| {
            let name = set.unicode_name.as_ref().unwrap_or(&set.name);
            format!("{} {} {}", name.replace(".example.com", ""), set.rtype, set.line)
        }));
        filter.after = page.next;
        if filter.after.is_none() {
            assert_eq!(page.total, all.len());
            return all;
        }
    }
}

#[test]
fn a_search_finds_names_and_values_as_people_write_them() {
    let state = stored(&checked(json!([
        {"name": "@", "type": "TXT", "ttl": 1, "values": ["Café 你好"]},
        {"name": "网上商店", "type": "A", "ttl": 1, "values": ["192.0.2.1"]},
        {"name": "www", "type": "CNAME", "ttl": 1, "values": ["商店.example.net"]},
        {"name": "www2", "type": "A", "line": "CT", "ttl": 1, "values": ["192.0.21.1"]},
    ])));
    let (apex, shop) = ("example.com TXT default", "网上商店 A default");
    let (alias, second) = ("www CNAME default", "www2 A CT");
    for (find, expected) in [
        ("商店", vec![alias, shop]),
        ("商店。example.com", vec![shop]),
        (" WWW ", vec![alias, second]),
        ("www.example.com.", vec![alias]),
        ("192.0.2.", vec![shop]),
        ("café", vec![apex]),
        ("好", vec![apex]),
        ("@", vec![apex]),
        ("example", vec![alias]),
        ("content", vec![]),
    ] {
        assert_eq!(listed(&state, json!({"find": find})), expected, "{find}");
    }
    assert_eq!(listed(&state, json!({"name": "www"})), [alias]);
    assert_eq!(listed(&state, json!({"name": "ww"})), [""; 0]);
    for (field, wrong) in [("limit", json!(1_001)), ("after", json!("x")), ("line", json!("ct"))] {
        let error = page(&state, &from_value(json!({field: wrong})).unwrap()).unwrap_err();
        assert_eq!(error.at(), Some(field));
    }
}

#[test]
fn service_sets_are_listed_among_the_fixed_sets() {
    let mut state = stored(&[desired("a A", &["192.0.2.1"]), desired("m A CU", &["192.0.2.2"])]);
    let origin: BindingIdentity =
        from_value(json!({"binding": "own", "since": 1, "plugin": "local"})).unwrap();
    for name in ["m", "z"] {
        let services: ServicesAt = from_value(json!({"services": ["shop"]})).unwrap();
        put(&mut state, name, &services);
        let owned =
            Owned { last: Some(desired("a A", &["192.0.2.3"]).to_set().data), ..Owned::default() };
        let keys = ["A CU", "A", "TXT"].map(|rest| key(&format!("{name} {rest}")));
        let document = OwnedSets::new(&origin, keys.iter().map(|key| (key, &owned)));
        put(&mut state, name, &document.unwrap());
    }
    let steered = ["m A default", "z A CU", "z A default"];
    assert_eq!(listed(&state, json!({"source": "service"})), steered);
    assert_eq!(listed(&state, json!({"find": "2.3"})), steered);
    assert_eq!(listed(&state, json!({"source": "fixed"})), ["a A default", "m A CU"]);
    assert_eq!(listed(&state, json!({})).len(), 5);
}

#[test]
fn filter_on_stored_json_agrees_with_filter_on_decoded_sets() {
    // Fragments that look like the JSON fields of a stored record set.
    const PIECES: [&str; 9] = [
        "\"",
        "\\",
        "{\"key\":",
        "\"type\":\"A\"",
        "\"enabled\":false",
        "\"content\":\"",
        "x",
        "Y",
        "n",
    ];
    for seed in 0..100 {
        let mut random = StdRng::seed_from_u64(seed);
        let text = |random: &mut StdRng| String::from_iter(PIECES.sample(random, 2).copied());
        let mut sets = Vec::new();
        for place in ["a A CT", "a A", "a TXT", "a/b TXT", "a0 TXT CT"] {
            let mut set = desired(place, &[]);
            set.key.set_id = SetId::parse(&text(&mut random)).unwrap();
            for _ in 0..2 {
                set.values.push(RecordValue {
                    content: text(&mut random),
                    weight: None,
                    enabled: random.random_bool(0.8),
                });
            }
            sets.push(set);
        }
        let find = *["\"", "\\", "y", "type", "key\":"].choose(&mut random).unwrap();
        let filter = SetFilter {
            find: random.random_bool(0.5).then(|| find.to_owned()),
            rtype: random.random_bool(0.5).then(|| RecordType::parse("A").unwrap()),
            line: random.random_bool(0.3).then(LineCode::default_line),
            paused: random.random_bool(0.5).then(|| random.random()),
            ..SetFilter::default()
        };
        let fits = |set: &&Desired| {
            let has = |text: &String| {
                set.values.iter().any(|it| it.content.to_lowercase().contains(text))
            };
            let is_paused = set.values.iter().any(|value| !value.enabled);
            filter.find.iter().all(has)
                && filter.rtype.iter().all(|it| *it == set.key.rtype)
                && filter.line.iter().all(|it| *it == set.key.line)
                && filter.paused.iter().all(|it| *it == is_paused)
        };
        let found = page(&stored(&sets), &filter).unwrap().sets;
        let expected: Vec<&Desired> = sets.iter().filter(fits).collect();
        assert_eq!(found.len(), expected.len(), "seed {seed}");
        assert!(expected.iter().all(|set| found.iter().any(|it| it.is(&set.key))), "seed {seed}");
        assert_eq!(listed(&stored(&sets), json!(filter)).len(), found.len(), "seed {seed}");
    }
}

#[test]
fn patch_changes_only_the_fields_it_names() {
    let values = json!([{"content": "2001:db8::1", "weight": 5, "enabled": false}, "2001:db8::2"]);
    let current =
        checked(json!([{"name": "www", "type": "AAAA", "ttl": 60, "values": values}])).remove(0);
    let apply = |patch: Value, current: Option<&Desired>| {
        let after = SetOperation::Patch(from_value(patch).unwrap()).apply(
            &zone(),
            &key("www AAAA"),
            current,
        )?;
        Ok::<_, SteeringError>(after.map(|set| set.to_set().data.to_string()).unwrap_or_default())
    };
    for (patch, expected) in [
        (json!({"ttl": 5}), "5s 2001:db8::1 (weight 5) (disabled) 2001:db8::2"),
        (
            json!({"add": ["2001:DB8::1"], "initial_ttl": 9}),
            "60s 2001:db8::1 (weight 5) 2001:db8::2",
        ),
        (json!({"remove": ["2001:db8:0::1"], "add": ["::3"]}), "60s 2001:db8::2 ::3"),
        (json!({"values": ["::3"]}), "60s ::3"),
        (json!({"remove": ["2001:db8::1", "2001:db8::2"]}), ""),
    ] {
        assert_eq!(apply(patch, Some(&current)).unwrap(), expected);
    }
    assert_eq!(apply(json!({"add": ["::3"], "initial_ttl": 9}), None).unwrap(), "9s ::3");
    for (patch, current) in
        [(json!({"ttl": 5}), None), (json!({"remove": ["::3"]}), Some(&current))]
    {
        assert_eq!(apply(patch, current).unwrap_err().kind(), ErrorKind::NotFound);
    }
    let wrong = apply(json!({"add": ["::3", "1.2.3.4"]}), Some(&current)).unwrap_err();
    assert_eq!(wrong.at(), Some("add[1]"));
}

#[test]
fn response_body_can_be_put_back_only_at_its_own_path() {
    let set = desired("www A CT", &["192.0.2.1"]);
    let put = |at: &str, field: &str, value: Value| {
        let mut body = json!(RecordSetView::from(set.clone()));
        body[field] = value;
        SetOperation::Put(from_value(body).unwrap()).apply(&zone(), &key(at), None)
    };
    assert_eq!(put("www A CT", "name", json!("WWW")).unwrap(), Some(set.clone()));
    assert_eq!(put("www A", "ttl", json!(1)).unwrap_err().at(), Some("line"));
    assert_eq!(put("www A CT", "paused", json!(true)).unwrap_err().at(), Some("paused"));
}

#[test]
fn a_note_names_the_nearest_line_that_answers() {
    let beside =
        ["www A", "www CNAME CT", "www TXT CU"].map(|at| RecordSetView::from(desired(at, &["x"])));
    let note = |at: &str, views: &[LineCode]| instead_of(&key(at), &beside, views);
    assert!(
        note("www A CT-gd", &[]).ends_with("CNAME record set of www.example.com on the line CT")
    );
    assert!(note("www A CU", &[]).ends_with("A record set of www.example.com on the line default"));
    assert!(note("www A CU", &[key("www A CU").line]).contains("on the line CU get no A record"));
    assert!(instead_of(&key("www A"), &beside[..1], &[]).starts_with("clients get no A record"));
}
