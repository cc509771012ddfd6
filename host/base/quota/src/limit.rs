//! Tracks one API quota: its usage as the vendor counts it, and the shares of it that routine work (everything but
//! failovers) may use.
//!
//! | Who | In the long run | At once |
//! |---|---|---|
//! | regular reads | 40 % | 5 % |
//! | all routine work, regular reads included | 60 % | 10 % |
//! | failovers | all | all |
//!
//! Work other than failovers spreads its requests evenly over time. A new Raft leader does not know how much of the API
//! quota the previous leader has used, and even spreading limits any excess over the quota to one small burst.

use std::{collections::VecDeque, iter::repeat_n, time::Duration};

use tokio::time::Instant;

use super::Priority;
use crate::Rate;

/// The share of an API quota that periodic zone reads may use, as (percent of its rate, percent of its burst capacity).
/// `ROUTINE` is the same limit for all work except failovers.
const REGULAR: (u32, u32) = (40, 5);
const ROUTINE: (u32, u32) = (60, 10);
/// The percentage of a quota's capacity that is reserved for failovers. No routine request may use it.
const RESERVE: u32 = 20;
/// The percentage of a DNS provider's API quota that must be free before a call starts, beyond what the call itself
/// needs. Failovers are exempt. The margin exceeds the part reserved for failovers (`RESERVE`), so that a call seldom
/// has to pause halfway.
const HEADROOM: u32 = 30;
/// A call to a DNS provider waits until enough of the API quota is free. It never waits for more than this percentage,
/// however large the call is. Periodic zone reads alone always leave at least that much free.
const MOST_HEADROOM: u32 = 50;

pub(crate) struct Limit {
    pub(crate) rate: Rate,
    /// The maximum number of requests that can be sent at once.
    capacity: u32,
    spent: QuotaUsage,
    routine: Bucket,
    regular: Bucket,
}

/// A model of how the vendor counts requests against a quota.
enum QuotaUsage {
    /// A sliding window, as the times of the requests in it. A request stops counting once it is older than the window.
    Window(VecDeque<Instant>),
    /// A token bucket, which refills one request at a time at a steady rate.
    Bucket(Bucket),
}

/// A token bucket for rate limiting whose balance may go negative. It stores the time at which it will be full again,
/// not a token count.
struct Bucket {
    /// The time that it takes to refill one token.
    spacing: Duration,
    full_at: Instant,
}

impl Limit {
    pub(crate) fn new(rate: Rate, now: Instant) -> Self {
        let bucket = |percent| Bucket {
            spacing: rate.window() * 100 / percent / rate.requests.get(),
            full_at: now,
        };
        Self {
            rate,
            capacity: rate.burst.unwrap_or(rate.requests).get(),
            spent: match rate.burst {
                Some(_) => QuotaUsage::Bucket(bucket(100)),
                None => QuotaUsage::Window(VecDeque::new()),
            },
            routine: bucket(ROUTINE.0),
            regular: bucket(REGULAR.0),
        }
    }

    pub(crate) fn wait_for_request(&self, now: Instant, priority: Priority) -> Duration {
        match priority {
            Priority::Failover => self.wait_beside(now, 0),
            _ => self.wait_beside(now, self.part(RESERVE)),
        }
    }

    pub(crate) fn wait_for_regular(&self, now: Instant) -> Duration {
        self.regular.wait(now, self.part(REGULAR.1))
    }

    pub(crate) fn wait_for_routine(&self, now: Instant, requests: u32) -> Duration {
        let headroom = self.part(HEADROOM).saturating_add(requests);
        let room = self.wait_beside(now, headroom.min(self.part(MOST_HEADROOM)));
        room.max(self.routine.wait(now, self.part(ROUTINE.1)))
    }

    pub(crate) fn wait_for_failover(&self, now: Instant, requests: u32) -> Duration {
        let earlier = requests.saturating_sub(1);
        match &self.spent {
            QuotaUsage::Bucket(bucket) => {
                let beyond = requests.saturating_sub(self.capacity);
                self.wait_beside(now, earlier) + bucket.spacing.saturating_mul(beyond)
            }
            QuotaUsage::Window(_) => {
                let windows = self.rate.window().saturating_mul(earlier / self.capacity);
                self.wait_beside(now, earlier % self.capacity) + windows
            }
        }
    }

    /// How many requests other than those of failovers may be sent in one burst. `None` if the quota's window is only a
    /// second, so that bursts do not matter.
    pub(crate) fn routine_burst(&self) -> Option<u32> {
        (self.rate.seconds.get() > 1).then(|| self.part(ROUTINE.1))
    }

    /// Counts `requests` as sent at `now`, in the token bucket or sliding window that tracks how much of the vendor's
    /// API quota is used.
    pub(crate) fn depart(&mut self, now: Instant, requests: u32) {
        match &mut self.spent {
            QuotaUsage::Bucket(bucket) => bucket.take(now, requests),
            QuotaUsage::Window(times) => {
                let window = self.rate.window();
                while times.front().is_some_and(|time| *time + window <= now) {
                    times.pop_front();
                }
                times.extend(repeat_n(now, requests.min(self.capacity) as usize));
            }
        }
    }

    /// Counts requests against a DNS vendor's API quota. Lower priorities may use only shares of the quota, and are
    /// charged to those shares. Failovers may use all of it, so they are charged to no share.
    pub(crate) fn charge(&mut self, now: Instant, priority: Priority, requests: u32) {
        self.each_share(priority, |share| share.take(now, requests));
    }

    pub(crate) fn refund(&mut self, priority: Priority, requests: u32) {
        self.each_share(priority, |share| share.give_back(requests));
    }

    fn each_share(&mut self, priority: Priority, change: impl Fn(&mut Bucket)) {
        if priority < Priority::Failover {
            change(&mut self.routine);
        }
        if priority == Priority::Regular {
            change(&mut self.regular);
        }
    }

    /// How long until one request can be sent with enough quota left over for `kept` further requests.
    fn wait_beside(&self, now: Instant, kept: u32) -> Duration {
        let may_be_spent = self.capacity.saturating_sub(kept + 1);
        match &self.spent {
            QuotaUsage::Bucket(bucket) => bucket.wait(now, may_be_spent),
            QuotaUsage::Window(times) => {
                let must_return = times.iter().nth_back(may_be_spent as usize);
                must_return.map_or(Duration::ZERO, |time| {
                    (*time + self.rate.window()).saturating_duration_since(now)
                })
            }
        }
    }

    fn part(&self, percent: u32) -> u32 {
        u32::try_from(u64::from(self.capacity) * u64::from(percent) / 100).unwrap_or(u32::MAX)
    }
}

impl Bucket {
    fn take(&mut self, now: Instant, tokens: u32) {
        let later = self.spacing.saturating_mul(tokens);
        let full_at = self.full_at.max(now).checked_add(later);
        self.full_at = full_at.unwrap_or(self.full_at);
    }

    fn give_back(&mut self, tokens: u32) {
        let earlier = self.spacing.saturating_mul(tokens);
        self.full_at = self.full_at.checked_sub(earlier).unwrap_or(self.full_at);
    }

    /// How long until the token bucket has refilled to at least its capacity minus `tokens`.
    fn wait(&self, now: Instant, tokens: u32) -> Duration {
        let missing = self.full_at.saturating_duration_since(now);
        missing.saturating_sub(self.spacing.saturating_mul(tokens))
    }
}
