//! The circuit breaker: a function of a plugin that keeps failing is not called for a while.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::CallSite;

/// The circuit breakers of one plugin version. Each binding and function has its own, so a failing function blocks no
/// other. A new version starts with closed breakers.
pub(crate) struct Breakers {
    threshold: u32,
    pause: Duration,
    sites: Mutex<BTreeMap<CallSite, Breaker>>,
}

#[derive(Clone, Default)]
struct Breaker {
    failures: u32,
    last: String,
    /// Calls are refused until this time. Each trial call moves the time forward, so only one trial runs at a time.
    open_until: Option<Instant>,
}

/// The state of a circuit breaker that is open, and so refuses calls to its plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Open {
    pub(crate) failures: u32,
    pub(crate) retry_in: Duration,
    pub(crate) last: String,
}

impl Breaker {
    fn open(&self, now: Instant) -> Option<Open> {
        let until = self.open_until?;
        Some(Open {
            failures: self.failures,
            retry_in: until.saturating_duration_since(now),
            last: self.last.clone(),
        })
    }
}

impl Breakers {
    pub(crate) fn new(threshold: u32, pause: Duration) -> Self {
        Self { threshold, pause, sites: Mutex::default() }
    }

    /// Whether the circuit breaker allows a call of this plugin function for this binding (configured use of the
    /// plugin) now. An open breaker allows one trial call after each pause.
    pub(crate) fn admit(&self, at: &CallSite, now: Instant) -> Result<(), Open> {
        let mut sites = self.sites.lock();
        let Some(breaker) = sites.get_mut(at) else {
            return Ok(());
        };
        match breaker.open(now) {
            Some(open) if !open.retry_in.is_zero() => Err(open),
            Some(_) => {
                breaker.open_until = Some(now + self.pause);
                Ok(())
            }
            None => Ok(()),
        }
    }

    pub(crate) fn succeeded(&self, at: &CallSite) {
        self.sites.lock().remove(at);
    }

    /// Counts a failure. Returns true if the breaker is now open.
    pub(crate) fn failed(&self, at: &CallSite, now: Instant, why: String) -> bool {
        let mut sites = self.sites.lock();
        let breaker = sites.entry(at.clone()).or_default();
        breaker.failures += 1;
        breaker.last = why;
        if breaker.failures >= self.threshold {
            breaker.open_until = Some(now + self.pause);
        }
        breaker.open_until.is_some()
    }

    /// The open breakers, sorted by binding and function.
    pub(crate) fn open(&self, now: Instant) -> Vec<(CallSite, Open)> {
        let sites = self.sites.lock();
        let open = |(at, breaker): (&CallSite, &Breaker)| Some((at.clone(), breaker.open(now)?));
        sites.iter().filter_map(open).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(binding: &str, function: &'static str) -> CallSite {
        CallSite { plugin: "p".into(), binding: binding.into(), function }
    }

    #[test]
    fn breaker_opens_after_consecutive_failures_and_closes_after_a_good_trial() {
        let pause = Duration::from_secs(10);
        let breakers = Breakers::new(2, pause);
        let start = Instant::now();
        let lines = at("a", "lines");
        assert!(!breakers.failed(&lines, start, "one".into()));
        breakers.succeeded(&lines);
        assert!(!breakers.failed(&lines, start, "two".into()));
        assert!(breakers.failed(&lines, start, "three".into()));

        let open = breakers.admit(&lines, start + Duration::from_secs(4)).unwrap_err();
        assert_eq!(
            open,
            Open { failures: 2, retry_in: Duration::from_secs(6), last: "three".into() }
        );
        for other in [at("b", "lines"), at("a", "read")] {
            assert!(breakers.admit(&other, start).is_ok(), "{other}");
            breakers.succeeded(&other);
        }
        assert_eq!(breakers.open(start).len(), 1, "others do not close it");

        let later = start + pause;
        assert!(breakers.admit(&lines, later).is_ok(), "one trial");
        assert!(breakers.admit(&lines, later).is_err(), "and only one");
        breakers.succeeded(&lines);
        assert!(breakers.admit(&lines, later).is_ok());
        assert!(breakers.open(later).is_empty());
    }

    #[test]
    fn a_trial_that_never_reports_does_not_block_for_ever() {
        let pause = Duration::from_secs(1);
        let breakers = Breakers::new(1, pause);
        let start = Instant::now();
        let lines = at("a", "lines");
        breakers.failed(&lines, start, "x".into());
        assert!(breakers.admit(&lines, start + pause).is_ok());
        assert!(breakers.admit(&lines, start + 2 * pause).is_ok());
    }
}
