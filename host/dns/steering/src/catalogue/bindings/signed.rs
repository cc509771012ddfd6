//! Keeps a DNSSEC-signed zone from being served unsigned, which validating resolvers would reject. A signed zone may
//! have no secondary servers. It may have a second provider only if the operator has added DNSKEY records for that
//! provider's own signing. This is checked when signing is enabled and when a provider is stored.

use portolan_consensus::Consistency::Linearizable;
use portolan_consensus::{Scan, Space};
use portolan_dns::ZoneName;
use portolan_dnssec::ZoneKeys;
use portolan_steering_store::{Binding, SteeringError};
use portolan_types::{Message, message};
use serde_json::{Map, Value};

use super::Bindings;

/// Names a DNS provider's external name servers, for use in an error message. `None` if only Portolan's own members
/// answer its queries.
fn others(binding: &Binding) -> Option<Message> {
    let keys = binding.settings.get("tsig").and_then(Value::as_object);
    match binding.plugin.as_str() {
        "local" if keys.is_none_or(Map::is_empty) => None,
        "local" => Some(message!("dns-secondaries-settings-tsig", "secondaries (`settings.tsig`)")),
        plugin => {
            Some(message!("dns-servers-behind-plugin", "the servers behind the plugin `{plugin}`"))
        }
    }
}

impl Bindings {
    /// Whether this provider may be signing the zone itself: the operator has added another signer's DNSKEY records to
    /// the zone.
    async fn signs_too(&self, binding: &Binding, zone: &ZoneName) -> Result<bool, SteeringError> {
        Ok(binding.plugin != "local" && self.store.desired_at_apex(zone, "DNSKEY").await?.is_some())
    }

    /// Refuses to enable DNSSEC for a zone if name servers other than Portolan's members would serve it unsigned.
    pub async fn check_signable(&self, zone: &ZoneName) -> Result<(), SteeringError> {
        for (name, stored) in self.store.load_bindings(Linearizable).await? {
            let binding = stored.document;
            if let Some(others) = others(&binding).filter(|_| binding.zones.contains(zone))
                && !self.signs_too(&binding, zone).await?
            {
                return Err(SteeringError::Conflict(message!(
                    "dns-provider-answer-only-embedded-server",
                    "the provider {name} has {others} answer for {zone}, and only the embedded DNS server can sign \
                     its answers"
                )));
            }
        }
        Ok(())
    }

    /// Refuses a binding whose servers would answer for a DNSSEC-signed zone without signatures.
    pub(super) async fn check_signed_zones(&self, binding: &Binding) -> Result<(), SteeringError> {
        let Some(others) = others(binding) else {
            return Ok(());
        };
        let scan = Scan::prefix(ZoneKeys::KEYS);
        let page = self.store.member.scan(Space::Steering, scan, Linearizable).await?;
        let signed =
            Vec::from_iter(page.items.iter().filter_map(|(key, _)| ZoneKeys::zone_of(key)));
        for (index, zone) in binding.zones.iter().enumerate() {
            if signed.contains(zone) && !self.signs_too(binding, zone).await? {
                let message = message!(
                    "dns-signed-dnssec-answer-without-signatures",
                    "{zone} is signed with DNSSEC, and {others} would answer without signatures; run `portolan dns \
                     dnssec disable {zone}`, and wait until that has ended"
                );
                return Err(SteeringError::invalid(format!("zones[{index}]"), message));
            }
        }
        Ok(())
    }
}
