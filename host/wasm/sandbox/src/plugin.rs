//! A loaded plugin: checked, compiled and ready for calls.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use portolan_types::{Message, message};
use tokio::sync::Semaphore;

use crate::binding::Binding;
use crate::breaker::Breakers;
use crate::exports::Exports;
use crate::failures::Failures;
use crate::guard::Guard;
use crate::launcher::Launcher;
use crate::{BindingError, Grants, Inspected, Limits, Manifest, PluginKind, Sandbox};

/// One version of a plugin, cheap to clone. It stays usable after its file changes or is deleted.
#[derive(Clone)]
pub struct Plugin {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) sandbox: Arc<Sandbox>,
    inspected: Arc<Inspected>,
    pub(crate) limits: Limits,
    pub(crate) exports: Exports,
    /// Limits the concurrent calls of this plugin.
    pub(crate) slots: Arc<Semaphore>,
    pub(crate) launcher: Launcher,
    pub(crate) breakers: Breakers,
    pub(crate) calls: AtomicU64,
    pub(crate) failures: Failures,
    loaded_at: SystemTime,
    compiled_in: Option<Duration>,
}

/// Resets the metrics of this plugin version's open circuit breakers, so that they do not keep showing a function as
/// suspended after the version is replaced.
impl Drop for Inner {
    fn drop(&mut self) {
        for (at, _) in self.breakers.open(Instant::now()) {
            self.sandbox.metrics.breaker(&at, false);
        }
    }
}

impl Plugin {
    pub(crate) fn new(
        sandbox: Arc<Sandbox>,
        inspected: Arc<Inspected>,
        exports: Exports,
        compiled_in: Option<Duration>,
    ) -> Self {
        let options = &sandbox.options;
        let inner = Inner {
            limits: options.limits(&inspected.manifest.limits),
            slots: Arc::new(Semaphore::new(options.plugin_concurrency)),
            launcher: Launcher::default(),
            breakers: Breakers::new(
                options.breaker_failures,
                Duration::from_millis(options.breaker_ms),
            ),
            sandbox,
            inspected,
            exports,
            calls: AtomicU64::new(0),
            failures: Failures::default(),
            loaded_at: SystemTime::now(),
            compiled_in,
        };
        Self { inner: Arc::new(inner) }
    }

    /// The plugin's manifest.
    pub fn manifest(&self) -> &Manifest {
        &self.inner.inspected.manifest
    }

    /// The plugin's kind.
    pub fn kind(&self) -> PluginKind {
        self.inner.inspected.kind()
    }

    /// SHA-256 of the component, in hexadecimal.
    pub fn digest(&self) -> &str {
        &self.inner.inspected.digest
    }

    /// The component's size in bytes.
    pub fn size(&self) -> usize {
        self.inner.inspected.size
    }

    /// The interfaces that the component imports.
    pub fn imports(&self) -> &[String] {
        &self.inner.inspected.imports
    }

    /// The limits of each call.
    pub fn limits(&self) -> &Limits {
        &self.inner.limits
    }

    /// When the plugin was loaded.
    pub fn loaded_at(&self) -> SystemTime {
        self.inner.loaded_at
    }

    /// How long it took to compile the plugin; none if its code was in the cache.
    pub fn compiled_in(&self) -> Option<Duration> {
        self.inner.compiled_in
    }

    /// The number of calls, and the number of these that the sandbox had to end.
    pub fn counts(&self) -> (u64, u64) {
        let calls = self.inner.calls.load(Ordering::Relaxed);
        (calls, self.inner.failures.count())
    }

    pub(crate) fn inspected(&self) -> &Inspected {
        &self.inner.inspected
    }

    /// Whether this DNS account fits the plugin: the plugin must be a DNS provider, and the
    /// settings and credentials must match its manifest.
    pub fn check(&self, grants: &Grants) -> Result<(), BindingError> {
        self.check_as(PluginKind::DnsProvider, grants)
    }

    pub(crate) fn check_as(&self, kind: PluginKind, grants: &Grants) -> Result<(), BindingError> {
        self.check_kind(kind)?;
        self.settings(&grants.settings)?;
        for ask in &self.manifest().credentials {
            if ask.required && ask.token.is_none() && !grants.has_credential(&ask.name) {
                return Err(BindingError::MissingCredential {
                    name: ask.name.clone(),
                    description: Message::verbatim(ask.description.clone()),
                });
            }
        }
        Ok(())
    }

    pub(crate) fn check_kind(&self, wanted: PluginKind) -> Result<(), BindingError> {
        if self.kind() == wanted {
            return Ok(());
        }
        Err(BindingError::Settings {
            path: String::new(),
            reason: message!(
                "plugin-is-and-this-needs",
                "the plugin `{name}` is a {kind}, and this needs a {wanted}",
                name = self.manifest().name,
                kind = self.kind()
            ),
        })
    }

    /// Creates the state that is shared by all calls of this plugin with these `grants` (allowed hosts, credentials and
    /// settings).
    pub(crate) fn bind(&self, grants: Arc<Grants>, fits: Result<(), BindingError>) -> Arc<Binding> {
        let sandbox = &self.inner.sandbox;
        let guard = Guard::new(
            self.manifest(),
            grants.clone(),
            sandbox.http.clone(),
            sandbox.metrics.clone(),
        );
        let slots = sandbox.options.plugin_concurrency;
        Arc::new(Binding {
            // If the settings are invalid, use an empty string. The plugin never sees it: `fits` then holds the
            // validation error, and every call is refused.
            settings: self.settings(&grants.settings).unwrap_or_default(),
            fits,
            grants,
            guard,
            cache: Default::default(),
            zones: Default::default(),
            slots: Arc::new(Semaphore::new(slots - slots / 4)),
        })
    }
}
