//! Finds the zone of a name, and the provider for it.

use portolan_consensus::Consistency::Linearizable;
use portolan_dns::{BindingName, DomainName, ZoneName};
use portolan_steering_store::{SteeringError, binding_name, zone_name};
use portolan_types::message;

use super::NameFailoverSpec;
use crate::Adoption;

/// The name of the embedded DNS server's plugin. A provider that is created automatically for that server gets the same
/// name.
pub(super) const LOCAL: &str = "local";

/// The DNS zone in which the records of a domain name are to be created, and the provider that serves that zone.
pub(super) struct Home {
    pub(super) zone: ZoneName,
    /// The provider to use. `None` means the provider that already serves the zone.
    pub(super) provider: Option<BindingName>,
    /// Whether the provider `local` must be created first. That is so if the embedded DNS server is to serve the zone
    /// and has no provider entry yet.
    pub(super) is_new: bool,
}

impl Adoption {
    /// Finds the zone and DNS provider for a domain name. The first choice is a zone that Portolan already serves, the
    /// second a zone that a provider account lists, and the last the embedded DNS server.
    pub(super) async fn home_of(&self, spec: &NameFailoverSpec) -> Result<Home, SteeringError> {
        let name = &spec.name;
        if !name.as_str().contains('.') {
            let reason = message!(
                "adopt-name-not-whole",
                "{name} is not a whole domain name, such as {name}.example.com"
            );
            return Err(SteeringError::invalid("name", reason));
        }
        if let Some(zone) = spec.zone.as_ref().filter(|it| !name.is_within(it)) {
            let reason = message!("adopt-name-outside-zone", "{name} is not in the zone {zone}");
            return Err(SteeringError::invalid("zone", reason));
        }
        let longest = |zones: &[ZoneName]| {
            let fitting = zones.iter().filter(|it| {
                name.is_within(it) && spec.zone.as_ref().is_none_or(|zone| zone == *it)
            });
            fitting.max_by_key(|it| it.as_str().len()).cloned()
        };
        let mut bindings = self.store().load_bindings(Linearizable).await?;
        if let Some(zone) =
            longest(&Vec::from_iter(bindings.values().flat_map(|it| it.document.zones.clone())))
        {
            return Ok(Home { zone, provider: spec.provider.clone(), is_new: false });
        }
        if let Some(named) = &spec.provider {
            bindings.retain(|it, _| it == named);
            if bindings.is_empty() && named.as_str() != LOCAL {
                self.binding(named.clone()).await?;
            }
        }
        let (mut listed, mut unlisted, mut failure) = (Vec::new(), Vec::new(), None);
        for (provider, stored) in &bindings {
            if stored.document.plugin == LOCAL {
                unlisted.push(provider);
                continue;
            }
            match self.zones_of(provider, stored, true).await {
                // An account that lists no zones may still have this zone, because some providers cannot list their
                // zones.
                Ok(zones) if zones.content.is_empty() => unlisted.push(provider),
                Ok(zones) => listed.extend(longest(&zones.content).map(|zone| (zone, provider))),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        let guessed = || spec.zone.clone().map_or_else(|| parent(name), Ok);
        let (zone, provider) = match (&listed[..], failure, &unlisted[..]) {
            ([(zone, only)], ..) => (zone.clone(), BindingName::clone(only)),
            // One DNS provider account could not be queried. The zone may be in that account, so fail instead of
            // guessing where it is.
            ([], Some(error), _) => return Err(error),
            ([], None, [only]) => (guessed()?, BindingName::clone(only)),
            ([], None, []) if bindings.is_empty() => (guessed()?, binding_name(LOCAL)?),
            ([], None, []) => {
                return Err(SteeringError::NotFound(message!(
                    "adopt-no-account-has-zone-of-name",
                    "no account has a zone for {name}; create the zone at your provider first, or choose the provider `local` \
                     for the embedded DNS server"
                )));
            }
            _ => {
                let reason = message!(
                    "adopt-several-providers-for-name",
                    "several providers could serve {name}; choose one"
                );
                return Err(SteeringError::invalid("provider", reason));
            }
        };
        Ok(Home { zone, provider: Some(provider), is_new: bindings.is_empty() })
    }
}

/// Guesses the zone of a name: `example.com` for both `www.example.com` and `example.com`.
fn parent(name: &DomainName) -> Result<ZoneName, SteeringError> {
    let above = name.as_str().split_once('.').map(|it| it.1).filter(|it| it.contains('.'));
    zone_name(above.unwrap_or(name.as_str()))
}
