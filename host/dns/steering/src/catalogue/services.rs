//! Services, as operators configure and see them.

mod fail_back;
mod page;
mod reach;
mod servers;
mod view;

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::{Stored, encode};
use portolan_consensus::{Space, Txn};
use portolan_dns::{
    AttributeValue, Desired, DnsProvider as _, Family, LineCode, RecordKey, RecordType,
    RecordValue, ServiceName, SetId, SiteCode,
};
use portolan_lines::{Service, Site};
use portolan_plugins::Adopter;
use portolan_steering_store::{
    DesiredSets, EventKind, NameDocument as _, NameWrite, OwnedSets, Scope, ServicesAt,
    SteeringError, SteeringStore, ZoneCopy, ZoneServices, delete_if, keys, per_name, put_if,
    revision_of,
};
use portolan_types::{Revision, message};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

pub use self::fail_back::ReleasedLines;
pub use self::page::{ServicePage, ServiceQuery};
pub use self::servers::{ServiceServer, ServiceServers};
pub use self::view::{OwnerView, ServiceView};
use super::attributes::check_attributes;
use super::conflicts::{check_hosts_of, leave_the_line, may_write, record_of};
use super::input;
use super::lines::check_lines;
use crate::HealthMonitor;
use crate::changes::record;
use crate::connections::Connections;
use crate::policies::Policies;

/// A service, as a request gives it. Fields that appear only in responses are ignored.
#[derive(Deserialize, JsonSchema)]
#[schemars(transform = input::named_by_path("name"))]
pub struct ServiceSpec {
    #[serde(default)]
    name: Option<ServiceName>,
    #[serde(default, rename = "domain")]
    _domain: Option<Value>,
    #[serde(default, rename = "provider")]
    _provider: Option<Value>,
    #[serde(default, rename = "served_by")]
    _served_by: Option<Value>,
    #[serde(default, rename = "health")]
    _health: Option<Value>,
    #[serde(default, rename = "trouble")]
    _trouble: Option<Value>,
    #[serde(default, rename = "away_from_data")]
    _away_from_data: Option<Value>,
    #[serde(default, rename = "policy_status")]
    _policy_status: Option<Value>,
    #[serde(default, rename = "figures")]
    _figures: Option<Value>,
    #[serde(flatten)]
    #[schemars(with = "Service")]
    rest: serde_json::Map<String, Value>,
}

/// The operations with which operators read and change the configured DNS services.
#[derive(Clone)]
pub struct Services {
    /// Validates the steering policy plugins that services use.
    pub policies: Policies,
    pub(super) store: SteeringStore,
    pub(super) connections: Arc<Connections>,
    pub(super) health: Arc<HealthMonitor>,
    pub(super) adopter: Adopter,
}

impl Services {
    /// All services, by name.
    pub async fn list(&self) -> Result<Vec<ServiceView>, SteeringError> {
        let services = self.store.load_services(Linearizable).await?;
        let mut views = Vec::with_capacity(services.len());
        for stored in services {
            views.push(self.view(stored).await?);
        }
        Ok(views)
    }

    /// Returns the service with this name.
    pub async fn get(&self, name: &str) -> Result<ServiceView, SteeringError> {
        let name = service_name(name)?;
        let stored = self.store.load_service(&name, Linearizable).await?;
        self.view(stored.ok_or_else(|| SteeringError::no_service(&name))?).await
    }

    /// Creates or replaces a service. `revision` is the revision that the service must have ([`Revision::ZERO`]: it
    /// must not exist).
    pub async fn put(
        &self,
        name: &str,
        body: Value,
        revision: Option<Revision>,
    ) -> Result<ServiceView, SteeringError> {
        let name = service_name(name)?;
        let service = parse(&name, body)?;
        self.change(&name, revision, |current| async {
            self.replace(current, service.clone()).await
        })
        .await
    }

    /// Changes a service by a JSON merge patch (RFC 7396).
    pub async fn patch(
        &self,
        name: &str,
        patch: Value,
        revision: Option<Revision>,
    ) -> Result<ServiceView, SteeringError> {
        let name = service_name(name)?;
        input::check_patch(&patch)?;
        self.change(&name, revision, |current| async {
            let stored = current.clone().ok_or_else(|| SteeringError::no_service(&name))?;
            let document = input::patched(&stored.document, &patch)?;
            let mut service = parse(&name, document)?;
            for name in stored.document.attributes.0.into_keys() {
                service.attributes.0.entry(name).or_insert(AttributeValue::Unmanaged);
            }
            self.replace(current, service).await
        })
        .await
    }

    /// Builds the service that a request body describes, without storing it. If `patched` is given, the body is a merge
    /// patch of that service, as for [`patch`](Self::patch); otherwise it is a whole service, as for
    /// [`put`](Self::put).
    pub fn parse(
        name: &str,
        body: &Value,
        patched: Option<&Service>,
    ) -> Result<Service, SteeringError> {
        let document = match patched {
            Some(service) => {
                input::check_patch(body).and_then(|()| input::patched(service, body))?
            }
            None => body.clone(),
        };
        parse(&service_name(name)?, document)
    }

    /// Deletes a service, together with the records that Portolan has created or adopted for it. With
    /// `keep_records`, they stay at the provider, unmanaged.
    pub async fn delete(
        &self,
        name: &str,
        revision: Option<Revision>,
        keep_records: bool,
    ) -> Result<(), SteeringError> {
        let name = service_name(name)?;
        self.change(&name, revision, |current| async {
            let stored = current.ok_or_else(|| SteeringError::no_service(&name))?;
            let key = keys::service(&name);
            let txn = delete_if(key, stored.modified).delete(Space::Steering, keys::owners(&name));
            let txn = txn.delete(Space::Steering, keys::figures(&name));
            let txn = self.index(txn, &stored.document, false).await?;
            // The service's records cannot be deleted now if the zone has no provider or is only watched. In that case,
            // just stop managing them. A pending deletion would surprise someone who later adds a provider or switches
            // the zone to `manage`.
            let zone = &stored.document.zone;
            let can_delete = self.store.serving(zone, Linearizable).await?.is_some()
                && !self.store.is_watched(zone);
            let (txn, fate) = match keep_records || !can_delete {
                true => (
                    self.disown(txn, &stored.document).await?,
                    message!("dns-stay-unmanaged", "stay, unmanaged"),
                ),
                false => (
                    txn,
                    message!(
                        "dns-deleted-including-those-adopted",
                        "are deleted, including those that it adopted"
                    ),
                ),
            };
            let text = message!(
                "dns-service-deleted",
                "the service {name} was deleted; its records {fate}"
            );
            self.store
                .events()
                .commit(record(&self.store, txn), &[(EventKind::Line, text)])
                .await?;
            Ok(())
        })
        .await
    }

    /// Gives up Portolan's ownership of a service's record sets. This includes providers that no longer serve the zone,
    /// because they may serve it again later.
    async fn disown(&self, mut txn: Txn, service: &Service) -> Result<Txn, SteeringError> {
        for copy in ZoneCopy::all(&service.zone) {
            txn = self.disown_at(txn, service, &copy).await?;
        }
        Ok(txn)
    }

    async fn disown_at(
        &self,
        txn: Txn,
        service: &Service,
        copy: &ZoneCopy,
    ) -> Result<Txn, SteeringError> {
        // The domain name was validated when the service was stored, so this cannot fail.
        let Ok(name) = service.domain() else {
            return Ok(txn);
        };
        let scope = Scope::Names([name.clone()].into());
        let current = self.store.at_names::<OwnedSets>(copy, &scope, Linearizable);
        let current = current.await?;
        let fixed = self.store.at_names::<DesiredSets>(&service.zone, &scope, Stale);
        let fixed: Vec<Desired> = fixed.await?.into_documents().flat_map(|it| it.records).collect();
        let is_its = |key: &RecordKey| {
            may_write(service, &key.rtype) && fixed.iter().all(|it| it.key != *key)
        };
        let after = current.at(&name).and_then(|document| {
            let owned = document.clone().at(&document.origin);
            let others = owned.iter().filter(|(key, _)| !is_its(key));
            OwnedSets::new(&document.origin, others)
        });
        let read = current.revision(&name);
        let write = NameWrite { name, read, after };
        Ok(per_name::write(txn, copy, &write))
    }

    /// Runs a read-modify-write of a service's document through
    /// [`Documents::change`](portolan_consensus::documents::Documents::change).
    async fn change<T, A: Future<Output = Result<T, SteeringError>>>(
        &self,
        name: &ServiceName,
        expected: Option<Revision>,
        decide: impl Fn(Option<Stored<Service>>) -> A,
    ) -> Result<T, SteeringError> {
        self.store
            .change(
                &keys::service(name),
                &message!("dns-service", "the service {name}"),
                expected,
                decide,
            )
            .await
    }

    /// Stores a service in place of `current`, if there is one.
    ///
    /// # Errors
    /// If the service is invalid, or if another writer has changed it since `current` was read.
    pub async fn replace(
        &self,
        current: Option<Stored<Service>>,
        service: Service,
    ) -> Result<ServiceView, SteeringError> {
        let before = current.as_ref().map(|it| &it.document);
        let mut service = service.with_named_check(before);
        service.attributes = service.attributes.over(before.map(|it| &it.attributes));
        self.check(&service, before).await?;
        let key = keys::service(&service.name);
        let txn = put_if(key, revision_of(&current), &service);
        let mut txn = self.check_records(txn, &service).await?;
        let location = |service: &Service| (service.zone.clone(), service.domain());
        if before.map(location) != Some(location(&service)) {
            if let Some(before) = before {
                txn = self.index(txn, before, false).await?;
            }
            txn = self.index(txn, &service, true).await?;
        }
        if let Some(policy) = &service.policy {
            let user = format!("the service {}", service.name);
            let refusal = |reason| SteeringError::invalid("policy.plugin", reason);
            self.adopter.adopt(&policy.plugin, &user, refusal).await?;
        }
        let modified = self.store.commit(record(&self.store, txn)).await?;
        self.store.member.side_effect(
            || tracing::info!(service = %service.name, zone = %service.zone, "service set"),
        );
        let created = current.map_or(modified, |stored| stored.created);
        self.view(Stored { document: service, created, modified }).await
    }

    /// Validates a service, except for conflicts with other records and services at its name.
    pub(super) async fn check(
        &self,
        service: &Service,
        before: Option<&Service>,
    ) -> Result<(), SteeringError> {
        let sites = self.store.load_sites_of(service, Linearizable).await?;
        check_sites(service, before, &sites)?;
        check_hosts_of(&self.store, service, &sites).await?;
        if let Ok(name) = service.domain() {
            let key = RecordKey {
                name,
                rtype: RecordType::of_family(Family::Ipv4),
                line: LineCode::default_line(),
                set_id: SetId::none(),
            };
            let sample = Desired {
                attributes: service.attributes.clone(),
                ..Desired::new(key, service.ttl, vec![RecordValue::plain("192.0.2.1".into())])
            };
            check_attributes(
                &self.connections,
                &service.zone,
                sample,
                before.map(|it| &it.attributes),
            )
            .await?;
        }
        let named = before.into_iter().flat_map(named_lines);
        let named: BTreeSet<&LineCode> = named.flat_map(|(_, lines)| lines).collect();
        let zones = std::slice::from_ref(&service.zone);
        for (field, lines) in named_lines(service) {
            check_lines(&self.connections, field, &lines - &named, zones).await?;
        }
        self.policies.check(service, before).await
    }

    /// Checks that a provider serves the zone, and that no operator-defined record or other service conflicts with the
    /// service's records.
    pub(super) async fn check_records(
        &self,
        mut txn: Txn,
        service: &Service,
    ) -> Result<Txn, SteeringError> {
        let zone = &service.zone;
        let (name, serves) = self.store.served_by(zone, Linearizable).await?;
        // The domain name was validated when the service was parsed, so this cannot fail.
        let Ok(domain) = service.domain() else {
            return Ok(txn);
        };
        let at_name = Scope::Names([domain.clone()].into());
        let desired = self.store.at_names::<DesiredSets>(zone, &at_name, Stale);
        let desired = desired.await?;
        let records = desired.at(&domain).map_or(&[][..], |document| &document.records);
        if let Some(index) = record_of(&self.store, service, records).await? {
            return Err(SteeringError::Conflict(message!(
                "dns-list-records-zone",
                "{key} is in the list of records of the zone; remove it there first: {leave_the_line}",
                leave_the_line = leave_the_line(),
                key = records[index].key
            )));
        }
        if service.survivor.is_some() {
            let snapshot = self.store.current_snapshot().await?;
            let mut sites = snapshot.sites_of(service);
            sites.extend(snapshot.sites_with_members());
            portolan_lines::uplinks::check_survivor(service, &sites, "survivor")?;
            txn = self.store.check_survivor_zone(txn, zone).await?;
            let binding = self.store.load_binding(&name, Linearizable).await?;
            let calls = binding.map(|binding| self.connections.connect(&name, &binding));
            // Ignore a provider that cannot be connected at the moment: that error is reported when the provider is
            // used.
            if calls.is_some_and(|calls| calls.is_ok_and(|calls| !calls.is_remote())) {
                return Err(SteeringError::needs_the_group(zone));
            }
        }
        let others = self.store.at_names::<ServicesAt>(zone, &at_name, Stale);
        let others = others.await?;
        let names = others.at(&domain).into_iter().flat_map(|it| &it.services);
        for other in names.filter(|other| **other != service.name) {
            let other = self.store.load_service(other, Stale).await?;
            if let Some(other) = other.map(|stored| stored.document)
                && shares_records(service, &other)
            {
                return Err(SteeringError::Conflict(message!(
                    "adopt-service-already-these-records",
                    "the service {name} already has these records",
                    name = other.name
                )));
            }
        }
        let key = |prefix| keys::at_name(prefix, zone, &domain);
        let (desired, others) = (desired.revision(&domain), others.revision(&domain));
        Ok(txn
            .guard(Space::Steering, key(DesiredSets::PREFIX), desired)
            .guard(Space::Steering, key(ServicesAt::PREFIX), others)
            .guard(Space::Steering, keys::serves(zone), serves))
    }

    /// Adds a service to the index of services at its name, or removes it.
    pub(super) async fn index(
        &self,
        txn: Txn,
        service: &Service,
        is_there: bool,
    ) -> Result<Txn, SteeringError> {
        // The domain name was validated when the service was stored, so this cannot fail.
        let Ok(name) = service.domain() else {
            return Ok(txn);
        };
        let zone = &service.zone;
        let scope = Scope::Names([name.clone()].into());
        let current = self.store.at_names::<ServicesAt>(zone, &scope, Linearizable);
        let current = current.await?;
        let mut after = current.at(&name).cloned().unwrap_or_default();
        if is_there {
            after.services.insert(service.name.clone());
        } else {
            after.services.remove(&service.name);
        }
        let write = NameWrite {
            read: current.revision(&name),
            after: (!after.services.is_empty()).then_some(after),
            name,
        };
        let txn = per_name::write(txn, zone, &write);
        let key = keys::zone_services(zone);
        let known: Option<Stored<ZoneServices>> = self.store.load(&key, Stale).await?;
        Ok(match known {
            Some(_) => txn,
            None => txn.put(Space::Steering, key, encode(&ZoneServices::default())),
        })
    }
}

/// Checks that the sites newly added to the service are among the stored `sites`. Sites that were already in `before`
/// are not checked: one may have been deleted, which must not block other changes.
fn check_sites(
    service: &Service,
    before: Option<&Service>,
    sites: &[Site],
) -> Result<(), SteeringError> {
    let known: BTreeSet<_> = sites.iter().map(|site| &site.code).collect();
    let named = |code: &SiteCode| before.is_some_and(|before| before.names(code));
    match service.named_sites().find(|(_, code)| !known.contains(code) && !named(code)) {
        Some((field, unknown)) => Err(SteeringError::invalid(
            field,
            message!(
                "dns-no-site-code-create-first",
                "no site has the code {unknown}; create it first"
            ),
        )),
        None => Ok(()),
    }
}

/// The ISP lines that a service names explicitly, grouped by the field that names them.
fn named_lines(service: &Service) -> [(&'static str, BTreeSet<&LineCode>); 2] {
    let overridden = service.overrides.values().flat_map(|it| &it.lines).flatten();
    [
        ("lines", service.lines.iter().flatten().collect()),
        ("overrides", overridden.map(|own| &own.line).collect()),
    ]
}

pub(super) fn shares_records(one: &Service, other: &Service) -> bool {
    one.domain() == other.domain() && !one.types.is_disjoint(&other.types)
}

fn parse(name: &ServiceName, body: Value) -> Result<Service, SteeringError> {
    let spec: ServiceSpec = input::parse(body)?;
    input::check_name("name", spec.name.as_ref(), name)?;
    let mut document = spec.rest;
    document.insert("name".to_owned(), name.as_str().into());
    let service: Service = input::parse(Value::Object(document))?;
    service.check()?;
    Ok(service)
}

fn service_name(text: &str) -> Result<ServiceName, SteeringError> {
    ServiceName::parse(text).map_err(|message| SteeringError::invalid("name", message))
}
