//! Tests the provider's error handling against a stub of the service.

use std::time::{SystemTime, UNIX_EPOCH};

use portolan_hetzner::Hetzner;
use portolan_plugin::{
    Provider,
    dns::{Change, Error, Outcome, RecordSet, Throttle},
    settings,
    testing::{TestHost, create, delete, set, update},
};
use portolan_vendors::{
    Answer, Fault, HetznerRrSet, Trouble, Vendor, When,
    bench::{host, www},
};
use serde_json::json;

use crate::bench::{Bench, ZONE, bench, writes};

/// A fault that makes the stub refuse a request with this status and error code.
fn refusal(status: u16, code: &str) -> Fault {
    let error = json!({ "code": code, "message": "because", "details": null });
    Fault::Refuse(Answer::json(status, &json!({ "error": error })))
}

fn address(name: &str) -> RecordSet {
    set(&format!("{name}.example.com"), "A", &["192.0.2.1"])
}

/// Applies changes, and injects the fault into the read or write that follows `good` successful ones.
fn apply_with(
    bench: &Bench,
    (good, when, fault): (usize, When, Fault),
    changes: Vec<Change>,
) -> Vec<Result<Outcome, Error>> {
    let host = bench.before(when, good, || bench.vendor.next(When::Any, fault));
    bench.apply_on(&host, changes)
}

#[tokio::test(flavor = "multi_thread")]
async fn server_error_is_unknown_after_a_write_only() {
    let bench = bench().await;
    let error = json!({ "error": { "code": "server_error", "message": "because" } });
    bench.vendor.next(When::Writes, Fault::Disguise(Answer::json(500, &error)));
    let results = bench.apply(vec![create(address("www"))]);
    assert!(
        matches!(&results[0], Err(Error::UnknownOutcome(text)) if text.contains("server_error")),
        "{results:?}"
    );
    assert_eq!(bench.apply(vec![create(address("www"))]), [Ok(Outcome::Already)]);
    bench.vendor.next(When::Reads, refusal(500, "server_error"));
    let read = bench.provider.read(&bench.host, ZONE, None, None);
    assert!(matches!(read, Err(Error::Transient(_))), "{read:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_action_that_fails_says_why() {
    let bench = bench().await;
    for (code, expected) in [
        ("invalid_input", "Invalid"),
        ("resource_limit_exceeded", "Quota"),
        // These codes give an unknown outcome, because the service had started to apply the change and does not say how
        // far it got.
        ("conflict", "UnknownOutcome"),
        ("server_error", "UnknownOutcome"),
    ] {
        bench.vendor.fail_next_action(code, "because");
        let results = bench.apply(vec![create(address("www"))]);
        let shown = format!("{results:?}");
        assert!(shown.contains(expected) && shown.contains(code), "{shown}");
    }
    assert_eq!(bench.apply(vec![create(address("www"))]), [Ok(Outcome::Applied)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_action_is_followed_through_failures_unless_the_service_denies_it() {
    let bench = bench().await;
    // Inject the fault into the second read request that the plugin sends while it applies a change. That request polls
    // the change's progress. The first one fetches the record sets.
    let checked =
        |name, fault| apply_with(&bench, (1, When::Reads, fault), vec![create(address(name))]);
    assert_eq!(checked("x", refusal(503, "unavailable")), [Ok(Outcome::Applied)]);
    assert_eq!(checked("y", Fault::Silence), [Ok(Outcome::Applied)]);
    let results = checked("z", refusal(404, "not_found"));
    assert!(
        matches!(&results[0], Err(Error::UnknownOutcome(text)) if text.contains("not be followed")),
        "{results:?}"
    );
    // The vendor throttles the request that polls the status of the first change. That change is polled again later,
    // and the remaining changes are not sent.
    let since = bench.now();
    let results = apply_with(
        &bench,
        (2, When::Reads, refusal(429, "rate_limit_exceeded")),
        vec![create(address("a")), create(address("b"))],
    );
    assert_eq!(results[0], Ok(Outcome::Applied));
    assert!(matches!(results[1], Err(Error::Throttled(_))), "{results:?}");
    assert_eq!(writes(&bench, since), ["POST "]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_between_contents_and_ttl_never_claims_that_nothing_was_changed() {
    let bench = bench().await;
    for (number, fault) in
        [refusal(423, "locked"), refusal(409, "conflict"), refusal(503, "maintenance"), Fault::Cut]
            .into_iter()
            .enumerate()
    {
        let old = address(&format!("n{number}"));
        let mut new = set(&old.key.name, "A", &["192.0.2.2"]);
        new.ttl = 60;
        bench.apply(vec![create(old.clone())]);
        let change = vec![update(old, new.clone())];
        let results = apply_with(&bench, (1, When::Writes, fault), change);
        assert!(
            matches!(&results[0], Err(Error::UnknownOutcome(text)) if text.starts_with("after 1 of 2 steps")),
            "{results:?}"
        );
        // The set's values were written before the error. If its TTL was not, a second attempt completes the change.
        let standing = bench.only(&new.key.name);
        assert_eq!(standing.values, new.values);
        if standing.ttl != new.ttl {
            assert_eq!(bench.apply(vec![update(standing, new)]), [Ok(Outcome::Applied)]);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retryable_refusals_are_transient() {
    let bench = bench().await;
    for (status, code) in
        [(423, "locked"), (409, "conflict"), (503, "maintenance"), (503, "unavailable")]
    {
        bench.vendor.next(When::Writes, refusal(status, code));
        let results = bench.apply(vec![create(address("www"))]);
        assert!(
            matches!(&results[0], Err(Error::Transient(text)) if text.contains(code)),
            "{results:?}"
        );
    }
    assert_eq!(bench.vendor.rrset("www", "A"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_write_gives_already_or_stale() {
    let bench = bench().await;
    let theirs =
        |ttl: u32| HetznerRrSet { ttl: Some(ttl), ..HetznerRrSet::new("www", "A", &["192.0.2.1"]) };
    // The read shows the expected state, and someone else changes the zone before the write.
    let race = |change: Change, act: &dyn Fn()| {
        let racing = bench.after(When::Any, 0, act);
        bench.apply_on(&racing, vec![change]).remove(0)
    };
    let same = || bench.vendor.insert(theirs(600));
    assert_eq!(race(create(address("www")), &same), Ok(Outcome::Already));
    bench.vendor.remove("www", "A");
    let other = || bench.vendor.insert(theirs(61));
    assert_eq!(race(create(address("www")), &other), Ok(Outcome::Stale));

    bench.vendor.insert(theirs(600));
    let gone = |change: Change| race(change, &|| bench.vendor.remove("www", "A"));
    assert_eq!(gone(delete(address("www"))), Ok(Outcome::Already));
    bench.vendor.insert(theirs(600));
    let new = www(&["192.0.2.2"]);
    assert_eq!(gone(update(address("www"), new)), Ok(Outcome::Stale));
}

#[tokio::test(flavor = "multi_thread")]
async fn throttling_ends_the_work_of_a_call_and_says_until_when() {
    let bench = bench().await;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    bench.host.set_time(now.as_secs());
    let told = |error: &Error| match error {
        Error::Throttled(Throttle { retry_after_ms, .. }) => *retry_after_ms,
        other => panic!("{other:?} is not throttled"),
    };
    for (asked, expected) in [
        (None, None),
        (Some(7), Some(6_000..=8_000)),
        // The vendor says that its hourly quota is fully restored only in 3,000 s. The plugin caps the wait, because
        // part of the quota becomes available much sooner.
        (Some(3_000), Some(60_000..=60_000)),
    ] {
        let fits = |told: Option<u32>| match (&expected, told) {
            (None, None) => true,
            (Some(range), Some(told)) => range.contains(&told),
            _ => false,
        };
        bench.vendor.trouble(When::Reads, Trouble::Throttled(asked));
        let read = bench.provider.read(&bench.host, ZONE, None, None);
        assert!(fits(told(&read.unwrap_err())), "{asked:?}");

        bench.vendor.trouble(When::Writes, Trouble::Throttled(asked));
        let since = bench.now();
        let changes = ["a", "b", "c"].map(|name| create(address(name)));
        let results = bench.apply(changes.to_vec());
        for result in results {
            assert!(fits(told(&result.unwrap_err())), "{asked:?}");
        }
        assert_eq!(writes(&bench, since), ["POST "]);
    }
    assert_eq!(bench.vendor.rrset("a", "A"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_after_takes_precedence_over_ratelimit_reset() {
    let bench = bench().await;
    let error = json!({ "error": { "code": "rate_limit_exceeded", "message": "slow" } });
    let answer = Answer::json(429, &error)
        .header("retry-after", "3")
        .header("ratelimit-reset", "9999999999");
    bench.vendor.next(When::Any, Fault::Refuse(answer));
    let zones = bench.provider.zones(&bench.host, None);
    assert!(
        matches!(&zones, Err(Error::Throttled(throttle)) if throttle.retry_after_ms == Some(3_000)),
        "{zones:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_of_the_account_or_zone_fail_the_whole_call() {
    let bench = bench().await;
    let apply = |host: &TestHost, zone: &str| {
        bench.provider.apply(host, zone, vec![create(address("www"))])
    };
    let wrong = apply(&host(&bench.vendor.wrong_binding()), ZONE);
    assert!(
        matches!(&wrong, Err(Error::Auth(text)) if text.contains("unauthorized") && text.contains("c-")),
        "{wrong:?}"
    );
    assert!(matches!(apply(&TestHost::on_loopback(), ZONE), Err(Error::Denied(_))));
    for read in [
        bench.provider.read(&bench.host, "example.org", None, None),
        bench.provider.read(&bench.host, "example.org", Some("example.org"), None),
    ] {
        assert!(
            matches!(&read, Err(Error::NotFound(text)) if text.contains("example.org")),
            "{read:?}"
        );
    }
    let copied = bench.provider.read(&bench.host, "copied.example", None, None);
    assert!(
        matches!(&copied, Err(Error::Unsupported(text)) if text.contains("incorrect_zone_mode")),
        "{copied:?}"
    );
    let nobody: Hetzner = settings(r#"{"endpoint": "http://127.0.0.1:9"}"#).unwrap();
    assert!(matches!(nobody.zones(&bench.host, None), Err(Error::Transient(_))));
    assert_eq!(bench.vendor.rrset("www", "A"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_that_may_only_read_is_tried_once() {
    let bench = bench().await;
    let since = bench.now();
    let changes = ["a", "b"].map(|name| create(address(name))).to_vec();
    let reader = bench.vendor.binding();
    let reader = reader.with_credential("token", bench.vendor.read_only_token());
    let results = bench.apply_on(&host(&reader), changes);
    let told = |result: &Result<Outcome, Error>| matches!(result, Err(Error::Auth(text)) if text.contains("Read & Write"));
    assert!(results.iter().all(told), "{results:?}");
    assert_eq!(writes(&bench, since), ["POST "]);
}
