//! How long a master may be silent before it is replaced.
//!
//! A stall from a fork, a slow command or a paused machine ends by itself. A failover during such a stall does not
//! shorten the outage, and can lose writes. Only refused connections, or the loss of its whole site, prove that a
//! master is dead.

use std::time::Duration;

use async_trait::async_trait;

use crate::options::{ClusterSettings, ShardsOptions};

/// How long a master must fail to answer, at least, before it is replaced. It must also miss `failover_after` probes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Patience {
    /// How long a master may go without answering before it is replaced, if its machine does not even accept
    /// connections.
    pub(crate) silent: Duration,
    /// How long a master that accepts connections may go without answering before it is replaced.
    pub(crate) hung: Duration,
}

impl Patience {
    pub(crate) const USUAL: Self =
        Self { silent: Duration::from_secs(5), hung: Duration::from_secs(10) };

    /// Returns how long a master of this cluster must at least be unresponsive before a failover. The minimums are zero
    /// if the operator has set `failover_after` or faster probes. `options` must already include the cluster's
    /// overrides from `settings`.
    pub(crate) fn of(options: &ShardsOptions, settings: &ClusterSettings) -> Self {
        let usual = ShardsOptions::default();
        let is_chosen = settings.failover_after.is_some()
            || options.failover_after != usual.failover_after
            || options.probe_interval_ms < usual.probe_interval_ms
            || options.probe_timeout_ms < usual.probe_timeout_ms;
        if is_chosen { Self::default() } else { Self::USUAL }
    }
}

/// The interface to the health checks of sites, which belong to DNS steering.
#[async_trait]
pub trait SiteHealth: Send + Sync {
    /// Whether a site's health checks report it as down. A site without checks is never lost.
    async fn is_lost(&self, site: &str) -> bool;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_chosen_count_or_quicker_probes_end_the_patience() {
        let of = |settings: ClusterSettings| {
            Patience::of(&ShardsOptions::default().with(&settings), &settings)
        };
        let none = ClusterSettings::default;
        assert_eq!(of(none()), Patience::USUAL);
        assert_eq!(
            of(ClusterSettings { probe_interval_ms: Some(2_000), ..none() }),
            Patience::USUAL
        );
        assert_eq!(of(ClusterSettings { failover_after: Some(3), ..none() }), Patience::default());
        assert_eq!(
            of(ClusterSettings { probe_timeout_ms: Some(200), ..none() }),
            Patience::default()
        );
    }
}
