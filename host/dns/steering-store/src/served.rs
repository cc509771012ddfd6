//! What the reconciler has learnt about a name from its providers: the attributes of its records, and the TTL that its
//! clients get.

use std::collections::BTreeMap;

use portolan_consensus::Consistency::Stale;
use portolan_dns::{BindingName, Desired, KeptAttributes, ZoneName};
use portolan_lines::Service;
use portolan_types::Document;
use serde::{Deserialize, Serialize};

use crate::{NameDocument, Scope, SteeringError, SteeringStore, ZoneCopy};

/// The record attributes (such as a proxy flag) that one DNS provider has or had for the records at one domain name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttributesAt {
    pub records: KeptAttributes,
    /// Since when the name has had no desired records. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unused_since_ms: Option<u64>,
}

/// How long the clients of a service's name cache an answer, where that may differ from the service's TTL.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientTtls {
    /// The effective TTL at each provider; 0 if the provider proxies the name.
    pub seconds: BTreeMap<BindingName, u32>,
}

impl Document for AttributesAt {}
impl Document for ClientTtls {}

impl NameDocument for AttributesAt {
    type Zone = ZoneCopy;
    const PREFIX: &'static str = "attributes/";
}

impl NameDocument for ClientTtls {
    type Zone = ZoneName;
    const PREFIX: &'static str = "client-ttl/";
}

impl SteeringStore {
    /// Adds to desired sets the attributes that their providers were last seen to have.
    pub async fn add_provider_attributes(
        &self,
        zone: &ZoneName,
        sets: &mut [Desired],
    ) -> Result<(), SteeringError> {
        for active in self.copies_of(zone, Stale).await? {
            let kept = self.at_names::<AttributesAt>(&active.copy, &Scope::Zone, Stale).await?;
            for set in &mut *sets {
                if let Some(kept) = kept.at(&set.key.name) {
                    set.attributes =
                        set.attributes.over(Some(&kept.records.of(&set.key, &set.values)));
                }
            }
        }
        Ok(())
    }

    /// Fills in each service's provider-specific record attributes, using the values last read from its address records
    /// at the DNS providers.
    pub async fn add_attributes_to_services(
        &self,
        mut services: Vec<&mut Service>,
    ) -> Result<(), SteeringError> {
        services.sort_by(|a, b| a.zone.cmp(&b.zone));
        for of_zone in services.chunk_by_mut(|a, b| a.zone == b.zone) {
            for active in self.copies_of(&of_zone[0].zone, Stale).await? {
                let kept = self.at_names::<AttributesAt>(&active.copy, &Scope::Zone, Stale).await?;
                for service in &mut *of_zone {
                    if let Some(kept) = service.domain().ok().and_then(|name| kept.at(&name)) {
                        service.attributes =
                            service.attributes.over(Some(&kept.records.of_addresses()));
                    }
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use portolan_health::Verdict;
    use serde_json::{Value, from_value, json};

    use super::*;

    /// The fixture `level-4.json` pins the stored format of feature level 4, and must never change.
    #[test]
    fn the_documents_of_feature_level_4_read_back_whole() {
        let stored: Value = serde_json::from_str(include_str!("served/level-4.json")).unwrap();
        let read: (AttributesAt, ClientTtls, Desired, Verdict, Service, crate::RecordTrouble) =
            from_value(stored.clone()).unwrap();
        assert_eq!(json!(read), stored);
    }
}
