//! The trait through which the ACME and external-dns gateways call the daemon's API.

use portolan_api_types::Precondition;
use portolan_api_types::client::{CallError, Client};
use portolan_api_types::dns::{self, ProviderResource, RecordsOptions, ZonePlans};
use portolan_api_types::record_sets::{self, SetAddress, SetPatch};
use portolan_api_types::resource::Resource as _;
use portolan_dns::{RecordKey, ZoneName};
use serde::Deserialize as _;

use crate::gateways::error::GatewayError;
use crate::gateways::records::Records;

/// The requests that the ACME and external-dns gateways send to a daemon.
pub trait Daemon: Send + Sync + 'static {
    /// The zones of all providers.
    fn zones(&self) -> impl Future<Output = Result<Vec<ZoneName>, GatewayError>> + Send;

    /// The desired records of a zone, and their `ETag`.
    fn records(
        &self,
        zone: &ZoneName,
    ) -> impl Future<Output = Result<(Records, String), GatewayError>> + Send;

    /// Replaces a zone's desired records, possibly with an empty list. Refused with 412 unless their `ETag` is still
    /// `tag`.
    fn replace(
        &self,
        zone: &ZoneName,
        records: &Records,
        tag: &str,
    ) -> impl Future<Output = Result<(), GatewayError>> + Send;

    /// Changes one record set. Removing a value that is not there succeeds.
    fn patch(
        &self,
        zone: &ZoneName,
        key: &RecordKey,
        patch: &SetPatch,
    ) -> impl Future<Output = Result<(), GatewayError>> + Send;

    /// Whether the desired record set `key` contains the value `content`.
    fn has_value(
        &self,
        zone: &ZoneName,
        key: &RecordKey,
        content: &str,
    ) -> impl Future<Output = Result<bool, GatewayError>> + Send;

    /// The pending changes of a zone. To compute them, the daemon reads the zone from its provider.
    fn plan(&self, zone: &ZoneName)
    -> impl Future<Output = Result<ZonePlans, GatewayError>> + Send;
}

fn address(zone: &ZoneName, key: &RecordKey) -> SetAddress {
    SetAddress {
        zone: zone.to_string(),
        name: key.name.to_string(),
        rtype: key.rtype.to_string(),
        line: key.line.to_string(),
        set_id: key.set_id.to_string(),
    }
}

impl Daemon for Client {
    async fn zones(&self) -> Result<Vec<ZoneName>, GatewayError> {
        let list = self.call(ProviderResource::list()).await?.read()?;
        Ok(list.providers.into_iter().flat_map(|it| it.zones).collect())
    }

    async fn records(&self, zone: &ZoneName) -> Result<(Records, String), GatewayError> {
        let reply = self.call(dns::records(zone)).await?;
        let tag = reply.tag().ok_or_else(|| GatewayError::NoTag(zone.clone()))?;
        let records = Records::deserialize(reply.json()).map_err(CallError::from)?;
        Ok((records, tag.to_owned()))
    }

    async fn replace(
        &self,
        zone: &ZoneName,
        records: &Records,
        tag: &str,
    ) -> Result<(), GatewayError> {
        let options = RecordsOptions { allow_empty: true, dry_run: false };
        let unchanged = Some(Precondition::Unchanged(tag.to_owned()));
        self.call(dns::put_records(zone, records, options).only_if(unchanged)).await?;
        Ok(())
    }

    async fn patch(
        &self,
        zone: &ZoneName,
        key: &RecordKey,
        patch: &SetPatch,
    ) -> Result<(), GatewayError> {
        match self.call(record_sets::patch(&address(zone, key), patch)).await {
            Ok(_) => Ok(()),
            Err(error) if error.code() == Some("not_found") && patch.add.is_empty() => Ok(()),
            // 409 means that the provider has a conflicting record set that Portolan does not manage. Report that as
            // records not written, not as a failed request.
            Err(error) if error.status() == Some(409) => {
                Err(GatewayError::NotWritten(error.to_string()))
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn has_value(
        &self,
        zone: &ZoneName,
        key: &RecordKey,
        content: &str,
    ) -> Result<bool, GatewayError> {
        let set = match self.call(record_sets::get(&address(zone, key))).await {
            Ok(reply) => reply.read()?,
            Err(error) if error.code() == Some("not_found") => return Ok(false),
            Err(error) => return Err(error.into()),
        };
        Ok(set.values.iter().any(|value| value.0.content == content))
    }

    async fn plan(&self, zone: &ZoneName) -> Result<ZonePlans, GatewayError> {
        let (zone, provider) = (Some(zone.to_string()), None);
        let plan = dns::plan(&dns::OneZone { zone, provider });
        Ok(self.call(plan).await?.read()?)
    }
}
