//! Tests with Hetzner actions (asynchronous API operations) that take seconds. The stub server counts their duration in
//! requests, and the plugin polls once per second.

use portolan_plugin::{
    Host, Provider,
    dns::{Change, Error, Outcome, RecordSet},
    testing::{create, delete, set, update},
};
use portolan_vendors::bench::{address, www};

use crate::bench::{Bench, ZONE, bench, records, writes};

fn creates(count: usize) -> Vec<Change> {
    let name = |number| format!("n{number}.example.com");
    (0..count).map(|number| create(address(&name(number), "192.0.2.1"))).collect()
}

/// Makes changes that must succeed, and returns how many seconds that took.
fn timed(bench: &Bench, changes: Vec<Change>) -> u64 {
    let (start, count) = (bench.host.now().seconds, changes.len());
    assert_eq!(bench.apply(changes), vec![Ok(Outcome::Applied); count]);
    bench.host.now().seconds - start
}

#[tokio::test(flavor = "multi_thread")]
async fn no_call_waits_for_an_action() {
    let bench = bench().await;
    bench.vendor.actions_take(17);
    let start = bench.host.now().seconds;
    let results = bench.provider.apply(&bench.host, ZONE, creates(8)).unwrap();
    let is_pending = |result| matches!(result, &Ok(Outcome::Pending(_)));
    assert!(results.iter().all(is_pending), "{results:?}");
    assert_eq!(bench.host.now().seconds, start);
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_run_side_by_side_if_the_service_is_guessed_to_allow_it() {
    let bench = bench().await;
    bench.vendor.lock_no_zones();
    bench.vendor.actions_take(17);
    assert!(timed(&bench, creates(8)) <= 17);
    assert_eq!(writes(&bench, 0).len(), 8);
    assert_eq!(records(&bench.vendor, "n7", "A"), ["192.0.2.1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_take_turns_if_the_zone_is_guessed_to_be_locked() {
    let bench = bench().await;
    bench.vendor.actions_take(5);
    assert!(timed(&bench, creates(8)) <= 8 * 4);
    assert_eq!(writes(&bench, 0).len(), 8 + 1, "one request finds the lock");
    assert_eq!(records(&bench.vendor, "n7", "A"), ["192.0.2.1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_whose_turn_comes_too_late_is_not_sent() {
    let bench = bench().await;
    bench.vendor.actions_take(18);
    let results = bench.apply(creates(4));
    assert_eq!(results[..3], vec![Ok(Outcome::Applied); 3]);
    assert!(matches!(results[3], Err(Error::Transient(_))), "{results:?}");
    assert_eq!(bench.vendor.rrset("n3", "A"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn steps_that_depend_on_each_other_keep_their_order() {
    let bench = bench().await;
    bench.vendor.lock_no_zones();
    bench.vendor.actions_take(5);
    let old = www(&["192.0.2.1"]);
    let new = RecordSet { ttl: 60, ..www(&["192.0.2.2"]) };
    timed(&bench, vec![create(old.clone())]);
    timed(&bench, vec![update(old, new.clone())]);
    assert_eq!(bench.only("www.example.com"), new);

    let alias = set("www.example.com", "CNAME", &["web.example.net"]);
    let exchange = vec![create(alias), delete(new)];
    bench.vendor.fail_next_action("server_error", "because");
    let since = bench.now();
    assert!(bench.apply(exchange.clone()).iter().all(Result::is_err));
    assert_eq!(writes(&bench, since), ["DELETE /www/A"]);
    timed(&bench, exchange);
    assert_eq!(records(&bench.vendor, "www", "CNAME"), ["web.example.net."]);
}
