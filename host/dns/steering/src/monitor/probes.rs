//! How health checks reach their targets.

use std::net::IpAddr;
use std::time::Duration;

use async_trait::async_trait;
use portolan_health::{Check, ProbeFailure, Probed, Prober};
use portolan_types::Message;

/// Runs probes: over the network, or in a simulation.
#[async_trait]
pub trait Probes: Send + Sync {
    /// Probes an address once. See [`Prober::probe`].
    async fn probe(
        &self,
        address: IpAddr,
        check: &Check,
        timeout: Duration,
    ) -> Result<Probed, ProbeFailure>;

    /// The prober that fetches pages from real servers. `None` in a simulation.
    fn visitor(&self) -> Option<&Prober> {
        None
    }

    /// Why this member cannot run a check at an address, if it cannot. See [`Prober::obstacle`].
    fn obstacle(&self, _address: IpAddr, _check: &Check) -> Option<Message> {
        None
    }

    /// Whether another probe of this check may start while one is still running. See [`Prober::may_overlap`].
    fn may_overlap(&self, _check: &Check) -> bool {
        false
    }
}

#[async_trait]
impl Probes for Prober {
    async fn probe(
        &self,
        address: IpAddr,
        check: &Check,
        timeout: Duration,
    ) -> Result<Probed, ProbeFailure> {
        Prober::probe(self, address, check, timeout).await
    }

    fn obstacle(&self, address: IpAddr, check: &Check) -> Option<Message> {
        Prober::obstacle(self, address, check)
    }

    fn may_overlap(&self, check: &Check) -> bool {
        Prober::may_overlap(self, check)
    }
}
