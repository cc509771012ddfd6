//! The conformance suite's helpers, for tests that make further checks of a provider.

#![allow(clippy::panic, reason = "a broken contract ends the test that uses this")]

use super::{Broken, Suite};
use crate::{DnsProvider, Observation, Outcome, ProviderError, RecordKey, RecordSet, ZoneName};

const STEP: &str = "a test of its own";

/// A test helper that holds a DNS provider and a zone that tests may change. It panics if the provider violates the
/// contract of the provider interface.
pub struct Bench<'a>(Suite<'a>);

impl<'a> Bench<'a> {
    /// Creates a test harness for one zone of a DNS provider, and asks the provider for its capabilities.
    pub async fn new(provider: &'a dyn DnsProvider, zone: &'a ZoneName) -> Self {
        Self(held(Suite::of(provider, zone).await))
    }

    /// A desired set of addresses on the line `default`, under a name relative to the zone.
    pub fn a(&self, name: &str, addresses: &[&str]) -> RecordSet {
        held(self.0.a(name, addresses))
    }

    /// A desired set in the form in which the provider will store it.
    pub async fn normal(&self, set: &RecordSet) -> RecordSet {
        held(self.0.normal(STEP, set).await)
    }

    /// Reads the whole zone.
    pub async fn observe(&self) -> Observation {
        held(self.0.observe(STEP).await)
    }

    /// The set with this key, read by its name.
    pub async fn read(&self, key: &RecordKey) -> Option<RecordSet> {
        held(self.0.read(STEP, key).await)
    }

    /// Reads the set with this key, and panics if it does not exist.
    pub async fn existing(&self, key: &RecordKey) -> RecordSet {
        held(self.0.existing(STEP, key).await)
    }

    /// Applies one change: a create if `before` is `None`, a delete if `after` is `None`, and otherwise an update.
    pub async fn change(
        &self,
        before: Option<&RecordSet>,
        after: Option<&RecordSet>,
    ) -> Result<Outcome, ProviderError> {
        held(self.0.change(STEP, before, after).await)
    }
}

fn held<T>(outcome: Result<T, Broken>) -> T {
    outcome.unwrap_or_else(|broken| panic!("{broken}"))
}
