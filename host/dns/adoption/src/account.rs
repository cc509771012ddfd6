//! Lists the zones of a DNS account, including those that Portolan does not manage.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::Stored;
use portolan_dns::{BindingName, ProviderError, ZoneName, all_zones, unicode_name};
use portolan_steering_store::{Binding, SteeringError, binding_name};
use portolan_types::message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Adoption;
use crate::paging::{page, text_filter};
use crate::readings::{Reading, ReadingKey};

/// Which zones of an account to list.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AccountFilter {
    /// Lists only zones with this text in their name.
    pub find: Option<String>,
    /// Whether to query the provider again instead of using this member's cached list.
    pub refresh: bool,
    /// How many zones to skip.
    pub offset: Option<usize>,
    /// The page size: 1 to 1000, and 100 by default.
    pub limit: Option<usize>,
}

/// A page of the zones of an account.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccountListing {
    /// The provider whose account is listed.
    pub provider: BindingName,
    /// When the provider was asked. Milliseconds since 1970.
    pub read_ms: u64,
    /// How many zones match, on all pages.
    pub total: usize,
    /// The zones, sorted by name. Zones that are bound to the provider are included even if its account does not list
    /// them.
    pub zones: Vec<ListedZone>,
}

/// A zone of an account.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListedZone {
    /// The zone's name.
    pub zone: ZoneName,
    /// The zone's name in Unicode, if it is internationalised.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unicode_name: Option<String>,
    /// The providers that serve the zone.
    pub served_by: Vec<BindingName>,
}

impl Adoption {
    /// Lists the zones in the DNS account of a configured provider.
    pub async fn account(
        &self,
        name: &str,
        filter: &AccountFilter,
    ) -> Result<AccountListing, SteeringError> {
        let (wanted, search) =
            (page(filter.offset, filter.limit)?, text_filter(filter.find.as_deref())?);
        let (provider, stored) = self.binding(binding_name(name)?).await?;
        let reading = self.zones_of(&provider, &stored, filter.refresh).await?;
        let copies = self.store().copies(Stale).await?;
        let all = reading.content.iter().chain(&stored.document.zones);
        let found: BTreeSet<&ZoneName> = all.filter(|it| search.matches(it.as_str())).collect();
        let zones = found.iter().skip(wanted.start).take(wanted.len()).map(|&zone| ListedZone {
            zone: zone.clone(),
            unicode_name: unicode_name(zone.as_str()),
            served_by: copies.of(zone).into_iter().filter_map(|it| it.binding).collect(),
        });
        Ok(AccountListing {
            provider,
            read_ms: reading.at_ms,
            total: found.len(),
            zones: zones.collect(),
        })
    }

    /// Finds the provider for a zone: the only provider there is, or else the only one whose account lists the zone.
    pub(crate) async fn account_with(
        &self,
        zone: &ZoneName,
    ) -> Result<(BindingName, Stored<Binding>), SteeringError> {
        let bindings = self.store().load_bindings(Stale).await?;
        let (is_only, mut found) = (bindings.len() == 1, Vec::new());
        for (name, stored) in bindings {
            // Skip an account that cannot be queried, so that the zones of the other accounts are still found.
            if is_only
                || self
                    .zones_of(&name, &stored, false)
                    .await
                    .is_ok_and(|it| it.content.contains(zone))
            {
                found.push((name, stored));
            }
        }
        match (found.pop(), found.first()) {
            (Some(only), None) => Ok(only),
            (Some((one, _)), Some((other, _))) => Err(SteeringError::invalid(
                "provider",
                message!(
                    "adopt-accounts-both-zone-name-one",
                    "the accounts of {other} and {one} both have the zone {zone}; name the one that shall serve it"
                ),
            )),
            (None, _) => Err(SteeringError::NotFound(message!(
                "adopt-no-account-known-zone-name",
                "no account is known to have the zone {zone}; name its `provider`"
            ))),
        }
    }

    pub(crate) async fn zones_of(
        &self,
        name: &BindingName,
        stored: &Stored<Binding>,
        must_be_new: bool,
    ) -> Result<Arc<Reading<Vec<ZoneName>>>, SteeringError> {
        let provider = self.connections().connect(name, stored)?;
        let read = async move {
            let zones = match provider.in_time(all_zones(&provider, provider.max_pages)).await {
                Err(ProviderError::Unsupported(_)) => Vec::new(),
                listed => listed.map_err(|error| provider.failed("zones", error))?,
            };
            let count = zones.len();
            Ok((zones.into_iter().map(|zone| zone.name).collect(), count))
        };
        let key = ReadingKey::new(name, &stored.document, None);
        self.accounts.get(key, must_be_new, read).await
    }
}
