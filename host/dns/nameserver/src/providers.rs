//! Adds the provider `local` to the installed plugins.

use std::sync::Arc;

use async_trait::async_trait;
use portolan_consensus::Member;
use portolan_dns::{ConnectError, DnsProvider, Providers, UnsealedBinding};
use portolan_networks::LineTable;
use portolan_types::{Message, message};
use tokio::sync::watch;

use crate::file_lines::FileLines;
use crate::local::Local;
use crate::options::Options;
use crate::settings::Settings;
use crate::transfer_keys::BindingKeys;

/// The plugin name that selects the embedded DNS server as a DNS provider.
pub const PLUGIN: &str = "local";

/// [`Providers`] that connect the plugin `local` to the embedded DNS server's zones, and pass all
/// other plugins on. Works on every member, whether or not it answers queries itself.
pub struct LocalProviders {
    member: Member,
    next: Arc<dyn Providers>,
    files: FileLines,
}

impl LocalProviders {
    /// Creates a provider source that handles the plugin name `local` (the embedded DNS server) itself, and passes all
    /// other plugin names to `next`.
    pub fn new(member: Member, next: Arc<dyn Providers>) -> Self {
        Self { member, next, files: FileLines::default() }
    }

    /// Shares this member's files that assign networks to ISP lines, so that the provider `local` lists those lines on
    /// every member.
    #[must_use]
    pub fn with_lines_files(self, options: &Options) -> Self {
        Self {
            files: FileLines::share(&self.member, options.lines_files().unwrap_or_default()),
            ..self
        }
    }

    /// Makes the provider `local` list the ISP lines of the group's imported table of networks too. Call it after
    /// [`Self::with_lines_files`].
    #[must_use]
    pub fn with_imported_lines(mut self, imported: watch::Receiver<Arc<LineTable>>) -> Self {
        self.files.imported = Some(imported);
        self
    }
}

#[async_trait]
impl Providers for LocalProviders {
    fn connect(&self, binding: UnsealedBinding) -> Result<Arc<dyn DnsProvider>, ConnectError> {
        if binding.plugin != PLUGIN {
            return self.next.connect(binding);
        }
        if !binding.hosts.is_empty() {
            return Err(ConnectError::Refused {
                at: "hosts".to_owned(),
                message: message!(
                    "local-provider-sends-no-requests",
                    "the provider local sends no requests; leave them out"
                ),
            });
        }
        let settings = Settings::parse(binding.settings)?;
        BindingKeys::new(&settings.tsig, &binding.credentials)?;
        let local = Local::new(self.member.clone(), settings, self.files.clone());
        Ok(Arc::new(local))
    }

    fn connect_recorded(
        &self,
        binding: UnsealedBinding,
    ) -> Result<(Arc<dyn DnsProvider>, portolan_dns::Recorder), ConnectError> {
        match binding.plugin.as_str() {
            PLUGIN => Ok((self.connect(binding)?, Box::new(|| None))),
            _ => self.next.connect_recorded(binding),
        }
    }

    async fn prepare(&self, plugin: &str) {
        self.next.prepare(plugin).await;
    }

    async fn credentials_fault(
        &self,
        plugin: &str,
        rotating: serde_json::Value,
    ) -> Option<Message> {
        self.next.credentials_fault(plugin, rotating).await
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.next.changes()
    }
}
