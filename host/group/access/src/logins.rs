//! Failed logins: each address waits longer for the next refusal, and is reported once a minute.
//!
//! A token has 256 bits and cannot be guessed. This keeps those who try from using the daemon's time, and its
//! log and audit readable.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use parking_lot::Mutex;
use portolan_types::ToMessage;
use tokio::time::{Instant, sleep};

/// The wait before the first refusal. It doubles with each further one.
const FIRST_WAIT: Duration = Duration::from_millis(100);
/// The longest wait.
const LONGEST_WAIT: Duration = Duration::from_secs(5);
/// Refusals that may wait at the same time. Further ones are refused at once.
const MOST_WAITING: usize = 16;
/// An address without a failure for this long starts anew.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);
/// How often one address is reported.
const REPORTED_EVERY: Duration = Duration::from_secs(60);
/// Addresses that are remembered.
const MOST_ADDRESSES: usize = 4_096;

/// The failures of all addresses.
#[derive(Debug, Default)]
pub(crate) struct Logins(Mutex<HashMap<IpAddr, Failures>>);

#[derive(Debug)]
struct Failures {
    count: u32,
    waiting: usize,
    last: Instant,
    reported: Option<Instant>,
}

/// An address has too many wrong tokens on their way to be refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("too many wrong tokens came from this address; try again in a few seconds")]
#[message("access-too-many-logins")]
pub struct LoginThrottled;

impl Logins {
    /// Waits before a wrong credential is refused. Valid ones from the same address never wait.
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
        // A client that leaves ends the wait.
        let _waiting = RefusalSlot(self, network);
        sleep(wait).await;
        Ok(())
    }

    /// Whether a refusal is to be reported: one for each address and minute is.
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

/// Forgets old failures, or else the oldest.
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

/// One customer usually has a whole /64 of IPv6.
pub(crate) fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        v4 => v4,
    }
}

/// Counts one waiting refusal of a network, until it is dropped.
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

    /// How long a refusal takes.
    async fn refused(logins: &Logins, from: &str) -> Duration {
        let began = Instant::now();
        logins.slow_down(address(from)).await.unwrap();
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn each_refusal_takes_longer_until_the_address_rests() {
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
    async fn many_at_once_do_not_all_wait() {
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
