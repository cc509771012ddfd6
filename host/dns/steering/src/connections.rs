//! Access to DNS providers. [`Connections`] connects each provider to its plugin (`plugins`) and keeps a rate-limiting
//! `queue` for it. `calls` makes and measures each call, `ticket` carries a call's priority, and `provider_tests` runs
//! the conformance suite against a provider.

mod binding_watch;
mod calls;
pub mod leaders_quota;
mod meter;
mod plugins;
pub mod provider_tests;
mod queue;
mod ticket;

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::documents::Stored;
use portolan_consensus::{Consistency, Member, Space};
use portolan_dns::{BindingName, DnsProvider, Providers, ZoneName};
use portolan_quota::Priority;
use portolan_steering_store::{
    Binding, BindingIdentity, SteeringError, SteeringOptions, SteeringStore, ZoneCopy, keys,
};
use portolan_types::{Message, Revision};
use prometheus::Registry;

pub use self::binding_watch::BindingWatch;
pub use self::calls::ProviderCalls;
pub use self::plugins::{PluginProviders, connect_to};
pub use self::queue::BindingQueue;
pub use self::queue::{Postponed, backoff, concerns_all};
pub use self::ticket::Ticket;
use crate::connections::meter::CallMeter;

/// The provider binding (a configured DNS account) that serves one copy of a zone.
pub struct CopyBinding {
    pub name: BindingName,
    /// The provider's stored configuration.
    pub stored: Arc<Stored<Binding>>,
    /// Whether other providers serve the zone too.
    pub is_mirrored: bool,
}

impl CopyBinding {
    /// The value that identifies this DNS provider in Portolan's stored lists of owned record sets.
    pub fn identity(&self) -> BindingIdentity {
        BindingIdentity {
            binding: self.name.clone(),
            since: self.stored.created.0,
            plugin: self.stored.document.plugin.clone(),
        }
    }
}

/// This member's connection to each provider, and each provider's call queue.
#[derive(Clone)]
pub struct Connections {
    store: SteeringStore,
    /// The factory that connects provider bindings to their plugins.
    pub providers: Arc<dyn Providers>,
    options: SteeringOptions,
    meter: Arc<CallMeter>,
    queues: Arc<Mutex<HashMap<BindingName, Arc<BindingQueue>>>>,
    tests: Arc<provider_tests::Runs>,
}

impl Connections {
    /// Registers the metrics of provider calls. A provider is connected only when it is first needed.
    pub fn new(
        store: &SteeringStore,
        providers: Arc<dyn Providers>,
        options: &SteeringOptions,
        registry: &Registry,
    ) -> prometheus::Result<Self> {
        Ok(Self {
            store: store.clone(),
            providers,
            options: options.clone(),
            meter: Arc::new(CallMeter::new(registry)?),
            queues: Arc::default(),
            tests: Arc::default(),
        })
    }

    /// Returns a copy that shares the queues, but reads bindings through another member handle.
    #[must_use]
    pub(crate) fn through(&self, member: &Member) -> Self {
        Self { store: self.store.through(member), ..self.clone() }
    }

    /// Connects to a provider, or reuses the connection. The returned calls are rate-limited by the provider's queue.
    pub fn connect(
        &self,
        name: &BindingName,
        binding: &Stored<Binding>,
    ) -> Result<ProviderCalls, SteeringError> {
        let queue = self.queue(name);
        let plugins = *self.providers.changes().borrow();
        let provider = match queue.connected(binding.modified, plugins) {
            Some(provider) => provider,
            None => {
                let unsealed = self.store.unseal(name, &binding.document)?;
                let provider = self.providers.connect(unsealed)?;
                let spacing = self.spacing(&binding.document, &*provider);
                queue.set_connected(binding.modified, plugins, &provider, spacing);
                provider
            }
        };
        Ok(self.calls(name, binding, provider))
    }

    fn calls(
        &self,
        name: &BindingName,
        binding: &Stored<Binding>,
        provider: Arc<dyn DnsProvider>,
    ) -> ProviderCalls {
        ProviderCalls {
            provider,
            binding: name.clone(),
            queue: self.queue(name),
            meter: Arc::clone(&self.meter),
            ticket: Ticket::of(Priority::Plan),
            watch: BindingWatch::new(&self.store.member, name, binding.modified),
            max_pages: self.options.max_pages,
            deadline: Duration::from_millis(self.options.read_ms),
        }
    }

    /// Lists the providers whose rotating credentials file this member cannot use, each with the reason. It reads all
    /// files, so that a member learns of a problem before it becomes the leader.
    pub async fn credential_faults(&self) -> Result<Vec<(BindingName, Message)>, SteeringError> {
        let mut faults = Vec::new();
        for (name, stored) in self.store.load_bindings(Consistency::Stale).await? {
            let Binding { plugin, access, .. } = stored.document;
            if let Some(rotating) = access.rotating_credentials {
                let rotating = serde_json::json!(rotating);
                let fault = self.providers.credentials_fault(&plugin, rotating).await;
                faults.extend(fault.map(|fault| (name, fault)));
            }
        }
        Ok(faults)
    }

    /// The minimum time between two calls to a provider.
    fn spacing(&self, binding: &Binding, provider: &dyn DnsProvider) -> Duration {
        let own = binding.calls_per_second.map(NonZeroU32::get);
        match provider.is_remote() {
            true => Duration::from_secs(1) / own.unwrap_or(self.options.calls_per_second).max(1),
            false => Duration::ZERO,
        }
    }

    /// The provider binding (configured DNS account) that has served a zone longest.
    pub async fn binding_of(
        &self,
        zone: &ZoneName,
        consistency: Consistency,
    ) -> Result<(BindingName, Arc<Stored<Binding>>), SteeringError> {
        let (name, _) = self.store.served_by(zone, consistency).await?;
        let binding = self.load(&name, zone).await?;
        Ok((name, binding))
    }

    /// All provider bindings (configured DNS accounts) that serve a zone; at least one.
    pub async fn bindings_of(
        &self,
        zone: &ZoneName,
        consistency: Consistency,
    ) -> Result<Vec<(BindingName, Arc<Stored<Binding>>)>, SteeringError> {
        let mut bindings = Vec::new();
        for active in self.store.copies_of(zone, consistency).await? {
            let name = active.binding.ok_or_else(|| SteeringError::not_served(zone))?;
            let binding = self.load(&name, zone).await?;
            bindings.push((name, binding));
        }
        Ok(bindings)
    }

    /// The provider binding (configured DNS account) that serves this per-provider copy of a zone.
    pub async fn binding_at(
        &self,
        copy: &ZoneCopy,
        consistency: Consistency,
    ) -> Result<CopyBinding, SteeringError> {
        let holder = self.store.holder_of(copy, consistency).await?;
        let (name, is_mirrored) = holder.ok_or_else(|| SteeringError::not_served(&copy.zone))?;
        let stored = self.load(&name, &copy.zone).await?;
        // Check again that the provider serves the zone, which it may have given up between the two reads. The
        // reconciler would not notice later, because it only checks that the provider's revision is unchanged.
        if !stored.document.zones.contains(&copy.zone) {
            return Err(SteeringError::not_served(&copy.zone));
        }
        Ok(CopyBinding { name, stored, is_mirrored })
    }

    /// Loads a binding of `zone`, cached by revision. A binding lists all its zones, so decoding it once per zone would
    /// be slow.
    async fn load(
        &self,
        name: &BindingName,
        zone: &ZoneName,
    ) -> Result<Arc<Stored<Binding>>, SteeringError> {
        let (queue, revision) = (self.queue(name), self.revision_of_binding(name));
        let known = queue.binding.lock().clone();
        if let Some(known) = known.filter(|known| known.modified == revision) {
            return Ok(known);
        }
        let binding = self.store.load_binding(name, Consistency::Stale).await?;
        let binding = Arc::new(binding.ok_or_else(|| SteeringError::not_served(zone))?);
        *queue.binding.lock() = Some(Arc::clone(&binding));
        Ok(binding)
    }

    fn revision_of_binding(&self, name: &BindingName) -> Revision {
        let key = keys::binding(name);
        self.store.member.modified(Space::Steering, &key)
    }

    /// `copy` is a zone as hosted at one DNS provider. Returns that provider's name and the revision of its
    /// configuration. Together they identify the queue for calls to that provider.
    pub async fn queue_of(
        &self,
        copy: &ZoneCopy,
    ) -> Result<(BindingName, Revision), SteeringError> {
        let holder = self.store.holder_of(copy, Consistency::Stale).await?;
        let (name, _) = holder.ok_or_else(|| SteeringError::not_served(&copy.zone))?;
        let revision = self.revision_of_binding(&name);
        Ok((name, revision))
    }

    /// The call queue of a DNS provider. It is created when it is first needed.
    pub fn queue(&self, binding: &BindingName) -> Arc<BindingQueue> {
        let mut queues = self.queues.lock();
        let queue = queues
            .entry(binding.clone())
            .or_insert_with(|| Arc::new(BindingQueue::new(&self.options)));
        Arc::clone(queue)
    }

    /// Whether the calls to a DNS provider are slowed to fit the vendor's request quota.
    pub fn is_paced(&self, binding: &BindingName) -> bool {
        self.queue(binding).pacer.quotas.is_limited()
    }

    /// Ends the backoff of all providers, because its cause may be gone.
    pub fn forget_pauses(&self) {
        self.queues.lock().values().for_each(|queue| queue.resume());
    }

    /// Drops all queues and connections, because this member no longer leads.
    pub fn clear(&self) {
        self.queues.lock().clear();
        self.tests.stop_all();
    }
}
