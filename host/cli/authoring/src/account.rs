//! Loads a plugin into its own sandbox, with the settings, credentials and allowed hosts given on the command line.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use portolan_commands::flags::{self, AccessFlags, CredentialSources};
use portolan_commands::session::with_spinner;
use portolan_dns::{BindingName, DnsProvider, UnsealedAccess, UnsealedBinding, ZoneName};
use portolan_sandbox::{Grants, Plugin, PluginKind, Sandbox, SandboxOptions, Tape, inspect};
use portolan_steering::connect_to;
use prometheus::Registry;
use secrecy::SecretString;
use serde_json::{Map, Value, json};

use crate::error::{AuthorError, BINDING};
use crate::recording::{Recording, read_json};

/// The flags that name a plugin file and describe its account, in the form that `portolan dns provider set` takes.
#[derive(Debug, Args)]
pub(crate) struct AccountFlags {
    /// The plugin (.wasm)
    file: PathBuf,
    /// One of the plugin's settings; may be given several times
    #[arg(long = "setting", value_name = "KEY=VALUE", value_parser = flags::label)]
    settings: Vec<(String, String)>,
    /// A host that the plugin may reach, over HTTPS unless it has another scheme; may be given several times
    #[arg(long = "host", value_name = "[http://]HOST[:PORT]")]
    hosts: Vec<String>,
    /// Allow the hosts of --host to resolve to private addresses
    #[arg(long)]
    private: bool,
    #[command(flatten)]
    credentials: CredentialSources,
    #[command(flatten)]
    access: Box<AccessFlags>,
}

/// The flags that record a plugin's HTTP exchanges to a file, or replay them from one.
#[derive(Debug, Default, Args)]
pub(crate) struct TapeFlags {
    /// Write the account and all HTTP exchanges to this file, with credentials, tokens and signatures masked
    #[arg(long, value_name = "FILE", conflicts_with = "replay")]
    record: Option<PathBuf>,
    /// Take the account and all responses from a file that --record wrote, and send no requests
    #[arg(long, value_name = "FILE")]
    replay: Option<PathBuf>,
}

impl TapeFlags {
    /// The DNS zone named in the `--replay` file, if that file is a report of `portolan dns provider test`.
    pub(crate) fn zone_in_use(&self) -> Result<Option<ZoneName>, AuthorError> {
        let recording: Option<Recording> = self.replay.as_deref().map(read_json).transpose()?;
        Ok(recording.and_then(|it| it.zone_in_use))
    }
}

/// A sandbox with the default limits of a daemon.
pub(crate) fn sandbox(cache_dir: Option<PathBuf>) -> Result<Arc<Sandbox>, AuthorError> {
    let options = SandboxOptions { cache_dir, ..SandboxOptions::default() };
    Ok(Sandbox::new(options, &Registry::new())?)
}

impl AccountFlags {
    /// The plugin's kind, which is read without compiling it.
    pub(crate) fn kind(&self) -> Result<PluginKind, AuthorError> {
        let component = portolan_types::text::read_component(&self.file)
            .map_err(AuthorError::file("read", &self.file))?;
        Ok(inspect(&component).map_err(AuthorError::component(&self.file))?.kind())
    }

    pub(crate) async fn load(&self, sandbox: &Arc<Sandbox>) -> Result<Plugin, AuthorError> {
        let component = portolan_types::text::read_component(&self.file)
            .map_err(AuthorError::file("read", &self.file))?;
        with_spinner("compiling the plugin", sandbox.load(component))
            .await
            .map_err(AuthorError::component(&self.file))
    }

    pub(crate) fn settings(&self, plugin: &Plugin) -> Map<String, Value> {
        flags::typed_settings(&plugin.manifest().settings, &self.settings)
    }

    /// Builds the plugin's settings and made-up credentials, for calls that send no HTTP request.
    pub(crate) fn offline(&self, plugin: &Plugin) -> Arc<Grants> {
        let asks = plugin.manifest().credentials.iter();
        Arc::new(Grants {
            binding: BINDING.to_owned(),
            settings: self.settings(plugin).into(),
            credentials: asks.map(|ask| made_up(&ask.name)).collect(),
            ..Grants::default()
        })
    }

    /// Loads a DNS provider plugin, has it validate its settings, and runs `work` with the provider.
    pub(crate) async fn with_provider<T>(
        self,
        sandbox: &Arc<Sandbox>,
        tape: TapeFlags,
        work: impl AsyncFnOnce(&dyn DnsProvider) -> Result<T, AuthorError>,
    ) -> Result<T, AuthorError> {
        let work = async |plugin: &Plugin, account| {
            let provider = connect_to(plugin, account).map_err(AuthorError::Account)?;
            provider.validate().await?;
            work(&*provider).await
        };
        self.with_account(sandbox, tape, work).await
    }

    /// Loads a plugin and runs `work` with the plugin and its account (settings, credentials and allowed hosts). With
    /// `--record`, the recording of its HTTP exchanges is written even if `work` fails.
    pub(crate) async fn with_account<T>(
        self,
        sandbox: &Arc<Sandbox>,
        TapeFlags { record, replay }: TapeFlags,
        work: impl AsyncFnOnce(&Plugin, UnsealedBinding) -> Result<T, AuthorError>,
    ) -> Result<T, AuthorError> {
        let plugin = self.load(sandbox).await?;
        let recording: Option<Recording> = replay.as_deref().map(read_json).transpose()?;
        let mut recording = recording.unwrap_or_default();
        let tape = Arc::new(match replay {
            Some(_) => Tape::replaying(std::mem::take(&mut recording.exchanges)),
            None => Tape::default(),
        });
        if record.is_some() || replay.is_some() {
            sandbox.use_tape(Arc::clone(&tape));
        }
        let account = self.account(&plugin, &mut recording)?;
        let result = work(&plugin, account).await;
        if let Some(file) = record {
            recording.exchanges = tape.exchanges();
            recording.write(&file)?;
        }
        result
    }

    /// Merges the settings, credentials and allowed hosts from the flags into those stored in `recording`, and returns
    /// the result.
    fn account(
        self,
        plugin: &Plugin,
        recording: &mut Recording,
    ) -> Result<UnsealedBinding, AuthorError> {
        recording.settings.extend(self.settings(plugin));
        let recorded = recording.credentials.iter().map(|name| made_up(name));
        let credentials: BTreeMap<_, _> = recorded.chain(self.credentials.read()?).collect();
        recording.credentials = credentials.keys().cloned().collect();
        let grant = |url: &String| json!({"url": url, "private": self.private});
        recording.hosts.extend(self.hosts.iter().map(grant));
        let mut fields = self.access.fields()?;
        let mut secret = |field| Some(fields.remove(field)?.as_str()?.into());
        let access = UnsealedAccess {
            proxy_login: secret("proxy_login"),
            client_key: secret("client_key"),
            fields,
        };
        Ok(UnsealedBinding {
            binding: BindingName::parse(BINDING)
                .map_err(|it| AuthorError::Argument(it.0.to_string()))?,
            plugin: plugin.manifest().name.clone(),
            settings: recording.settings.clone().into(),
            credentials,
            hosts: recording.hosts.clone(),
            calls_per_second: None,
            access,
        })
    }
}

fn made_up(name: &str) -> (String, SecretString) {
    (name.to_owned(), format!("a-made-up-{name}").into())
}
