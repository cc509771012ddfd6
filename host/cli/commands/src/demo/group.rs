//! Controls the demo's Raft group through the API and the command line. All requests go to the member outside both
//! sites, which the demo never kills.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Output;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use portolan_api_types::client::{Client, Login};
use portolan_api_types::{Call, sites};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use crate::demo::layout::{Port, WITNESS};
use crate::demo::process::{THIS_PROGRAM, supervised};
use crate::demo::servers::Servers;

/// The timeout for anything that the demo waits for. Such waits take only seconds unless the machine is very busy.
const PATIENCE: Duration = Duration::from_secs(90);
/// The polling interval while the demo waits for something.
pub(crate) const POLL: Duration = Duration::from_millis(200);

/// A client for the demo's group of three members.
pub(crate) struct Group {
    api: Client,
    server: SocketAddr,
    /// The `XDG_CONFIG_HOME` for child commands, so that they do not use the server addresses and tokens saved in the
    /// user's own configuration.
    config_home: PathBuf,
}

impl Group {
    pub(crate) fn new(servers: &Servers) -> anyhow::Result<Self> {
        let server = servers.ports.at(WITNESS, Port::Api);
        Ok(Self {
            api: Client::new(&[format!("http://{server}").parse()?], &Login::default())?,
            server,
            config_home: servers.directory.path().to_owned(),
        })
    }

    pub(crate) async fn call<A: DeserializeOwned>(&self, call: Call<A>) -> anyhow::Result<A> {
        Ok(self.api.call(call).await?.read()?)
    }

    /// Runs `portolan` with `words`, split at whitespace, as its arguments, and returns its output.
    pub(crate) async fn output(&self, words: &str) -> anyhow::Result<Output> {
        let mut command = supervised(THIS_PROGRAM);
        command.args(words.split_whitespace());
        command
            .env("PORTOLAN_SERVER", self.server.to_string())
            .env("XDG_CONFIG_HOME", &self.config_home);
        command.output().await.context("cannot start a child process")
    }

    /// Like [`Self::output`], for a command that must succeed.
    pub(crate) async fn run(&self, words: &str) -> anyhow::Result<()> {
        let Output { status, stderr, .. } = self.output(words).await?;
        let reason = String::from_utf8_lossy(&stderr);
        let reason = reason.trim().trim_start_matches("portolan: ");
        ensure!(status.success(), "`portolan {words}` has failed: {reason}");
        Ok(())
    }

    /// Fails unless Portolan predicts that the loss of either site can be survived without risk.
    pub(crate) async fn check_redundancy(&self) -> anyhow::Result<()> {
        let forecasts = self.call(sites::check_all(false)).await?.forecasts;
        match forecasts.iter().flat_map(|it| &it.risks).next() {
            Some(risk) => bail!("{}: {}", risk.subject, risk.message),
            None => Ok(()),
        }
    }
}

/// Repeats `check` until it succeeds, or fails with its last error.
pub(crate) async fn wait_until<T>(
    what: &str,
    check: impl AsyncFn() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match check().await {
            Err(_) if Instant::now() < deadline => sleep(POLL).await,
            outcome => {
                return outcome.with_context(|| {
                    format!("waited {} s in vain until {what}", PATIENCE.as_secs())
                });
            }
        }
    }
}
