//! `portolan dns provider`.

use std::path::PathBuf;

use clap::Subcommand;
use portolan_api_types::dns::{self, BindingView, ProviderList, ProviderResource};
use portolan_api_types::resource::{Force, Resource as _};
use portolan_dns::{BindingName, ZoneName};
use serde_json::{Value, json};

use super::joined;
use super::provider_access::AccessFlags;
use super::provider_changes::{ProviderChanges, host};
use super::provider_test::TestArguments;
use super::secrets::CredentialFlags;
use crate::resource::{self, SetArguments};
use crate::table::{json_text, labelled_table, table};
use crate::{ClientError, Run, Session};

/// The subcommands of `portolan dns provider`.
#[derive(Debug, Subcommand)]
pub enum ProviderCommand {
    /// Show all accounts, with only the names of their credentials
    List,
    /// Show an account, without the values of its credentials
    Show {
        /// The account
        #[arg(value_name = "NAME", value_parser = BindingName::parse)]
        name: BindingName,
    },
    /// Create or change an account; what is not given stays the same
    Set {
        /// The account
        #[arg(value_name = "NAME", value_parser = BindingName::parse)]
        name: BindingName,
        #[command(flatten)]
        changes: Box<ProviderChanges>,
        #[command(flatten)]
        credentials: CredentialFlags,
        #[command(flatten)]
        access: Box<AccessFlags>,
        /// The whole account as JSON, from a file or, with -, from stdin; if "credentials" is omitted, the credentials
        /// stay the same
        #[arg(
            long,
            value_name = "FILE|-",
            conflicts_with_all = ["ProviderChanges", "CredentialFlags", "AccessFlags"]
        )]
        file: Option<PathBuf>,
        /// Remove zones from the account even if they still have records
        #[arg(long)]
        force: bool,
    },
    /// Ask the DNS service which zones the account has; fails if a configured zone is missing
    Check {
        /// The account
        #[arg(value_name = "NAME", value_parser = BindingName::parse)]
        name: BindingName,
    },
    /// Run the conformance suite through an account, at names below portolan-test in one of its zones
    Test(TestArguments),
    /// Delete an account
    Delete {
        /// The account
        #[arg(value_name = "NAME", value_parser = BindingName::parse)]
        name: BindingName,
        /// Delete the account even if its zones still have records, which then stay as they are
        #[arg(long)]
        force: bool,
    },
    /// Allow an account's plugin to reach more hosts
    Grant {
        /// The account
        #[arg(value_name = "NAME", value_parser = BindingName::parse)]
        name: BindingName,
        /// The hosts that the account's plugin may reach
        #[arg(value_name = "[https://]HOST[:PORT]|JSON", required_unless_present = "private", value_parser = host)]
        hosts: Vec<Value>,
        /// A host that may have private addresses; may be given several times
        #[arg(long, value_name = "[https://]HOST[:PORT]")]
        private: Vec<String>,
    },
}

impl Run for ProviderCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List => resource::list::<ProviderResource>(session, providers_table).await,
            Self::Show { name } => resource::show::<ProviderResource>(session, name.as_str()).await,
            Self::Set { name, changes, credentials, access, file, force } => {
                let schema = changes.schema(session, &name).await?;
                let mut changes = changes.fields(&schema, credentials)?;
                changes.extend(access.fields()?);
                let given =
                    SetArguments { file, changes, flags: "--plugin, --zone, --credential-file" };
                resource::set::<ProviderResource>(session, name.as_str(), given, Force { force })
                    .await
            }
            Self::Check { name } => check(session, &name).await,
            Self::Test(arguments) => arguments.run(session).await,
            Self::Delete { name, force } => {
                resource::delete::<ProviderResource>(session, name.as_str(), Force { force }).await
            }
            Self::Grant { name, mut hosts, private } => {
                let private = private.into_iter();
                hosts.extend(private.map(|url| json!({"url": url, "private": true})));
                grant(session, name.as_str(), hosts).await
            }
        }
    }
}

async fn check(session: &Session, name: &BindingName) -> Result<(), ClientError> {
    let reply = session.api.call(dns::check_provider(name)).await?;
    session.print(&reply, |zones| {
        let row = |state: &'static str| move |zone: &ZoneName| [zone.to_string(), state.to_owned()];
        let missing = zones.missing.iter().map(row("missing"));
        let served = zones.served.iter().map(row("served"));
        let others = zones.others.iter().map(row("not used"));
        let rows = missing.chain(served).chain(others);
        table(["ZONE", "STATE"], rows, session.width())
    })?;
    match joined(reply.read()?.missing).as_str() {
        "" => Ok(()),
        missing => Err(ClientError::Failed(format!(
            "the account of {name} does not have {missing}: create the zone at the service, or use other credentials"
        ))),
    }
}

/// Adds a zone to the zones that an account serves.
pub(super) async fn bind(
    session: &Session,
    zone: ZoneName,
    name: &BindingName,
) -> Result<(), ClientError> {
    let add = |zones: &mut Vec<ZoneName>| {
        if !zones.contains(&zone) {
            zones.push(zone);
        }
        Ok(())
    };
    change_zones(session, name, Force::default(), add).await
}

/// Removes a zone from the zones that an account serves.
pub(super) async fn unbind(
    session: &Session,
    zone: &ZoneName,
    name: &BindingName,
    force: bool,
) -> Result<(), ClientError> {
    let remove = |zones: &mut Vec<ZoneName>| {
        let missing = || ClientError::Failed(format!("provider {name} does not serve {zone}"));
        zones.remove(zones.iter().position(|it| it == zone).ok_or_else(missing)?);
        Ok(())
    };
    change_zones(session, name, Force { force }, remove).await
}

/// Changes the zones of an account, unless somebody else changes the account meanwhile.
async fn change_zones(
    session: &Session,
    name: &BindingName,
    force: Force,
    change: impl FnOnce(&mut Vec<ZoneName>) -> Result<(), ClientError>,
) -> Result<(), ClientError> {
    let existing = session.api.call(ProviderResource::get(name.as_str())).await?;
    let mut zones = existing.read()?.zones;
    change(&mut zones)?;
    let mut document = resource::fields(&existing)?;
    document.insert("zones".to_owned(), json!(zones));
    let put = ProviderResource::put(name.as_str(), &document.into(), force);
    let put = put.only_if(resource::unchanged(&existing));
    let done = |provider: BindingView| match joined(provider.zones).as_str() {
        "" => format!("provider {name} serves no zone"),
        zones => format!("provider {name} serves {zones}"),
    };
    session.query(put, done).await
}

async fn grant(session: &Session, name: &str, more: Vec<Value>) -> Result<(), ClientError> {
    let existing = session.api.call(ProviderResource::get(name)).await?;
    let granted = existing.json()["hosts"].as_array();
    let mut granted = granted.cloned().unwrap_or_default();
    for host in more {
        if !granted.contains(&host) {
            granted.push(host);
        }
    }
    let mut document = resource::fields(&existing)?;
    document.insert("hosts".to_owned(), granted.into());
    let put = ProviderResource::put(name, &document.into(), Force::default());
    let put = put.only_if(resource::unchanged(&existing));
    let done = |provider: BindingView| format!("provider {name} may reach {}", hosts(&provider));
    session.query(put, done).await
}

fn hosts(provider: &BindingView) -> String {
    joined(provider.hosts.iter().map(|host| json_text(&json!(host))))
}

fn providers_table(list: &ProviderList, width: Option<u16>) -> String {
    let rows = list.providers.iter().map(|provider| {
        let settings = provider.settings.iter();
        let settings = settings.map(|(name, value)| format!("{name}={}", json_text(value)));
        let rotating = provider.access.rotating_credentials.iter();
        let rotating = rotating.flat_map(|it| it.fields.keys());
        [
            ("NAME", provider.name.to_string()),
            ("PLUGIN", provider.plugin.clone()),
            ("ZONES", joined(&provider.zones)),
            ("HOSTS", hosts(provider)),
            ("CREDENTIALS", joined(provider.credentials.keys().chain(rotating))),
            ("SETTINGS", joined(settings)),
        ]
    });
    labelled_table(rows, width)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn an_account_is_a_row_without_its_secrets() {
        let providers: Vec<BindingView> = from_value(json!([{
            "name": "ali", "plugin": "alidns", "zones": ["a.example", "b.example"],
            "hosts": ["https://dns.example", {"url": "h", "private": true}],
            "credentials": {"key": "set"}, "settings": {"region": "x", "n": 1}
        }]))
        .unwrap();
        let table = providers_table(&providers.into(), None);
        let row = table.lines().nth(1).unwrap().split_whitespace();
        let expected = "ali alidns a.example, b.example https://dns.example, \
                        {\"private\":true,\"url\":\"h\"} key n=1, region=x";
        assert_eq!(row.collect::<Vec<_>>().join(" "), expected);
    }
}
