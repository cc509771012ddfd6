//! A simulated DNS provider that behaves as badly as the protocol for failover without a quorum allows. Calls take up
//! to the longest allowed time, and may be lost, repeated or reordered. Reads lag behind by up to the longest allowed
//! delay.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::rngs::StdRng;

use super::setup::Setup;
use crate::{LineKey, RecordOwner, SiteName, ZoneReading};

/// A value with its history.
#[derive(Debug)]
pub(crate) struct Past<T>(Vec<(u64, T)>);

impl<T: Clone + PartialEq> Past<T> {
    pub(crate) fn new(first: T) -> Self {
        Self(vec![(0, first)])
    }

    pub(crate) fn set(&mut self, now: u64, value: T) {
        self.0.push((now, value));
    }

    pub(crate) fn now(&self) -> &T {
        &self.0[self.0.len() - 1].1
    }

    pub(crate) fn since(&self) -> u64 {
        self.0[self.0.len() - 1].0
    }

    pub(crate) fn at(&self, time: u64) -> &T {
        let entry = self.0.iter().rev().find(|(since, _)| *since <= time);
        &entry.unwrap_or(&self.0[0]).1
    }

    pub(crate) fn changes_since(&self, time: u64) -> usize {
        let after = self.0.windows(2).filter(|pair| pair[1].0 > time);
        after.filter(|pair| pair[0].1 != pair[1].1).count()
    }
}

/// The simulated zone: the TXT values of each site, and the site that each line's record points to.
pub(crate) struct Provider {
    pub(crate) values: Vec<Past<Vec<String>>>,
    pub(crate) records: Vec<Past<usize>>,
    /// For each site, when it last changed its own heartbeat TXT record, and to what.
    pub(crate) own_writes: Vec<(u64, Vec<String>)>,
}

/// A write request that reaches the simulated DNS provider.
#[derive(Debug, Clone)]
pub(crate) enum Write {
    Value {
        site: usize,
        texts: Vec<String>,
        /// Whether this simulated heartbeat write comes from the site itself. False for a forged or replayed write that
        /// the test injects.
        own: bool,
    },
    /// Record changes. Each is a DNS line, the site that its record is expected to point to, and the site to point it
    /// to.
    Records(Vec<(usize, usize, usize)>),
}

impl Provider {
    pub(crate) fn new(setup: &Setup) -> Self {
        Self {
            values: (0..setup.sites.len()).map(|_| Past::new(vec![])).collect(),
            records: setup.homes().map(Past::new).collect(),
            own_writes: vec![(0, vec![]); setup.sites.len()],
        }
    }

    /// Reads the whole zone from the simulated DNS provider. Each heartbeat and each address record may be out of date,
    /// by its own random time of up to `lag`.
    pub(crate) fn read(
        &self,
        now: u64,
        setup: &Setup,
        lag: u64,
        random: &mut StdRng,
    ) -> ZoneReading {
        let mut when = || now.saturating_sub(random.random_range(0..=lag));
        let values: BTreeMap<SiteName, Vec<String>> = self
            .values
            .iter()
            .zip(&setup.sites)
            .map(|(texts, site)| (site.clone(), texts.at(when()).clone()))
            .collect();
        let owners: BTreeMap<LineKey, RecordOwner> = self
            .records
            .iter()
            .zip(&setup.lines)
            .map(|(record, rule)| {
                let site = setup.sites[*record.at(when())].clone();
                (rule.key.clone(), RecordOwner::Site(site))
            })
            .collect();
        ZoneReading { values, owners, provider_time: Some(1_700_000_000 + now / 1000) }
    }
}
