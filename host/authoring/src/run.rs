//! `portolan plugin run` and `test`.

use clap::{Args, ValueEnum};
use portolan_dns::{DnsProvider, DomainName, ProviderError, ZoneName, observe, suite};
use serde_json::{Value, json};

use crate::account::AccountFlags;
use crate::error::AuthorError;
use crate::output::Output;

/// A list with more pages is taken to have no end.
const MAX_PAGES: usize = 10_000;

/// The flags of `portolan plugin run`.
#[derive(Debug, Args)]
pub struct Run {
    #[command(flatten)]
    account: AccountFlags,
    /// What to ask for
    function: Function,
    /// The zone, for `lines` and `read`
    #[arg(long, value_parser = ZoneName::parse)]
    zone: Option<ZoneName>,
    /// Read only this name, relative to the zone
    #[arg(long)]
    name: Option<String>,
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
}

/// The items of a result, each for people and as JSON.
type Items = Vec<(String, Value)>;

impl Run {
    pub(crate) async fn run(self) -> Result<String, AuthorError> {
        let provider = self.account.connect().await?;
        let missing = || AuthorError::Argument("name a zone with --zone".to_owned());
        let zone = self.zone.ok_or_else(missing);
        let items = match self.function {
            Function::Zones => zones(&*provider).await?,
            Function::Lines => lines(&*provider, &zone?).await?,
            Function::Read => read(&*provider, &zone?, self.name.as_deref()).await?,
        };
        let (lines, json): (Vec<_>, Vec<_>) = items.into_iter().unzip();
        Ok(self.output.choose(lines.join("\n"), &json.into()))
    }
}

async fn zones(provider: &dyn DnsProvider) -> Result<Items, ProviderError> {
    let (mut items, mut cursor) = (Items::new(), None);
    for _ in 0..MAX_PAGES {
        let page = provider.zones(cursor.as_deref()).await?;
        items.extend(page.zones.iter().map(|zone| {
            (
                zone.name.to_string(),
                json!({"name": zone.name, "min_ttl": zone.min_ttl}),
            )
        }));
        cursor = page.next;
        if cursor.is_none() {
            return Ok(items);
        }
    }
    Err(ProviderError::Invalid(
        "the pages of zones do not end".to_owned(),
    ))
}

async fn lines(provider: &dyn DnsProvider, zone: &ZoneName) -> Result<Items, ProviderError> {
    let lines = provider.lines(zone).await?.into_iter();
    let items = lines.map(|it| {
        (
            it.code.to_string(),
            json!({"code": it.code, "label": it.label}),
        )
    });
    Ok(items.collect())
}

async fn read(
    provider: &dyn DnsProvider,
    zone: &ZoneName,
    name: Option<&str>,
) -> Result<Items, AuthorError> {
    let name = name.map(|name| DomainName::in_zone(name, zone));
    let name = name.transpose().map_err(AuthorError::Argument)?;
    let observed = observe(provider, zone, name.as_ref(), MAX_PAGES).await?;
    let items = observed.sets.into_values().map(|set| {
        (
            format!("{} {}", set.key, set.data),
            json!({"key": set.key, "data": set.data}),
        )
    });
    Ok(items.collect())
}

/// The flags of `portolan plugin test`.
#[derive(Debug, Args)]
pub struct Test {
    #[command(flatten)]
    account: AccountFlags,
    /// A zone that is not in use. The suite writes at its apex and at the names suite-…, and deletes that again
    #[arg(long, value_parser = ZoneName::parse)]
    zone: ZoneName,
    #[command(flatten)]
    output: Output,
}

impl Test {
    pub(crate) async fn run(self) -> Result<String, AuthorError> {
        let provider = self.account.connect().await?;
        let report = suite::run_live(&*provider, &self.zone).await;
        let refused = report.map_err(AuthorError::Suite)?.refused;
        let mut text = "the plugin passes the conformance suite".to_owned();
        text.extend(refused.iter().map(|it| format!("\nit refuses {it}")));
        Ok(self
            .output
            .choose(text, &json!({"passed": true, "refused": refused})))
    }
}
