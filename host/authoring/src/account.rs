//! A plugin in a sandbox of its own, bound to the account that the flags describe.

use std::path::PathBuf;
use std::sync::Arc;
use std::{env, fs};

use clap::Args;
use portolan_client::flags::{self, CredentialSources};
use portolan_dns::{Account, BindingName, DnsProvider};
use portolan_sandbox::{Sandbox, SandboxOptions};
use portolan_steering::connect_to;
use prometheus::Registry;
use serde_json::{Value, json};

use crate::error::{AuthorError, BINDING};

/// A plugin and an account, as `portolan dns providers set` takes it.
#[derive(Debug, Args)]
pub(crate) struct AccountFlags {
    /// The plugin (.wasm)
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// One of the plugin's settings; may be given several times
    #[arg(long = "setting", value_name = "KEY=VALUE", value_parser = flags::setting)]
    settings: Vec<(String, Value)>,
    /// A host that the plugin may reach; may be given several times
    #[arg(long = "host", value_name = "[https://]HOST[:PORT]")]
    hosts: Vec<String>,
    /// The names of these hosts may lead to private addresses
    #[arg(long)]
    private: bool,
    #[command(flatten)]
    credentials: CredentialSources,
}

impl AccountFlags {
    /// Loads the plugin with the default limits of a daemon, and has it check its settings.
    pub(crate) async fn connect(self) -> Result<Arc<dyn DnsProvider>, AuthorError> {
        let credentials = self.credentials.read()?;
        let component = fs::read(&self.file).map_err(AuthorError::file("read", &self.file))?;
        let options = SandboxOptions {
            cache_dir: cache_dir(),
            ..SandboxOptions::default()
        };
        let plugin = Sandbox::new(options, &Registry::new())?
            .load(component)
            .await;
        let plugin = plugin.map_err(AuthorError::component(&self.file))?;
        let grant = |url: &String| json!({"url": url, "private": self.private});
        let account = Account {
            binding: BindingName::parse(BINDING).map_err(AuthorError::Argument)?,
            plugin: plugin.manifest().name.clone(),
            settings: self.settings.into_iter().collect(),
            credentials,
            hosts: self.hosts.iter().map(grant).collect(),
            calls_per_second: None,
        };
        let provider = connect_to(&plugin, account).map_err(AuthorError::Account)?;
        provider.validate().await?;
        Ok(provider)
    }
}

/// The user's own cache. It holds native code, so it must not be in a folder that came from somebody else.
fn cache_dir() -> Option<PathBuf> {
    let named = env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let usual = env::home_dir().map(|home| home.join(".cache"));
    let cache = named.into_iter().chain(usual).find(|it| it.is_absolute())?;
    Some(cache.join("portolan"))
}
