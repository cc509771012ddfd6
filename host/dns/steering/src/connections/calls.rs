//! Calls to a provider, with its queue's rate limit, the caller's priority, a deadline and metrics.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use portolan_dns::{
    BindingName, Caps, Change, DnsProvider, DomainName, Line, LineMap, Observation, Outcome,
    PerItem, ProviderError, RecordPage, RecordSet, ZoneName, ZonePage, observe, observe_names,
};
use portolan_quota::{Priority, QuotaAccount};
use portolan_steering_store::{Scope, SteeringError, why_unchangeable};
use portolan_types::{Message, message};
use tokio::time::{Instant, sleep, timeout};

use super::binding_watch::BindingWatch;
use super::leaders_quota;
use super::queue::BindingQueue;
use super::ticket::Ticket;
use crate::connections::meter::CallMeter;

/// How long a provider read for an operator's preview of changes may wait for the vendor's request quota.
const PLAN_WAITS: Duration = Duration::from_secs(60);
/// How long a routine write may continue while a failover is waiting to write to the same zone.
const GRACE: Duration = Duration::from_millis(500);

/// Wraps a provider, and adds rate limits, priorities, deadlines and metrics to its calls.
pub struct ProviderCalls {
    /// The wrapped provider. Direct calls to it are neither rate-limited nor measured.
    pub provider: Arc<dyn DnsProvider>,
    /// The name of the provider binding (configured DNS account).
    pub binding: BindingName,
    /// The queue in which the provider's calls wait.
    pub queue: Arc<BindingQueue>,
    pub(crate) meter: Arc<CallMeter>,
    pub(super) ticket: Arc<Ticket>,
    /// Detects that the provider's configuration has changed since the provider was connected.
    pub watch: BindingWatch,
    /// The most pages of a zone that are read before the read fails.
    pub max_pages: usize,
    /// How long one read may take, with all its pages.
    pub deadline: Duration,
}

impl ProviderCalls {
    /// Sets the priority of the provider calls to that of `ticket`. Without this, the calls have the same priority as
    /// an operator's request to preview DNS changes.
    #[must_use]
    pub fn with_ticket(self, ticket: Arc<Ticket>) -> Self {
        Self { ticket, ..self }
    }

    /// Returns the provider, wrapped so that its HTTP requests count against the vendor's request quota.
    fn charged(&self, account: Arc<QuotaAccount>) -> Arc<dyn DnsProvider> {
        self.provider.charged_to(account).unwrap_or_else(|| Arc::clone(&self.provider))
    }

    /// The error of a failed call, with the names of the provider and of the call.
    pub fn failed(&self, call: &'static str, error: ProviderError) -> SteeringError {
        SteeringError::Provider { binding: self.binding.clone(), call, error }
    }

    /// Reads a zone, or some of its names.
    pub async fn observe(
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

    /// Applies the deadline to a whole read. The sandbox limits the time of each page, but not the total of many pages.
    /// Time spent waiting for the vendor's quota does not count.
    pub async fn in_time<T>(
        &self,
        read: impl Future<Output = Result<T, ProviderError>>,
    ) -> Result<T, ProviderError> {
        let (ticket, mut read) = (&self.ticket, pin!(read));
        let (mut left, mut paced) = (self.deadline, ticket.paced());
        while !left.is_zero() {
            if let Ok(result) = timeout(left, &mut read).await {
                return result;
            }
            let before = std::mem::replace(&mut paced, ticket.paced());
            left = paced.saturating_sub(before);
        }
        Err(ProviderError::Transient(self.overdue()))
    }

    fn overdue(&self) -> Message {
        message!(
            "dns-not-done-within-steering-read",
            "not done within {deadline:?} (`steering.read_ms`)",
            deadline = self.deadline
        )
    }

    /// How many changes go into one write.
    pub fn batch(&self, caps: &Caps) -> usize {
        self.queue.pacer.batch(self.ticket.priority, caps.changes_per_call) as usize
    }

    /// Waits until the quota has room for a write of this many changes. That can take long, so call it before the final
    /// check that the write is still allowed.
    pub async fn wait_to_write(&self, changes: usize) -> Result<(), ProviderError> {
        let requests = u32::try_from(changes).unwrap_or(u32::MAX);
        *self.ticket.next_write.lock() = Some(self.share(requests).await?);
        Ok(())
    }

    /// Waits until the part of the vendor's quota that calls of this priority may use has room for this many requests.
    async fn share(&self, requests: u32) -> Result<Arc<QuotaAccount>, ProviderError> {
        let (ticket, pacer) = (&self.ticket, &self.queue.pacer);
        if ticket.priority != Priority::Plan {
            let admitted = ticket.pace(pacer.admit(ticket.priority, requests)).await;
            return admitted.ok_or_else(|| ProviderError::Transient(ticket.give_way()));
        }
        let leader = leaders_quota::wait(&self.watch.member, &self.binding, &pacer.quotas);
        let admitted = timeout(PLAN_WAITS, pacer.admit_after(Priority::Plan, requests, leader));
        admitted.await.map_err(|_| ProviderError::Throttled {
            message: message!(
                "dns-what-left-provider-quota-kept",
                "what is left of the provider's quota is kept for failovers; try again later"
            ),
            retry_after: None,
        })
    }

    /// Waits until the vendor's quota has room for one request. Returns the provider, wrapped so that its requests
    /// count against the quota.
    async fn paced(&self) -> Result<Arc<dyn DnsProvider>, ProviderError> {
        Ok(self.charged(self.share(1).await?))
    }

    /// Waits for its turn in the DNS provider's queue, and then calls the provider. A failover in the same zone cancels
    /// the call.
    async fn in_turn<T>(
        &self,
        call: &'static str,
        answer: impl Future<Output = Result<T, ProviderError>>,
    ) -> Result<T, ProviderError> {
        let ticket = &self.ticket;
        tokio::select! {
            biased;
            () = ticket.interrupted(), if self.is_remote() => {
                return Err(ProviderError::Transient(ticket.give_way()));
            }
            turn = self.queue.turn_for(ticket.priority) => turn?,
        }
        let cut_off = async {
            ticket.interrupted().await;
            if call == "apply" {
                sleep(GRACE).await;
            }
        };
        tokio::select! {
            biased;
            answer = self.measured(call, answer) => answer,
            () = cut_off, if self.is_remote() => Err(ProviderError::UnknownOutcome(ticket.give_way())),
        }
    }

    /// Sends a failover's changes to the provider without waiting. The caller must already have waited for the rate
    /// limit.
    pub async fn apply_at_once(
        &self,
        zone: &ZoneName,
        changes: &[Change],
    ) -> Result<PerItem<Outcome>, ProviderError> {
        let provider = self.charged(self.queue.pacer.quotas.account(Priority::Failover, 0));
        self.measured("apply", self.write(&*provider, zone, changes)).await
    }

    /// The only path by which changes reach a provider. It refuses changes of a zone that Portolan only watches.
    async fn write(
        &self,
        provider: &dyn DnsProvider,
        zone: &ZoneName,
        changes: &[Change],
    ) -> Result<PerItem<Outcome>, ProviderError> {
        match why_unchangeable(&self.watch.member, zone) {
            Some(reason) => Err(ProviderError::Conflict(reason)),
            None => provider.apply(zone, changes).await,
        }
    }

    async fn measured<T>(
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
        self.meter.called(&self.binding, call, outcome, began.elapsed());
        answer
    }
}

#[async_trait]
impl DnsProvider for ProviderCalls {
    fn line_map(&self) -> LineMap {
        self.provider.line_map()
    }

    fn is_remote(&self) -> bool {
        self.provider.is_remote()
    }

    async fn describe(&self) -> Result<Caps, ProviderError> {
        // `describe` sends no request to the vendor, so the rate limit does not apply.
        self.provider.describe().await
    }

    async fn validate(&self) -> Result<(), ProviderError> {
        self.provider.validate().await
    }

    async fn zones(&self, cursor: Option<&str>) -> Result<ZonePage, ProviderError> {
        self.in_turn("zones", self.paced().await?.zones(cursor)).await
    }

    async fn lines(&self, zone: &ZoneName) -> Result<Vec<Line>, ProviderError> {
        self.in_turn("lines", self.paced().await?.lines(zone)).await
    }

    async fn read(
        &self,
        zone: &ZoneName,
        name: Option<&DomainName>,
        cursor: Option<&str>,
    ) -> Result<RecordPage, ProviderError> {
        self.in_turn("read", self.paced().await?.read(zone, name, cursor)).await
    }

    async fn normalize(
        &self,
        zone: &ZoneName,
        desired: &[RecordSet],
    ) -> Result<PerItem<RecordSet>, ProviderError> {
        // `normalize` rarely sends a request, so it does not wait for the quota.
        let provider = self.charged(self.queue.pacer.quotas.account(self.ticket.priority, 0));
        self.in_turn("normalize", provider.normalize(zone, desired)).await
    }

    async fn apply(
        &self,
        zone: &ZoneName,
        changes: &[Change],
    ) -> Result<PerItem<Outcome>, ProviderError> {
        let (ticket, quotas) = (&self.ticket, &self.queue.pacer.quotas);
        let account = ticket.next_write.lock().take();
        let provider = self.charged(account.unwrap_or_else(|| quotas.account(ticket.priority, 0)));
        // Apply the read deadline to the write too: a provider that edits single records first reads the zone, page by
        // page.
        let bounded = async {
            let applying = timeout(self.deadline, self.write(&*provider, zone, changes));
            let reason = match self.watch.unless_changed(applying).await {
                Some(Ok(results)) => return results,
                Some(Err(_)) => self.overdue(),
                None => message!(
                    "dns-the-provider-was-changed-or-deleted-meanwhile",
                    "the provider was changed or deleted meanwhile"
                ),
            };
            Err(ProviderError::UnknownOutcome(reason))
        };
        self.in_turn("apply", bounded).await
    }
}
