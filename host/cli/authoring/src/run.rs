//! `portolan plugin run` and `test`.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Mutex;

use clap::{Args, ValueEnum};
use portolan_dns::suite::Place;
use portolan_dns::{DnsProvider, DomainName, ProviderError, ZoneName, all_zones, observe, suite};
use portolan_sandbox::PluginKind;
use portolan_sandbox::user_cache_dir;
use serde_json::{Value, json};
use tokio::signal::ctrl_c;

use crate::account::{AccountFlags, TapeFlags, sandbox};
use crate::error::AuthorError;
use crate::notifier;
use crate::output::Output;

/// The most pages to read from a provider. A longer listing is treated as endless.
pub(crate) const MAX_PAGES: usize = 1_000;

/// The flags of `portolan plugin run`.
#[derive(Debug, Args)]
pub struct Run {
    #[command(flatten)]
    account: AccountFlags,
    #[command(flatten)]
    tape: TapeFlags,
    /// The plugin function to call
    function: Function,
    /// The zone, for `lines` and `read`
    #[arg(long, value_parser = ZoneName::parse)]
    zone: Option<ZoneName>,
    /// Read only this name, relative to the zone
    #[arg(long)]
    name: Option<String>,
    /// The file with the snapshot of a cluster, for `propose`, or of a service, for `steer`
    #[arg(long, value_name = "FILE", default_value = "snapshot.json")]
    snapshot: PathBuf,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Function {
    /// The zones of the account
    Zones,
    /// The lines of a zone
    Lines,
    /// The record sets of a zone, as the daemon sees them
    Read,
    /// The slot moves that a balancing policy proposes, checked as the daemon checks them
    Propose,
    /// A test message, sent by a notifier
    Deliver,
    /// The proposal of a steering policy, checked as the daemon checks it
    Steer,
    /// The instances of a site resource
    Observe,
    /// Whether each standby of a site resource, such as a database, is ready to take over in a planned move
    Readiness,
}

/// The items of a command's result, each as a line of text and as JSON.
pub(crate) type Items = Vec<(String, Value)>;

impl Run {
    pub(crate) async fn run(self) -> Result<String, AuthorError> {
        let (account, tape, sandbox) = (self.account, self.tape, sandbox(user_cache_dir())?);
        let missing = || AuthorError::Argument("name a zone with --zone".to_owned());
        let zone = self.zone.ok_or_else(missing);
        let items = match self.function {
            Function::Zones => {
                account.with_provider(&sandbox, tape, async |it| Ok(zones(it).await?)).await?
            }
            Function::Lines => {
                let zone = zone?;
                account
                    .with_provider(&sandbox, tape, async |it| Ok(lines(it, &zone).await?))
                    .await?
            }
            Function::Read => {
                let (zone, name) = (zone?, self.name.as_deref());
                account
                    .with_provider(&sandbox, tape, async |it| read(it, &zone, name).await)
                    .await?
            }
            Function::Deliver => {
                notifier::deliver(account, &sandbox, tape).await?;
                let text = "the service has accepted a test message".to_owned();
                return Ok(self.output.choose(text, &json!({"delivered": true})));
            }
            Function::Observe => crate::resource::observe(account, &sandbox, tape).await?,
            Function::Readiness => crate::resource::readiness(account, &sandbox, tape).await?,
            Function::Steer => {
                let (text, json) = crate::steering::steer(&account, &self.snapshot).await?;
                return Ok(self.output.choose(text, &json));
            }
            Function::Propose => {
                let (text, json) = crate::migration::propose(&account, &self.snapshot).await?;
                return Ok(self.output.choose(text, &json));
            }
        };
        let (lines, json): (Vec<_>, Vec<_>) = items.into_iter().unzip();
        Ok(self.output.choose(lines.join("\n"), &json.into()))
    }
}

async fn zones(provider: &dyn DnsProvider) -> Result<Items, ProviderError> {
    let zones = all_zones(provider, MAX_PAGES).await?.into_iter();
    let items = zones.map(|it| {
        let json = json!({"name": it.name, "min_ttl": it.min_ttl});
        (it.name.to_string(), json)
    });
    Ok(items.collect())
}

async fn lines(provider: &dyn DnsProvider, zone: &ZoneName) -> Result<Items, ProviderError> {
    let lines = provider.lines(zone).await?.into_iter();
    let items = lines.map(|it| {
        let json = json!({"code": it.code, "label": it.label});
        (it.code.to_string(), json)
    });
    Ok(items.collect())
}

async fn read(
    provider: &dyn DnsProvider,
    zone: &ZoneName,
    name: Option<&str>,
) -> Result<Items, AuthorError> {
    let name = name.map(|name| DomainName::in_zone(name, zone));
    let name = name.transpose().map_err(|it| AuthorError::Argument(it.0.to_string()))?;
    let observed = observe(provider, zone, name.as_ref(), MAX_PAGES).await?;
    let items = observed.sets.into_values().map(|set| {
        let json = json!({"key": set.key, "data": set.data});
        (format!("{} {}", set.key, set.data), json)
    });
    Ok(items.collect())
}

/// The flags of `portolan plugin test`.
#[derive(Debug, Args)]
pub struct Test {
    #[command(flatten)]
    account: AccountFlags,
    #[command(flatten)]
    tape: TapeFlags,
    /// For a provider: a zone that is not in use. The suite creates records at the apex and at the names suite-…, and
    /// deletes them afterwards
    #[arg(long, value_parser = ZoneName::parse)]
    zone: Option<ZoneName>,
    /// For a provider, first deletes the records that an interrupted run has left, if they have only the suite's values
    #[arg(long, requires = "zone", conflicts_with = "replay")]
    clean: bool,
    /// For a site resource, allows the suite to move it to a standby and back
    #[arg(long)]
    may_move: bool,
    #[command(flatten)]
    output: Output,
}

impl Test {
    pub(crate) async fn run(self) -> Result<String, AuthorError> {
        let sandbox = sandbox(user_cache_dir())?;
        let (account, tape) = (self.account, self.tape);
        let in_use = tape.zone_in_use()?.map(|it| (it, Place::Subtree));
        let zone = in_use.or(self.zone.map(|it| (it, Place::Zone)));
        let refused = match (account.kind()?, zone) {
            (PluginKind::Notifier, _) => {
                notifier::test(account, &sandbox, tape).await?;
                Vec::new()
            }
            (PluginKind::SiteResource, _) if !self.may_move => {
                let reason = "the suite moves the resource to a standby and back; allow that with --may-move";
                return Err(AuthorError::Argument(reason.to_owned()));
            }
            (PluginKind::SiteResource, _) => {
                crate::resource::test(account, &sandbox, tape).await?;
                Vec::new()
            }
            (PluginKind::SteeringPolicy, _) => {
                let (text, json) = crate::steering::test(&account).await?;
                return Ok(self.output.choose(text, &json));
            }
            (PluginKind::MigrationPolicy, _) => {
                let (text, json) = crate::migration::test(&account).await?;
                return Ok(self.output.choose(text, &json));
            }
            (_, Some((zone, place))) => {
                let report = account.with_provider(&sandbox, tape, async |provider| {
                    if self.clean {
                        let removed = suite::remove_leftovers(provider, &zone).await;
                        for key in removed.map_err(AuthorError::Suite)? {
                            progress(&format!("removed {key}"));
                        }
                    }
                    let (interrupted, shown) = (tokio::spawn(interrupted()), Mutex::new(""));
                    let may_write = |step| {
                        if shown
                            .lock()
                            .is_ok_and(|mut it| std::mem::replace(&mut *it, step) != step)
                        {
                            progress(&format!("checking that the provider {step}"));
                        }
                        !interrupted.is_finished()
                    };
                    let report = suite::run_live(provider, &zone, place, &may_write).await;
                    report.map_err(AuthorError::Suite)
                });
                report.await?.refused
            }
            (_, None) => {
                let reason = "name a zone that the suite may change with --zone";
                return Err(AuthorError::Argument(reason.to_owned()));
            }
        };
        let mut text = "the plugin passes the conformance suite".to_owned();
        text.extend(refused.iter().map(|it| format!("\nit refuses {it}")));
        Ok(self.output.choose(text, &json!({"passed": true, "refused": refused})))
    }
}

/// Prints a line beside the result. A closed terminal must not end the suite before it has deleted its records.
fn progress(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// Returns at the first Ctrl-C, so that the test suite can delete the DNS records that it created. A second Ctrl-C ends
/// the program.
async fn interrupted() {
    if ctrl_c().await.is_err() {
        return std::future::pending().await;
    }
    tokio::spawn(async {
        let _ = ctrl_c().await;
        std::process::exit(130)
    });
}
