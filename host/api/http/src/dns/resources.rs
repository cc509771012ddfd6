//! The routes that list, read, write and delete providers, sites and services.

use portolan_access::{Scope, Verb};
use portolan_api_types::dns::{
    ProviderResource, RecordsView, ServiceResource, ServiceView, SiteResource, SiteView,
};
use portolan_api_types::resource::Resource as _;

use super::grants::Grants;
use super::lists;
use super::zone_rights::ByZone;
use crate::replies::Document;
use crate::resource;
use crate::route::{Route, route};

#[inline]
pub(crate) fn routes() -> impl Iterator<Item = Route> {
    let [_, one_service] = resource::routes::<ServiceResource, ByZone>();
    let list_services =
        route(ServiceResource::PATH, Scope::Dns).get(lists::services, "List services");
    let all = [
        resource::routes::<ProviderResource, Grants>(),
        resource::routes::<SiteResource, ByZone>(),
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

with_revision!(RecordsView, ServiceView, SiteView);
