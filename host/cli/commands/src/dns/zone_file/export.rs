//! `portolan dns zone export`.

use clap::{Args, ValueEnum};
use portolan_api_types::dns::{self, ProviderResource};
use portolan_api_types::resource::Resource as _;
use portolan_dns::{BindingName, DomainName, ZoneName};
use portolan_zone_files::{name_servers, write_table, write_zone_file};

use super::by_key;
use crate::terminal::print_data;
use crate::{ClientError, Session};

/// How to export a zone.
#[derive(Debug, Args)]
pub struct ExportFlags {
    /// The output format; `dns zone import` reads all of them
    #[arg(long, value_enum, default_value = "zone")]
    format: Format,
    /// The zone's name servers, the primary first, if they are not among the desired records: DNS servers
    /// refuse a zone file without them
    #[arg(long, value_name = "HOST", value_delimiter = ',', value_parser = DomainName::parse)]
    ns: Vec<DomainName>,
}

#[derive(Debug, Clone, Copy, PartialEq, ValueEnum)]
enum Format {
    Zone,
    Csv,
    Json,
}

impl ExportFlags {
    pub(super) async fn export(
        self,
        session: &Session,
        zone: &ZoneName,
    ) -> Result<(), ClientError> {
        let reply = session.api.call(dns::records(zone)).await?;
        if session.json() || self.format == Format::Json {
            return session.show_json(reply.json());
        }
        let view = reply.read()?;
        let sets = by_key(view.records)?;
        let file = match (self.format, view.provider) {
            (Format::Csv, _) => write_table(zone, &sets),
            (_, Some(provider)) if self.ns.is_empty() => {
                write_zone_file(zone, &sets, &own_servers(session, &provider, zone).await?)
            }
            _ => write_zone_file(zone, &sets, &self.ns),
        };
        Ok(print_data(file.as_bytes())?)
    }
}

async fn own_servers(
    session: &Session,
    provider: &BindingName,
    zone: &ZoneName,
) -> Result<Vec<DomainName>, ClientError> {
    // If the provider account cannot be read, return no name servers. The exported file then says how to add them.
    let binding = binding(session, Some(provider)).await?;
    Ok(binding.map_or_else(Vec::new, |it| name_servers(zone, &it.plugin, it.settings.get("ns"))))
}

/// Fetches a zone's provider account. None if the zone has no provider, or if the caller's role may not read the
/// account.
pub(super) async fn binding(
    session: &Session,
    provider: Option<&BindingName>,
) -> Result<Option<dns::BindingView>, ClientError> {
    let Some(provider) = provider else {
        return Ok(None);
    };
    match session.fetch(ProviderResource::get(provider.as_str())).await {
        Ok(binding) => Ok(Some(binding)),
        Err(error) if error.status() == Some(403) => Ok(None),
        Err(error) => Err(error.into()),
    }
}
