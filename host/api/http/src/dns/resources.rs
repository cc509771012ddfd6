//! Providers, sites and services, as steering stores them.

use portolan_access::{Scope, Verb};
use portolan_api_types::dns::{
    BindingView, KeepRecords, ProviderResource, RecordsView, ServiceResource, ServiceView,
    SiteResource, SiteView,
};
use portolan_api_types::resource::{Force, NoOptions, Resource as _};
use serde_json::{Value, json};

use super::zone_rights::{self, Change};
use super::{grants, lists};
use crate::identity::Client;
use crate::replies::{Document, Found};
use crate::resource::{self, Patchable, Served, WriteRequest};
use crate::route::{Route, route};
use crate::{ApiError, ApiState};

#[inline]
pub(crate) fn routes() -> impl Iterator<Item = Route> {
    let [_, one_service] = resource::routes::<ServiceResource>();
    let list_services =
        route(ServiceResource::PATH, Scope::Dns).get(lists::services, "List services");
    let all = [
        resource::routes::<ProviderResource>(),
        resource::routes::<SiteResource>(),
        [list_services.with_handler_deciding(&[Verb::Read]), one_service],
    ];
    all.into_iter().flatten()
}

macro_rules! with_revision {
    ($($view:ty),*) => {$(
        impl From<$view> for Document<$view> {
            fn from(view: $view) -> Self {
                let revision = view.revision;
                Self(view, revision)
            }
        }
    )*};
}

with_revision!(BindingView, RecordsView, ServiceView, SiteView);

impl Served for ProviderResource {
    const SCOPE: Scope = Scope::Dns;

    fn example() -> Value {
        json!({"plugin": "local", "zones": ["example.test"]})
    }

    async fn load_all(state: &ApiState) -> Result<Vec<BindingView>, ApiError> {
        Ok(state.steering.catalogue.bindings.list().await?)
    }

    async fn load(state: &ApiState, name: &str) -> Found<BindingView> {
        Ok(state.steering.catalogue.bindings.get(name).await?.into())
    }

    async fn store(write: WriteRequest<'_>, body: Value, options: Force) -> Found<BindingView> {
        let revision = grants::check(write, &body, false).await?;
        let bindings = &write.state.steering.catalogue.bindings;
        let view = bindings.put(write.name, body, revision, options.force);
        Ok(view.await?.into())
    }

    async fn remove(write: WriteRequest<'_>, options: Force) -> Result<(), ApiError> {
        let bindings = &write.state.steering.catalogue.bindings;
        let deleted = bindings.delete(write.name, write.revision, options.force);
        Ok(deleted.await?)
    }
}

impl Patchable for ProviderResource {
    fn example_patch() -> Value {
        json!({"calls_per_second": 20})
    }

    async fn merge(write: WriteRequest<'_>, patch: Value, options: Force) -> Found<BindingView> {
        let revision = grants::check(write, &patch, true).await?;
        let bindings = &write.state.steering.catalogue.bindings;
        let view = bindings.patch(write.name, patch, revision, options.force);
        Ok(view.await?.into())
    }
}

impl Served for SiteResource {
    const SCOPE: Scope = Scope::Dns;
    const HANDLER_DECIDES: &[Verb] = &[Verb::Read];

    fn shown(client: &Client, view: SiteView) -> Option<SiteView> {
        Some(zone_rights::site(client, view))
    }

    fn example() -> Value {
        json!({
            "name": "Shanghai",
            "lines": ["default", {"line": "CT", "priority": 10}],
            "addresses": {"ipv4": ["192.0.2.10"]},
        })
    }

    async fn load_all(state: &ApiState) -> Result<Vec<SiteView>, ApiError> {
        Ok(state.steering.catalogue.sites.list().await?)
    }

    async fn load(state: &ApiState, code: &str) -> Found<SiteView> {
        Ok(state.steering.catalogue.sites.get(code).await?.into())
    }

    async fn store(write: WriteRequest<'_>, body: Value, _: NoOptions) -> Found<SiteView> {
        let sites = &write.state.steering.catalogue.sites;
        Ok(sites.put(write.name, body, write.revision).await?.into())
    }

    async fn remove(write: WriteRequest<'_>, Force { force }: Force) -> Result<(), ApiError> {
        let sites = &write.state.steering.catalogue.sites;
        Ok(sites.delete(write.name, write.revision, force).await?)
    }
}

impl Patchable for SiteResource {
    fn example_patch() -> Value {
        json!({"name": "Pudong"})
    }

    async fn merge(write: WriteRequest<'_>, patch: Value, _: NoOptions) -> Found<SiteView> {
        let sites = &write.state.steering.catalogue.sites;
        Ok(sites.patch(write.name, patch, write.revision).await?.into())
    }
}

impl Served for ServiceResource {
    const SCOPE: Scope = Scope::Dns;
    const HANDLER_DECIDES: &[Verb] = &[Verb::Read, Verb::Write];

    fn shown(client: &Client, view: ServiceView) -> Option<ServiceView> {
        zone_rights::may_read(client, &view.service.zone).then_some(view)
    }

    fn example() -> Value {
        json!({"zone": "example.test", "record": "shop", "ttl": 60})
    }

    async fn load_all(state: &ApiState) -> Result<Vec<ServiceView>, ApiError> {
        Ok(state.steering.catalogue.services.list().await?)
    }

    async fn load(state: &ApiState, name: &str) -> Found<ServiceView> {
        Ok(state.steering.catalogue.services.get(name).await?.into())
    }

    async fn store(write: WriteRequest<'_>, body: Value, _: NoOptions) -> Found<ServiceView> {
        let revision = zone_rights::check(write, Change::Put(&body)).await?;
        let services = &write.state.steering.catalogue.services;
        let view = services.put(write.name, body, revision);
        Ok(view.await?.into())
    }

    async fn remove(write: WriteRequest<'_>, options: KeepRecords) -> Result<(), ApiError> {
        let revision = zone_rights::check(write, Change::Delete).await?;
        let services = &write.state.steering.catalogue.services;
        let deleted = services.delete(write.name, revision, options.keep_records);
        Ok(deleted.await?)
    }
}

impl Patchable for ServiceResource {
    fn example_patch() -> Value {
        json!({"ttl": 30})
    }

    async fn merge(write: WriteRequest<'_>, patch: Value, _: NoOptions) -> Found<ServiceView> {
        let revision = zone_rights::check(write, Change::Patch(&patch)).await?;
        let services = &write.state.steering.catalogue.services;
        let view = services.patch(write.name, patch, revision);
        Ok(view.await?.into())
    }
}
