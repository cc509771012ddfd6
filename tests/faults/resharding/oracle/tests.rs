//! The limits of the oracle's excuses, which no planted defect can hit exactly.

use portolan_tests::Flavour;
use serde_json::json;

use super::*;
use crate::scenario::Operation;

fn scenario() -> Scenario {
    Scenario::plain(Flavour::Redis7, Operation::Migrate)
}

/// A finished move after which so many old keys are missing.
fn losing(keys: usize) -> Findings {
    let size = [Figures { slots: 100, keys: 5_000, bytes: 1 << 20 }; 2];
    let audit = Audit { missing_old: vec![String::new(); keys], ..Audit::default() };
    Findings { audit, accepted: size, moved: size, ..Findings::default() }
}

#[test]
fn a_count_must_cover_the_loss() {
    assert_eq!(judge(&scenario(), &Findings { reported: 10, ..losing(10) }), []);
    let harms = judge(&scenario(), &Findings { reported: 9, ..losing(10) });
    assert!(matches!(harms[..], [Harm::UnreportedLoss(_)]), "{harms:?}");
}

#[test]
fn only_new_keys_in_the_slots_of_a_lost_step_may_exceed_its_count() {
    let harms = |reported, fresh: &str| {
        let mut found = Findings { reported, lost_step: Some(0..=5_000), ..losing(10) };
        found.audit.missing_fresh.push(fresh.to_owned());
        judge(&scenario(), &found).len()
    };
    assert_eq!(["b", "a"].map(hash_slot), [3_300, 15_495]);
    assert_eq!([harms(10, "b"), harms(9, "b"), harms(10, "a")], [0, 1, 1]);
}

#[test]
fn no_count_excuses_more_than_one_step() {
    let lost = STEP_KEYS + 1;
    let harms = judge(&scenario(), &Findings { reported: lost, ..losing(lost) });
    assert_eq!(harms, [Harm::MoreThanOneStepLost(lost)]);
}

#[test]
fn consent_excuses_only_the_keys_that_servers_have_evicted() {
    let cache = Scenario { accepts_evictions: true, eviction_policy: "allkeys-lru", ..scenario() };
    assert_eq!(judge(&cache, &Findings { evicted: 3_000, ..losing(3_000) }), []);
    let harms = judge(&cache, &Findings { evicted: 2_999, ..losing(3_000) });
    assert!(matches!(harms[..], [Harm::UnreportedLoss(_)]), "{harms:?}");
}

#[test]
fn only_the_step_under_way_may_follow_a_pause() {
    let after = |keys_until_rest| {
        let stop = Some(Stop { keys_until_rest, ..Stop::default() });
        judge(&scenario(), &Findings { stop, ..losing(0) })
    };
    assert_eq!(after(STEP_KEYS), []);
    assert!(matches!(after(STEP_KEYS + 1)[..], [Harm::DidNotStop(_)]));
}

#[test]
fn a_count_of_a_masters_own_writes_is_no_count_of_keys() {
    let event = |amount: &str| {
        let text = format!("shard 1 has lost {amount}: its master has died");
        let event = json!({"number": 1, "at_ms": 1, "kind": "writes-lost", "text": text});
        serde_json::from_value(event).unwrap()
    };
    let events = ["at least 7 keys", "at least 900 bytes", "up to 50 writes"].map(event);
    assert_eq!(reported_keys(&events), 7);
}
