use std::{env, fs};

use portolan_access::{Scope, Target, Verb};
use portolan_api_types::desired::StateDiff;
use portolan_types::Message;
use serde_json::{Value, json};

use crate::plan::{Denial, Plan, Stored, plan};
use crate::schema;
use crate::steps::{Action, steps};
use crate::wanted::Wanted;

fn wanted(state: &Value) -> Wanted {
    Wanted::parse(state.as_object().unwrap().clone())
}

/// The store after `state` was applied to an empty group.
fn stored(state: &Value) -> Stored {
    let (wanted, mut stored) = (wanted(state), Stored::default());
    assert_eq!(wanted.problems, []);
    for (key, entries) in wanted.sections {
        let entries = entries.into_iter().filter_map(|(name, it)| Some((name, it.entry?)));
        stored.sections.insert(key, entries.collect());
    }
    for (zone, records) in wanted.records {
        let sets = records.sets.into_values().map(|(_, set)| set);
        stored.records.insert(zone, (sets.collect(), Default::default()));
    }
    stored
}

fn planned_for(denial: Denial<'_>, before: &Value, after: &Value, prune: bool) -> Plan {
    let plan = plan(wanted(after), stored(before), prune, denial);
    assert_eq!(plan.diff.problems, []);
    plan
}

fn planned(before: &Value, after: &Value, prune: bool) -> Plan {
    planned_for(&|_, _, _| None, before, after, prune)
}

fn names(diff: &StateDiff) -> Vec<&str> {
    diff.changes.iter().map(|it| it.name.as_str()).collect()
}

fn set(name: &str, rtype: &str, value: &str) -> Value {
    json!({"name": name, "type": rtype, "ttl": 60, "values": [value]})
}

#[test]
fn the_published_schema_is_current() {
    let copy = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/desired-state.schema.json");
    let text = format!("{:#}\n", schema());
    if env::var_os("PORTOLAN_OPENAPI").is_some() {
        fs::write(copy, &text).unwrap();
    }
    assert!(fs::read_to_string(copy).unwrap() == text, "run `make openapi`");
}

#[test]
fn defaults_order_and_spelling_are_no_drift() {
    let short = json!({
        "providers": {"p": {"plugin": "x", "zones": ["a.cn", "例子.cn"], "hosts": ["h.example", "i.example"]}},
        "sites": {"a": {"lines": ["CT", "CU"], "fallback": "none", "addresses": {"ipv6": ["2001:db8::1", "2001:db8::2"]}}},
        "services": {"s": {"zone": "a.cn", "record": "www"}},
        "zones": {"a.cn": {"records": [set("@", "MX", "10 mail.a.cn")]}},
        "line_sources": {"l": {"url": "https://h.example/"}},
        "webhooks": {"w": {"url": "https://h.example/t"}},
        "roles": {"r": {"rules": [{"scope": "dns", "verbs": ["read", "write"], "only": ["a", "b"]}]}},
        "clusters": {"n/c": {}},
    });
    let long = json!({
        "providers": {"p": {
            "plugin": "x", "zones": ["xn--fsqu00a.cn", "A.cn."], "settings": {}, "verify": {},
            "hosts": [{"url": "i.example"}, "h.example"],
        }},
        "sites": {"a": {
            "name": "a", "lines": [{"line": "CU", "priority": 100}, "CT"], "fallback": null, "min_healthy": 1,
            "addresses": {"ipv6": ["2001:DB8:0::2", "2001:db8::1"]},
        }},
        "services": {"s": {"zone": "A.cn", "record": "WWW.a.cn.", "ttl": 60, "types": ["AAAA", "A"], "target": {"sites": "all"}}},
        "zones": {"a.CN": {"dnssec": false, "ttl": 60, "records": [
            {"name": "a.cn.", "type": "mx", "line": "default", "values": [{"content": "10 Mail"}]},
        ]}},
        "line_sources": {"l": {"url": "https://H.example", "interval_ms": 86_400_000}},
        "webhooks": {"w": {"url": "set", "format": "generic", "kinds": []}},
        "roles": {"r": {"description": "", "rules": [{"scope": "dns", "verbs": ["write", "read"], "only": ["b", "a"]}]}},
        "clusters": {"n/c": {"settings": {"failover_after": null}}},
    });
    assert_eq!(planned(&short, &long, true).diff.changes, []);
}

#[test]
fn all_problems_are_found_and_none_quotes_a_secret() {
    let problems = wanted(&json!({
        "sitez": {},
        "sites": {"a": {"wieght": 1, "member": "one", "lines": ["CT"]}},
        "providers": {"p": {"plugin": "x", "credentials": "s3cret"}, "q": {"plugin": "x", "credentials": {"k": ["s3cret"]}}},
        "zones": {"A.cn": {"records": [set("a", "A", "no"), set("b", "A", "192.0.2.1"), set("B", "A", "192.0.2.2")]}, "a.cn": {}},
    }))
    .problems;
    let expected = [
        "providers/p/credentials",
        "providers/q/credentials/k",
        "sites/a/member",
        "sites/a/wieght",
        "sitez",
        "zones/A.cn/records/0/values/0",
        "zones/A.cn/records/2",
        "zones/a.cn",
    ];
    assert_eq!(Vec::from_iter(problems.iter().map(|it| it.path.join("/"))), expected);
    assert!(!json!(problems).to_string().contains("s3cret"));
}

#[test]
fn pruning_stays_within_what_the_files_name_and_spares_gateways() {
    let service = |zone: &str| json!({"zone": zone, "record": "www"});
    let before = json!({
        "sites": {"a": {}},
        "services": {"ours": service("a.cn"), "theirs": service("b.cn")},
        "zones": {"b.cn": {"records": [set("x", "A", "192.0.2.1")]}, "a.cn": {"records": [
            set("_acme-challenge.x", "TXT", "token"),
            set("_line-ct._owner_a._any.app", "TXT", "heritage=external-dns,external-dns/owner=k"),
            set("*.app", "A", "192.0.2.1"),
            set("*.app", "TXT", "ours"),
            set("cname-api", "TXT", "heritage=external-dns,external-dns/owner=k"),
            set("api", "CNAME", "lb.example"),
            set("pod.k8s", "A", "192.0.2.1"),
        ]}},
    });
    let after = json!({"services": {}, "zones": {"a.cn": {"records": [], "ignore": ["*.k8s"]}}});
    assert_eq!(names(&planned(&before, &after, true).diff), ["ours", "*.app.a.cn TXT"]);
    let kept = planned(&before, &after, false).diff;
    assert_eq!((kept.changes.len(), kept.unlisted.len()), (0, 2));
}

#[test]
fn a_changed_secret_is_reported_only_to_a_client_that_may_write_it() {
    let state =
        |secret: &str| json!({"providers": {"p": {"plugin": "x", "credentials": {"key": secret}}}});
    let changed = planned(&state("old"), &state("s3cret"), false).diff;
    assert_eq!(changed.changes[0].secrets, ["credentials.key"]);
    assert!(!json!(changed).to_string().contains("s3cret"));

    let reader = |_: Scope, verb: Verb, _: Target<'_>| (verb == Verb::Write).then(Message::default);
    let unseen = planned_for(&reader, &state("old"), &state("s3cret"), false).diff;
    assert_eq!((unseen.changes.len(), unseen.notes.len()), (0, 1));
    assert_eq!(unseen.fingerprint, changed.fingerprint);
    assert_eq!(planned(&json!({}), &state("set"), false).diff.obstacles.len(), 1);
}

#[test]
fn the_outcome_is_stable_during_an_apply_and_the_fingerprint_is_not() {
    let state = |a: u32, b: u32, c: u32| json!({"sites": {"a": {"weight": a}, "b": {"weight": b}, "c": {"weight": c}}});
    let files = json!({"sites": {"a": {"weight": 2}, "b": {"weight": 2}}});
    let [first, half_done, edited, beside] =
        [state(1, 1, 1), state(2, 1, 1), state(3, 1, 1), state(1, 1, 3)]
            .map(|it| planned(&it, &files, false).diff);
    assert!(first.outcome == half_done.outcome && first.outcome != beside.outcome);
    for other in [half_done, edited, beside] {
        assert_ne!(first.fingerprint, other.fingerprint);
    }
}

#[test]
fn all_changes_at_the_name_of_a_service_form_one_step() {
    let service = |record: &str| json!({"zone": "a.cn", "record": record});
    let before = json!({
        "sites": {"old": {}},
        "services": {"moves": service("x"), "gone": service("z")},
        "zones": {"a.cn": {"records": [set("y", "A", "192.0.2.1"), set("link", "CNAME", "z")]}},
    });
    let after = json!({
        "sites": {"new": {}},
        "services": {"moves": service("y"), "heir": service("x")},
        "zones": {"a.cn": {"records": [set("link", "CNAME", "x")]}},
    });
    let plan = planned(&before, &after, true);
    let name = |action: &Action<'_>| match action {
        Action::SectionEntry(change) => change.name.clone(),
        Action::Sets(_, sets) => sets[0].key.to_string(),
    };
    let steps = steps(&plan);
    let steps = steps.iter().map(|step| Vec::from_iter(step.0.iter().map(name)).join(", "));
    let expected = ["new", "y.a.cn A, moves, heir", "link.a.cn CNAME", "gone", "old"];
    assert_eq!(Vec::from_iter(steps), expected);
}
