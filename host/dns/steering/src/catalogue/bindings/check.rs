//! Checks a provider binding by listing the zones that its credentials can access.

use std::collections::BTreeSet;

use portolan_consensus::Consistency;
use portolan_dns::{DnsProvider as _, ProviderError, ZoneName, all_zones};
use portolan_steering_store::{SteeringError, binding_name};
use portolan_types::message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Bindings, no_binding};
use crate::connections::ProviderCalls;

/// The zones of a DNS account, compared with the zones that are bound to its provider.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccountZones {
    /// The zones assigned to this DNS provider that exist in its account.
    pub served: Vec<ZoneName>,
    /// The zones that are assigned to this provider in Portolan, but that the provider's account does not have.
    pub missing: Vec<ZoneName>,
    /// The account's zones that are not bound to this provider.
    pub others: BTreeSet<ZoneName>,
}

impl Bindings {
    /// Lists the zones in a DNS provider's account, and compares them with the zones that Portolan has assigned to that
    /// provider.
    ///
    /// # Errors
    /// The provider's error, if its API cannot be reached or refuses the credentials.
    pub async fn check(&self, name: &str) -> Result<AccountZones, SteeringError> {
        let name = binding_name(name)?;
        let binding = self.store.load_binding(&name, Consistency::Linearizable).await?;
        let binding = binding.ok_or_else(|| no_binding(&name))?;
        let provider = self.connections.connect(&name, &binding)?;
        let compared = compare(&provider, binding.document.zones);
        let compared = provider.watch.unless_changed(compared).await;
        compared.unwrap_or_else(|| {
            let reason = message!(
                "dns-provider-changed-deleted-meanwhile",
                "the provider {name} was changed or deleted meanwhile"
            );
            Err(SteeringError::Unavailable(reason))
        })
    }
}

async fn compare(
    provider: &ProviderCalls,
    bound: Vec<ZoneName>,
) -> Result<AccountZones, SteeringError> {
    let listing = all_zones(provider, provider.max_pages);
    let listed = match provider.in_time(listing).await {
        Err(ProviderError::Unsupported(_)) => Vec::new(),
        listed => listed.map_err(|error| provider.failed("zones", error))?,
    };
    let others = listed.into_iter().map(|zone| zone.name).collect();
    let mut zones = AccountZones { others, ..AccountZones::default() };
    for zone in bound {
        // Read an unlisted zone directly, because not every provider lists all its zones: a plain DNS server lists
        // none.
        let found = match zones.others.remove(&zone) {
            true => Ok(()),
            false => provider.in_time(provider.read(&zone, None, None)).await.map(drop),
        };
        match found {
            Ok(()) => zones.served.push(zone),
            Err(ProviderError::NotFound(_)) => zones.missing.push(zone),
            Err(error) => return Err(provider.failed("read", error)),
        }
    }
    Ok(zones)
}
