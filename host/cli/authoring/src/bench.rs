//! `portolan plugin bench`.

use std::env;
use std::time::{Duration, Instant};

use clap::Args;
use portolan_dns::{ZoneName, observe};
use portolan_sandbox::PluginKind;
use serde_json::json;

use crate::account::{AccountFlags, TapeFlags, sandbox};
use crate::error::{AuthorError, BINDING};
use crate::output::Output;
use crate::run::MAX_PAGES;

/// How many times the benchmark repeats two measurements: loading a cached plugin, and reading a zone. Kept small
/// because DNS services have quotas.
const FEW: usize = 5;
const CALLS: usize = 1_000;

/// The flags of `portolan plugin bench`.
#[derive(Debug, Args)]
pub struct Bench {
    #[command(flatten)]
    account: AccountFlags,
    /// Also read this zone five times
    #[arg(long, value_parser = ZoneName::parse)]
    zone: Option<ZoneName>,
    #[command(flatten)]
    output: Output,
}

impl Bench {
    pub(crate) async fn run(self) -> Result<String, AuthorError> {
        let cache = tempfile::tempdir().map_err(AuthorError::file("write to", &env::temp_dir()))?;
        let sandbox = sandbox(Some(cache.path().join("code")))?;
        let load = async || self.account.load(&sandbox).await;
        let mut rows = vec![
            ("cold_load", median(1, &load).await?),
            ("cached_load", median(FEW, &load).await?),
        ];

        // The plugin's `describe` function does next to nothing, so timing it measures the cost of creating a plugin
        // instance.
        let plugin = load().await?;
        let grants = self.account.offline(&plugin);
        let call = match (plugin.kind(), plugin.records(&grants)) {
            (_, Some(records)) => median(CALLS, async || records.describe().await).await,
            (PluginKind::DnsProvider, None) => {
                let provider = plugin.dns(grants);
                median(CALLS, async || provider.describe().await).await
            }
            (PluginKind::Notifier, None) => {
                let unfit = |error| AuthorError::Argument(format!("{error}; see --setting"));
                let notifier = plugin.notifier(grants).map_err(unfit)?;
                let call = median(CALLS, async || notifier.describe().await).await;
                Ok(call.map_err(|error| AuthorError::Argument(error.to_string()))?)
            }
            (PluginKind::SiteResource, None) => {
                let unfit = |error| AuthorError::Argument(format!("{error}; see --setting"));
                let resource = plugin.resource(grants).map_err(unfit)?;
                // The plugin is not allowed to contact any host, so the call ends at its first HTTP request.
                median(CALLS, async || {
                    Ok::<_, portolan_sandbox::CallError>(resource.observe().await)
                })
                .await
            }
            (PluginKind::SteeringPolicy, None) => {
                let policy = plugin.steering(BINDING);
                median(CALLS, async || policy.validate(&grants.settings).await).await
            }
            (PluginKind::MigrationPolicy | PluginKind::Later(_), None) => {
                let policy = plugin.policy(BINDING);
                median(CALLS, async || policy.describe().await).await
            }
        };
        rows.push(("call", call?));

        if let Some(zone) = &self.zone {
            let read = self.account.with_provider(&sandbox, TapeFlags::default(), async |it| {
                Ok(median(FEW, async || observe(it, zone, None, MAX_PAGES).await).await?)
            });
            rows.push(("read", read.await?));
        }
        let (mut lines, mut json) = (Vec::new(), json!({}));
        for (name, time) in rows {
            lines.push(format!("{:13}{time:.1?}", name.replace('_', " ")));
            json[format!("{name}_seconds")] = time.as_secs_f64().into();
        }
        Ok(self.output.choose(lines.join("\n"), &json))
    }
}

async fn median<T, E>(runs: usize, work: impl AsyncFn() -> Result<T, E>) -> Result<Duration, E> {
    let mut times = Vec::with_capacity(runs);
    for _ in 0..runs {
        let began = Instant::now();
        let _kept = work().await?;
        times.push(began.elapsed());
    }
    times.sort();
    Ok(times[runs / 2])
}
