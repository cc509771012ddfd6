//! Throttles failed logins: each further refusal for an address is delayed longer, and an address is audited at most
//! once a minute.
//!
//! A token has 256 bits and cannot be guessed. Throttling only keeps attackers from wasting the daemon's time and
//! flooding its log and audit.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use parking_lot::Mutex;
use portolan_types::ToMessage;
use tokio::time::{Instant, sleep};

/// The delay before an address's first failed login is refused. It doubles with each further failure.
const FIRST_WAIT: Duration = Duration::from_millis(100);
/// The maximum delay before a failed login is refused.
const LONGEST_WAIT: Duration = Duration::from_secs(5);
/// The maximum number of failed logins of one address that are delayed at the same time. Further ones are refused at
/// once.
const MOST_WAITING: usize = 16;
/// After this long without a failed login, an address's delay is reset.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);
/// The minimum interval between audit entries for the failed logins of one address.
const REPORTED_EVERY: Duration = Duration::from_secs(60);
/// The maximum number of addresses whose failed logins are remembered.
const MOST_ADDRESSES: usize = 4_096;

/// The recent failed logins of each address.
#[derive(Debug, Default)]
pub(crate) struct Logins(Mutex<HashMap<IpAddr, Failures>>);

#[derive(Debug)]
struct Failures {
    count: u32,
    waiting: usize,
    last: Instant,
    reported: Option<Instant>,
}

/// The error for an address that already has too many failed logins waiting for their delayed refusal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("too many wrong tokens came from this address; try again in a few seconds")]
#[message("access-too-many-logins")]
pub struct LoginThrottled;

impl Logins {
    /// Delays the refusal of a wrong credential. Valid credentials from the same address are never delayed.
    pub(crate) async fn slow_down(&self, address: IpAddr) -> Result<(), LoginThrottled> {
        let network = network(address);
        let wait = self.with(network, |failures| {
            if failures.waiting >= MOST_WAITING {
                return None;
            }
            let doubled = FIRST_WAIT.saturating_mul(1 << failures.count.min(16));
            failures.count += 1;
            failures.waiting += 1;
            Some(doubled.min(LONGEST_WAIT))
        });
        let wait = wait.ok_or(LoginThrottled)?;
        // The guard frees the slot even if the client disconnects and this future is dropped.
        let _waiting = RefusalSlot(self, network);
        sleep(wait).await;
        Ok(())
    }

    /// Whether a failed login from this address should be audited. True at most once a minute per address.
    pub(crate) fn is_news(&self, address: IpAddr) -> bool {
        let now = Instant::now();
        self.with(network(address), |failures| {
            let is_news =
                failures.reported.is_none_or(|at| now.duration_since(at) >= REPORTED_EVERY);
            if is_news {
                failures.reported = Some(now);
            }
            is_news
        })
    }

    fn with<T>(&self, network: IpAddr, change: impl FnOnce(&mut Failures) -> T) -> T {
        let now = Instant::now();
        let mut all = self.0.lock();
        if all.len() >= MOST_ADDRESSES && !all.contains_key(&network) {
            make_room(&mut all, now);
        }
        let failures = all.entry(network).or_insert(Failures {
            count: 0,
            waiting: 0,
            last: now,
            reported: None,
        });
        if now.duration_since(failures.last) >= FORGOTTEN_AFTER {
            failures.count = 0;
        }
        failures.last = now;
        change(failures)
    }
}

/// Frees space in the table of failed logins by removing expired entries, or else the oldest entry.
fn make_room(all: &mut HashMap<IpAddr, Failures>, now: Instant) {
    all.retain(|_, failures| now.duration_since(failures.last) < FORGOTTEN_AFTER);
    if all.len() < MOST_ADDRESSES {
        return;
    }
    let oldest = all.iter().min_by_key(|(_, failures)| failures.last);
    if let Some(oldest) = oldest.map(|(address, _)| *address) {
        all.remove(&oldest);
    }
}

/// The network that an address is counted under: its /64 for IPv6, which one customer usually owns entirely, and the
/// address itself for IPv4.
pub(crate) fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        v4 => v4,
    }
}

/// A guard that counts one failed login from a client network while its refusal is being delayed. Dropping the guard
/// ends the count.
struct RefusalSlot<'a>(&'a Logins, IpAddr);

impl Drop for RefusalSlot<'_> {
    fn drop(&mut self) {
        if let Some(failures) = self.0.0.lock().get_mut(&self.1) {
            failures.waiting = failures.waiting.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    fn address(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    /// Measures how long a failed login from this address is delayed.
    async fn refused(logins: &Logins, from: &str) -> Duration {
        let began = Instant::now();
        logins.slow_down(address(from)).await.unwrap();
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn the_delay_doubles_with_each_failure_and_resets_after_a_pause() {
        let logins = Logins::default();
        let mut waits = Vec::new();
        for _ in 0..8 {
            waits.push(refused(&logins, "192.0.2.1").await.as_millis());
        }
        assert_eq!(waits, [100, 200, 400, 800, 1600, 3200, 5000, 5000]);
        assert_eq!(refused(&logins, "192.0.2.2").await, FIRST_WAIT);
        sleep(FORGOTTEN_AFTER).await;
        assert_eq!(refused(&logins, "192.0.2.1").await, FIRST_WAIT);
    }

    #[tokio::test(start_paused = true)]
    async fn failed_logins_beyond_the_waiting_limit_are_refused_at_once() {
        let logins = Logins::default();
        let all = (0..MOST_WAITING + 4).map(|_| logins.slow_down(address("2001:db8::1")));
        let refused = join_all(all).await;
        assert_eq!(refused.iter().filter(|it| it.is_err()).count(), 4);
        assert!(logins.slow_down(address("2001:db8::2")).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_is_reported_once_a_minute_and_memory_is_bounded() {
        let logins = Logins::default();
        let from = address("2001:db8::1");
        assert!(logins.is_news(from) && !logins.is_news(from));
        assert!(!logins.is_news(address("2001:db8::2")), "the same /64");
        sleep(REPORTED_EVERY).await;
        assert!(logins.is_news(from));
        for number in 0..MOST_ADDRESSES as u32 + 100 {
            logins.is_news(std::net::Ipv4Addr::from_bits(number).into());
        }
        assert_eq!(logins.0.lock().len(), MOST_ADDRESSES);
    }
}
