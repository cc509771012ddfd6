//! Calls of a provider, at the rate of its queue, within a deadline, with metrics.

use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use portolan_dns::{
    BindingName, Caps, Change, DnsProvider, DomainName, Line, Observation, Outcome, PerItem,
    ProviderError, RecordPage, RecordSet, ZoneName, ZonePage, observe, observe_names,
};
use tokio::time::timeout;

use crate::binding_queue::BindingQueue;
use crate::binding_watch::BindingWatch;
use crate::error::SteeringError;
use crate::meter::Meter;
use crate::scope::Scope;

/// Wraps the provider of a binding.
pub(crate) struct ProviderCalls {
    pub(crate) provider: Arc<dyn DnsProvider>,
    pub(crate) binding: BindingName,
    pub(crate) queue: Arc<BindingQueue>,
    pub(crate) meter: Arc<Meter>,
    /// The revision of the binding that the provider is connected for.
    pub(crate) watch: BindingWatch,
    pub(crate) max_pages: usize,
    /// How long one read may take, with all its pages.
    pub(crate) deadline: Duration,
}

impl ProviderCalls {
    /// The error of a failed call, with the binding and the name of the call.
    pub(crate) fn failed(&self, call: &'static str, error: ProviderError) -> SteeringError {
        SteeringError::Provider {
            binding: self.binding.clone(),
            call,
            error,
        }
    }

    /// Reads a zone, or some of its names.
    pub(crate) async fn observe(
        &self,
        zone: &ZoneName,
        scope: &Scope,
    ) -> Result<Observation, ProviderError> {
        let pages = self.max_pages;
        match scope {
            Scope::Zone => self.in_time(observe(self, zone, None, pages)).await,
            Scope::Names(names) => self.in_time(observe_names(self, zone, names, pages)).await,
        }
    }

    /// Ends a read at its deadline. The sandbox limits each page, but not how long their number keeps us.
    pub(crate) async fn in_time<T>(
        &self,
        read: impl Future<Output = Result<T, ProviderError>>,
    ) -> Result<T, ProviderError> {
        let read = timeout(self.deadline, read).await;
        read.unwrap_or_else(|_| Err(ProviderError::Transient(self.overdue())))
    }

    fn overdue(&self) -> String {
        format!("not done within {:?} (`steering.read_ms`)", self.deadline)
    }

    async fn measured<T>(
        &self,
        call: &'static str,
        answer: impl Future<Output = Result<T, ProviderError>>,
    ) -> Result<T, ProviderError> {
        self.queue.turn().await?;
        self.at_once(call, answer).await
    }

    /// Makes a call that has already waited for its turn.
    pub(crate) async fn at_once<T>(
        &self,
        call: &'static str,
        answer: impl Future<Output = Result<T, ProviderError>>,
    ) -> Result<T, ProviderError> {
        let began = Instant::now();
        let answer = answer.await;
        if let Err(error) = &answer {
            self.queue.heed(error);
        }
        let outcome = answer.as_ref().err().map_or("ok", ProviderError::kind);
        self.meter
            .called(&self.binding, call, outcome, began.elapsed());
        answer
    }
}

#[async_trait]
impl DnsProvider for ProviderCalls {
    fn is_remote(&self) -> bool {
        self.provider.is_remote()
    }

    async fn describe(&self) -> Result<Caps, ProviderError> {
        // This does not call the provider's service, so the rate does not apply.
        self.provider.describe().await
    }

    async fn validate(&self) -> Result<(), ProviderError> {
        self.provider.validate().await
    }

    async fn zones(&self, cursor: Option<&str>) -> Result<ZonePage, ProviderError> {
        self.measured("zones", self.provider.zones(cursor)).await
    }

    async fn lines(&self, zone: &ZoneName) -> Result<Vec<Line>, ProviderError> {
        self.measured("lines", self.provider.lines(zone)).await
    }

    async fn read(
        &self,
        zone: &ZoneName,
        name: Option<&DomainName>,
        cursor: Option<&str>,
    ) -> Result<RecordPage, ProviderError> {
        self.measured("read", self.provider.read(zone, name, cursor))
            .await
    }

    async fn normalize(
        &self,
        zone: &ZoneName,
        wanted: &[RecordSet],
    ) -> Result<PerItem<RecordSet>, ProviderError> {
        self.measured("normalize", self.provider.normalize(zone, wanted))
            .await
    }

    async fn apply(
        &self,
        zone: &ZoneName,
        changes: &[Change],
    ) -> Result<PerItem<Outcome>, ProviderError> {
        // A provider of single records first reads the zone, page by page.
        let bounded = async {
            let applying = timeout(self.deadline, self.provider.apply(zone, changes));
            let reason = match self.watch.unless_changed(applying).await {
                Some(Ok(results)) => return results,
                Some(Err(_)) => self.overdue(),
                None => "the provider was changed or deleted meanwhile".to_owned(),
            };
            Err(ProviderError::UnknownOutcome(reason))
        };
        self.measured("apply", bounded).await
    }
}
