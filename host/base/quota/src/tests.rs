use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::*;

const PATIENCE: Duration = Duration::from_secs(1_000);
const SECOND: Duration = Duration::from_secs(1);

fn rate(requests: u32, seconds: u32) -> Rate {
    Rate {
        requests: requests.try_into().unwrap(),
        seconds: seconds.try_into().unwrap(),
        burst: None,
    }
}

/// Asks the quota for permission to send one request at each of the times in `asked_ms`. Returns when each was allowed,
/// in milliseconds since the start.
async fn departures(rates: &[Rate], asked_ms: &[u64]) -> Vec<u128> {
    let account = Arc::<Quotas>::default().account(Priority::Failover, 0);
    let (start, mut sent) = (Instant::now(), Vec::new());
    for ms in asked_ms {
        sleep_until(start + Duration::from_millis(*ms)).await;
        account.take(rates, PATIENCE).await.unwrap();
        sent.push(start.elapsed().as_millis());
    }
    sent
}

#[tokio::test(start_paused = true)]
async fn no_window_has_more_than_the_quota_wherever_it_begins() {
    let asked = [0, 900, 900, 900, 950, 2_500, 2_500];
    let sent = departures(&[rate(3, 1)], &asked).await;
    assert_eq!(sent, [0, 900, 900, 1_000, 1_900, 2_500, 2_500]);
}

#[tokio::test(start_paused = true)]
async fn a_quota_with_a_burst_refills_one_request_at_a_time() {
    let bucket = Rate { burst: NonZeroU32::new(3), ..rate(60, 60) };
    let sent = departures(&[bucket], &[0, 0, 0, 0, 0, 9_000, 9_000, 9_000, 9_000]).await;
    assert_eq!(sent, [0, 0, 0, 1_000, 2_000, 9_000, 9_000, 9_000, 10_000]);
}

#[tokio::test(start_paused = true)]
async fn the_strictest_of_several_quotas_counts() {
    let sent = departures(&[rate(2, 1), rate(3, 60)], &[0; 5]).await;
    assert_eq!(sent, [0, 0, 1_000, 60_000, 60_000]);
}

#[tokio::test(start_paused = true)]
async fn the_operators_limit_replaces_the_declared_quotas() {
    let own = rates(&[rate(1, 3_600)], NonZeroU32::new(2));
    assert_eq!(departures(&own, &[0; 3]).await, [0, 0, 1_000]);
    assert_eq!(departures(&[], &[0; 100]).await, [0; 100]);
}

#[tokio::test(start_paused = true)]
async fn routine_requests_leave_a_reserve_and_a_refused_request_is_not_counted() {
    let (quotas, rates) = (Arc::<Quotas>::default(), [rate(10, 60)]);
    let used_up = Err(QuotaExhausted { rate: rates[0], wait: 60 * SECOND });
    for (priority, room) in [(Priority::Change, 8), (Priority::Failover, 2)] {
        let account = quotas.account(priority, 0);
        for _ in 0..room {
            assert_eq!(account.take(&rates, SECOND).await, Ok(Duration::ZERO));
        }
        assert_eq!(account.take(&rates, SECOND).await, used_up);
    }
}

#[tokio::test(start_paused = true)]
async fn prepaid_requests_count_once_and_unused_ones_are_refunded() {
    // With this quota, routine work may send one request a second, and 10 at once.
    let (quotas, rates) = (Arc::<Quotas>::default(), [rate(100, 60)]);
    let first = quotas.account(Priority::Failover, 0);
    first.take(&rates, SECOND).await.unwrap();
    let account = quotas.account(Priority::Change, 30);
    for _ in 0..12 {
        account.take(&rates, SECOND).await.unwrap();
    }
    assert_eq!(quotas.wait_for_routine(1), 20 * SECOND);
    drop(account);
    assert_eq!(quotas.wait_for_routine(1), 2 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn a_failover_waits_exactly_as_long_as_predicted() {
    for (burst, requests) in [(0, 3), (0, 4), (0, 11), (4, 2), (4, 11)] {
        let rates = [Rate { burst: NonZeroU32::new(burst), ..rate(5, 10) }];
        let quotas = Arc::<Quotas>::default();
        let account = quotas.account(Priority::Failover, 0);
        for _ in 0..2 {
            account.take(&rates, PATIENCE).await.unwrap();
            sleep(SECOND).await;
        }
        let (foretold, start) = (quotas.wait_for_failover(requests), Instant::now());
        for _ in 0..requests {
            account.take(&rates, PATIENCE).await.unwrap();
        }
        assert_eq!(start.elapsed(), foretold, "{burst} {requests}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_quota_for_one_kind_keeps_a_reserve_and_does_not_delay_other_kinds() {
    let (quotas, rates) = (Arc::<Quotas>::default(), [rate(1_000, 300)]);
    let lists = KindRate { method: None, url_has: "/list".into(), rate: rate(60, 60) };
    for (priority, room) in [(Priority::Plan, 48), (Priority::Failover, 12)] {
        let account = quotas.account(priority, 0);
        for _ in 0..room {
            assert_eq!(account.take_of(&rates, &[&lists], SECOND).await, Ok(Duration::ZERO));
        }
        assert_eq!(account.take_of(&rates, &[&lists], SECOND).await.unwrap_err().rate, lists.rate);
        assert_eq!(account.take(&rates, SECOND).await, Ok(Duration::ZERO));
    }
}
