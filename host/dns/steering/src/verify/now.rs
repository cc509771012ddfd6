//! Verifies names on an operator's request: reads the provider, queries the name servers, and shows both results.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};
use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_dns::{BindingName, DnsProvider as _, DomainName, ZoneName};
use portolan_lines::Service;
use portolan_steering_store::{Scope, SteeringError, ZoneCopy, keys, zone_name};
use portolan_types::{Message, ToMessage as _, message};
use portolan_verify::{Expected, NameReport, Verdict};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::sleep_until;

use super::ZoneVerifier;
use super::inbox::{expected, expected_of};

/// How many zones are verified at the same time.
const ZONES_AT_ONCE: usize = 8;
/// How many names are verified in one batch. The query rate limit is applied between batches.
const BATCH: usize = 100;

/// The verification of the services in one zone, at one provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "VerifiedZone")]
pub struct Verification {
    /// The zone.
    pub zone: ZoneName,
    /// The DNS provider whose name servers were queried to check the zone's answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provider: Option<BindingName>,
    /// Whether verification is enabled for the provider. If not, `names` is empty.
    pub enabled: bool,
    /// Why the provider cannot be read. If the desired records are still known, the name servers are queried anyway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Message>,
    /// The results for the names of the zone's services, sorted by name.
    pub names: Vec<NameReport>,
}

impl ZoneVerifier {
    /// Verifies services at once: all, those in `zone`, or those whose name, domain name or zone is `name`. `provider`
    /// limits this to one provider. It changes nothing, and works on any member.
    pub async fn verify(
        &self,
        zone: Option<&str>,
        name: Option<&str>,
        provider: Option<&str>,
    ) -> Result<Vec<Verification>, SteeringError> {
        let zone = zone.map(zone_name).transpose()?;
        let domain = name.and_then(|name| DomainName::parse(name).ok());
        let services = self.store.list::<Service>(keys::SERVICES, Linearizable);
        let mut zones: BTreeMap<ZoneName, BTreeSet<DomainName>> = BTreeMap::new();
        for (_, stored) in services.await? {
            let service = stored?.document;
            let Ok(own) = service.domain() else { continue };
            let is_named = name.is_none_or(|name| service.name.as_str() == name)
                || domain.as_ref().is_some_and(|it| *it == own || it.is_apex(&service.zone));
            if is_named && zone.as_ref().is_none_or(|zone| *zone == service.zone) {
                zones.entry(service.zone).or_default().insert(own);
            }
        }
        // A zone without services is listed only if something is wrong with it as a whole.
        let (served, _) = self.store.names(keys::SERVES, Stale).await?;
        for served in served.iter().filter_map(|it| ZoneName::parse(it).ok()) {
            let is_named = name.is_none() || domain.as_ref().is_some_and(|it| it.is_apex(&served));
            if is_named && zone.as_ref().is_none_or(|zone| *zone == served) {
                zones.entry(served).or_default();
            }
        }
        if let Some(name) = name.filter(|_| zones.is_empty()) {
            return Err(SteeringError::NotFound(message!(
                "dns-no-service-name-domain-name",
                "no service has {name:?} as its name, domain name or zone; `portolan dns service list` shows them"
            )));
        }
        let copies = self.store.copies(Stale).await?;
        let named = zone.as_ref().or(zones.keys().next().filter(|_| name.is_some()));
        let provider = copies.provider(provider, named)?;
        let mut all = self.verify_names(&zones, provider.as_ref()).await?;
        all.retain(|it| {
            let is_plain = zones.get(&it.zone).is_some_and(BTreeSet::is_empty);
            !is_plain || name.is_some() || it.names.iter().any(|it| it.verdict != Verdict::Right)
        });
        Ok(all)
    }

    /// Verifies these names of these zones now, at one provider or at each.
    pub async fn verify_names(
        &self,
        zones: &BTreeMap<ZoneName, BTreeSet<DomainName>>,
        provider: Option<&BindingName>,
    ) -> Result<Vec<Verification>, SteeringError> {
        let copies = self.store.copies(Stale).await?;
        let verified =
            stream::iter(copies.select(zones.keys(), provider)).map(|active| async move {
                let names = zones.get(&active.copy.zone).cloned().unwrap_or_default();
                let mut verification = Verification {
                    zone: active.copy.zone.clone(),
                    provider: None,
                    enabled: true,
                    error: None,
                    names: Vec::new(),
                };
                if let Err(error) = self.verify_zone(&active.copy, &mut verification, names).await {
                    verification.error = Some(error.to_message());
                }
                verification
            });
        Ok(verified.buffered(ZONES_AT_ONCE).collect().await)
    }

    async fn verify_zone(
        &self,
        copy: &ZoneCopy,
        verification: &mut Verification,
        names: BTreeSet<DomainName>,
    ) -> Result<(), SteeringError> {
        let held = self.connections.binding_at(copy, Stale).await?;
        let (name, binding) = (&held.name, &held.stored);
        verification.provider = Some(name.clone());
        verification.enabled = binding.document.verify.enabled;
        if !verification.enabled {
            return Ok(());
        }
        let is_local = !self.connections.connect(name, binding)?.is_remote();
        if names.is_empty() {
            let servers = self.find_servers(&copy.zone, &held, is_local, false).await;
            let apex = [Expected::nothing_at(DomainName::apex(&copy.zone))];
            verification.names = self.verifier.verify(&servers, &apex, true).await.0;
            return Ok(());
        }
        // For more than one name, read the whole zone from the provider: each name would cost a request, and the whole
        // zone often costs only one.
        let scope = match names.len() {
            1 => Scope::Names(names.clone()),
            _ => Scope::Zone,
        };
        let survey = Box::pin(self.planner.survey(copy, scope.clone(), Stale));
        let mut all = match survey.await {
            Ok(survey) => expected(&survey, std::iter::empty()),
            Err(error) => {
                verification.error = Some(error.to_message());
                let mut all = self.desired_now(copy, &scope).await?;
                all.values_mut().for_each(|it| it.provider_fails = true);
                all
            }
        };
        let mut asked: Vec<Expected> = names.iter().filter_map(|name| all.remove(name)).collect();
        let servers = self.find_servers(&copy.zone, &held, is_local, true).await;
        if held.is_mirrored {
            self.accept_unheld(copy, &servers, &mut asked).await?;
        }
        let mut turn = None;
        for batch in asked.chunks(BATCH) {
            if let Some(turn) = turn {
                sleep_until(turn).await;
            }
            let (reports, next) = self.verifier.verify(&servers, batch, true).await;
            verification.names.extend(reports);
            turn = Some(next);
        }
        Ok(())
    }

    /// The desired answers for the names of services, computed without reading the provider.
    pub(super) async fn desired_now(
        &self,
        copy: &ZoneCopy,
        scope: &Scope,
    ) -> Result<BTreeMap<DomainName, Expected>, SteeringError> {
        let all = self.composition(copy, scope).await?;
        let mut names = expected_of(all.names.into_iter(), &all.composed.desired);
        if all.caps.serving.may_pick {
            names.values_mut().for_each(|it| it.desired.allow_picking());
        }
        Ok(names)
    }
}
