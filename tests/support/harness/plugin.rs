//! A provider as the daemon runs it: a component in the sandbox, bound to a service.

use std::fs;
use std::num::NonZeroU32;
use std::path::Path;
use std::sync::Arc;

use portolan_dns::{BindingName, DnsProvider, Providers as _, UnsealedBinding};
use portolan_sandbox::{Plugins, Sandbox, SandboxOptions};
use portolan_steering::PluginProviders;
use portolan_vendors::{Binding, Vendor};
use prometheus::Registry;
use tempfile::TempDir;

use crate::daemon::built_plugins;

/// A vendor's plugin and the sandbox that it runs in.
pub struct Plugin {
    plugins: Plugins,
    metrics: Registry,
    _directory: TempDir,
}

impl Plugin {
    /// Loads the component of a vendor's provider, and no other.
    pub async fn of(vendor: &dyn Vendor, options: SandboxOptions) -> Self {
        Self::from_folder(&built_plugins(), vendor, options).await
    }

    /// The same from another folder than that of `make plugins`.
    pub async fn from_folder(folder: &Path, vendor: &dyn Vendor, options: SandboxOptions) -> Self {
        let file = format!("{}.wasm", vendor.binding().plugin);
        let directory = TempDir::new().unwrap();
        fs::copy(folder.join(&file), directory.path().join(&file))
            .unwrap_or_else(|error| panic!("{file}: {error}; run `make plugins`"));
        let metrics = Registry::new();
        let sandbox = Sandbox::new(options, &metrics).unwrap();
        let path = directory.path().to_owned();
        let plugins = Plugins::open(sandbox, Some(path)).await.unwrap();
        let mut changes = plugins.changes();
        while plugins.list().iter().any(|it| it.compiling_ms.is_some()) {
            changes.changed().await.unwrap();
        }
        Self { plugins, metrics, _directory: directory }
    }

    /// Binds it.
    pub fn bind(&self, binding: Binding) -> Arc<dyn DnsProvider> {
        let Binding { plugin, settings, credentials, hosts } = binding;
        let credentials = credentials.into_iter().map(|(name, value)| (name, value.into()));
        let account = UnsealedBinding {
            binding: BindingName::parse("bound").unwrap(),
            plugin: plugin.to_owned(),
            settings,
            credentials: credentials.collect(),
            hosts: hosts.into_iter().map(Into::into).collect(),
            // Practically no rate limit: nobody else uses these services.
            calls_per_second: NonZeroU32::new(100_000),
            access: Default::default(),
        };
        let provider = PluginProviders(self.plugins.clone()).connect(account);
        provider.unwrap_or_else(|error| panic!("the binding does not fit: {error}"))
    }

    /// Seconds of processor time so far, in all functions together.
    pub fn compute_seconds(&self) -> f64 {
        let families = self.metrics.gather();
        let compute = families
            .iter()
            .filter(|family| family.name() == "portolan_plugin_compute_seconds_total");
        compute
            .flat_map(|family| family.get_metric())
            .map(|metric| metric.get_counter().get_value())
            .sum()
    }
}
