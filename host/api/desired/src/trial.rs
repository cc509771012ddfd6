//! Read-only connections to DNS providers, which a diff or an apply uses to validate ISP lines and record contents.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use portolan_dns::{
    Caps, Change, ConnectError, DnsProvider, DomainName, Line, LineMap, Outcome, PerItem,
    ProviderError, Providers, RecordPage, RecordSet, UnsealedBinding, ZoneName, ZonePage,
};
use portolan_quota::QuotaAccount;
use portolan_sandbox::Plugin;
use portolan_steering::connect_to;
use portolan_types::message;
use tokio::sync::watch;

/// Which DNS providers a diff or an apply may query to validate ISP lines and record contents. Whatever cannot be
/// checked with a provider is accepted.
#[derive(Clone, Copy, Default)]
pub(crate) struct Reach {
    /// Whether external DNS providers may be called. False for a request whose desired state cannot be applied, because
    /// such a request must not send credentials anywhere.
    pub(crate) remote: bool,
    /// Whether to ask the embedded DNS server which ISP lines it knows. False while any list of IP networks with their
    /// ISP lines is still empty. The server does not know that list's lines yet.
    pub(crate) local_lines: bool,
}

/// Creates read-only provider connections for a diff or an apply, using the plugin versions that the request specifies.
pub(crate) struct TrialProviders {
    installed: Arc<dyn Providers>,
    reach: Reach,
    versions: Mutex<BTreeMap<String, Plugin>>,
}

impl TrialProviders {
    pub(crate) fn new(installed: Arc<dyn Providers>, reach: Reach) -> Arc<Self> {
        Arc::new(Self { installed, reach, versions: Mutex::default() })
    }

    pub(crate) fn use_version(&self, plugin: &str, version: Plugin) {
        self.versions.lock().insert(plugin.to_owned(), version);
    }

    pub(crate) fn version(&self, plugin: &str) -> Option<Plugin> {
        self.versions.lock().get(plugin).cloned()
    }
}

#[async_trait]
impl Providers for TrialProviders {
    fn connect(&self, binding: UnsealedBinding) -> Result<Arc<dyn DnsProvider>, ConnectError> {
        let provider = match self.version(&binding.plugin) {
            Some(version) => connect_to(&version, binding)?,
            None => self.installed.connect(binding)?,
        };
        Ok(Arc::new(TrialProvider { provider, reach: self.reach, lines: Arc::default() }))
    }

    async fn prepare(&self, plugin: &str) {
        if self.version(plugin).is_none() {
            self.installed.prepare(plugin).await;
        }
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.installed.changes()
    }
}

type LinesOfZones = BTreeMap<ZoneName, Result<Vec<Line>, ProviderError>>;

#[derive(Clone)]
struct TrialProvider {
    provider: Arc<dyn DnsProvider>,
    reach: Reach,
    /// Caches the ISP lines of each zone, so that checking a thousand services costs one call to the DNS provider.
    lines: Arc<Mutex<LinesOfZones>>,
}

fn not_asked<T>() -> Result<T, ProviderError> {
    let reason = message!(
        "apply-provider-not-asked-while-desired",
        "the provider is not asked while a desired state is checked"
    );
    Err(ProviderError::Transient(reason.to_owned()))
}

#[async_trait]
impl DnsProvider for TrialProvider {
    fn charged_to(&self, account: Arc<QuotaAccount>) -> Option<Arc<dyn DnsProvider>> {
        Some(Arc::new(Self { provider: self.provider.charged_to(account)?, ..self.clone() }))
    }

    fn is_remote(&self) -> bool {
        self.provider.is_remote()
    }

    fn line_map(&self) -> LineMap {
        self.provider.line_map()
    }

    async fn describe(&self) -> Result<Caps, ProviderError> {
        self.provider.describe().await
    }

    async fn validate(&self) -> Result<(), ProviderError> {
        self.provider.validate().await
    }

    async fn zones(&self, _: Option<&str>) -> Result<ZonePage, ProviderError> {
        not_asked()
    }

    async fn lines(&self, zone: &ZoneName) -> Result<Vec<Line>, ProviderError> {
        let is_asked = match self.is_remote() {
            true => self.reach.remote,
            false => self.reach.local_lines,
        };
        if !is_asked {
            return not_asked();
        }
        let known = self.lines.lock().get(zone).cloned();
        if let Some(lines) = known {
            return lines;
        }
        let lines = self.provider.lines(zone).await;
        self.lines.lock().insert(zone.clone(), lines.clone());
        lines
    }

    async fn read(
        &self,
        _: &ZoneName,
        _: Option<&DomainName>,
        _: Option<&str>,
    ) -> Result<RecordPage, ProviderError> {
        not_asked()
    }

    async fn normalize(
        &self,
        zone: &ZoneName,
        desired: &[RecordSet],
    ) -> Result<PerItem<RecordSet>, ProviderError> {
        match self.is_remote() && !self.reach.remote {
            true => not_asked(),
            false => self.provider.normalize(zone, desired).await,
        }
    }

    async fn apply(&self, _: &ZoneName, _: &[Change]) -> Result<PerItem<Outcome>, ProviderError> {
        not_asked()
    }
}
