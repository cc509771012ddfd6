//! Asks the service of a binding which zones its credentials have.

use std::collections::BTreeSet;

use portolan_consensus::Consistency;
use portolan_dns::{DnsProvider as _, ProviderError, ZoneName, all_zones};
use schemars::JsonSchema;
use serde::Serialize;

use super::{binding_name, no_binding};
use crate::error::SteeringError;
use crate::steering::Steering;

/// The zones of an account, compared with those of its binding.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct AccountZones {
    /// The zones of the binding that the account has.
    pub served: Vec<ZoneName>,
    /// The zones of the binding that it does not have.
    pub missing: Vec<ZoneName>,
    /// Its other zones.
    pub others: BTreeSet<ZoneName>,
}

impl Steering {
    /// Lists the zones of a binding's account at its service.
    ///
    /// # Errors
    /// The provider's, if the service cannot be reached or refuses the credentials.
    pub async fn check_binding(&self, name: &str) -> Result<AccountZones, SteeringError> {
        let name = binding_name(name)?;
        let binding = self.load_binding(&name, Consistency::Linearizable).await?;
        let binding = binding.ok_or_else(|| no_binding(&name))?;
        let provider = self.connect(&name, &binding)?;
        let listed = match all_zones(&provider, self.options.max_pages).await {
            Err(ProviderError::Unsupported(_)) => Vec::new(),
            listed => listed.map_err(|error| provider.failed("zones", error))?,
        };
        let others = listed.into_iter().map(|zone| zone.name).collect();
        let mut zones = AccountZones {
            others,
            ..AccountZones::default()
        };
        for zone in binding.document.zones {
            // Not every service lists all zones that it has: a DNS server lists none.
            let found = match zones.others.remove(&zone) {
                true => Ok(()),
                false => provider.read(&zone, None, None).await.map(drop),
            };
            match found {
                Ok(()) => zones.served.push(zone),
                Err(ProviderError::NotFound(_)) => zones.missing.push(zone),
                Err(error) => return Err(provider.failed("read", error)),
            }
        }
        Ok(zones)
    }
}
