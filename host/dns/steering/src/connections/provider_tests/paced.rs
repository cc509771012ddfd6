//! Wraps a provider for the conformance suite, because the suite itself does not wait for quotas.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

use async_trait::async_trait;
use portolan_dns::{
    Caps, Change, DnsProvider, DomainName, Line, Outcome, PerItem, ProviderError, RecordPage,
    RecordSet, ZoneName, ZonePage,
};

use crate::connections::ProviderCalls;

/// The estimated number of API requests for one record change in the conformance test: one to read the name, and one to
/// write each of up to three values.
const REQUESTS_PER_CHANGE: usize = 4;

/// Wraps a DNS provider for the conformance suite: waits for the vendor's request quota before each write, and counts
/// the calls.
pub(super) struct Paced<'a>(pub(super) &'a ProviderCalls, pub(super) &'a AtomicU32);

impl Paced<'_> {
    fn counted(&self) -> &ProviderCalls {
        self.1.fetch_add(1, Relaxed);
        self.0
    }
}

#[async_trait]
impl DnsProvider for Paced<'_> {
    fn is_remote(&self) -> bool {
        self.0.is_remote()
    }

    async fn describe(&self) -> Result<Caps, ProviderError> {
        self.0.describe().await
    }

    async fn validate(&self) -> Result<(), ProviderError> {
        self.0.validate().await
    }

    async fn zones(&self, cursor: Option<&str>) -> Result<ZonePage, ProviderError> {
        self.counted().zones(cursor).await
    }

    async fn lines(&self, zone: &ZoneName) -> Result<Vec<Line>, ProviderError> {
        self.counted().lines(zone).await
    }

    async fn read(
        &self,
        zone: &ZoneName,
        name: Option<&DomainName>,
        cursor: Option<&str>,
    ) -> Result<RecordPage, ProviderError> {
        self.counted().read(zone, name, cursor).await
    }

    async fn normalize(
        &self,
        zone: &ZoneName,
        desired: &[RecordSet],
    ) -> Result<PerItem<RecordSet>, ProviderError> {
        self.0.normalize(zone, desired).await
    }

    async fn apply(
        &self,
        zone: &ZoneName,
        changes: &[Change],
    ) -> Result<PerItem<Outcome>, ProviderError> {
        let requests = changes.len() * REQUESTS_PER_CHANGE;
        self.0.wait_to_write(requests).await?;
        self.counted().apply(zone, changes).await
    }
}
