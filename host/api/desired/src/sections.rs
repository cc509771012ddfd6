//! The sections of the desired state.

mod clusters;
mod group;
mod known_sites;
mod line_sources;
mod plugins;
mod providers;
mod roles;
mod services;
mod site_credentials;
mod site_documents;
mod site_resources;
mod sites;
mod webhooks;
mod zones;

use std::sync::LazyLock;

use portolan_api_types::dns::{ProviderResource, ServiceResource, SiteResource};
use portolan_api_types::line_sources::LineSourceResource;
use portolan_api_types::sites::SiteResources;
use portolan_api_types::webhooks::WebhookResource;

pub(crate) use self::clusters::TLS_KEY;
pub(crate) use self::services::domain_of;
pub use self::site_documents::visit_site_documents;
pub(crate) use self::zones::is_watching;
use crate::section::Section;

pub(crate) const LINE_SOURCES: &str = "line_sources";
pub(crate) const PROVIDERS: &str = "providers";
pub(crate) const SERVICES: &str = "services";
pub(crate) const ZONES: &str = "zones";

/// All sections, each after the sections that it depends on. Entries are written in this order, and deleted in reverse.
pub(crate) static SECTIONS: LazyLock<Vec<&dyn Section>> = LazyLock::new(|| {
    let first: &[&dyn Section] =
        &[&group::Group, &plugins::Plugins, &LineSourceResource, &ProviderResource];
    let next: &[&dyn Section] =
        &[&SiteResource, &ServiceResource, &zones::Zones, &WebhookResource, &clusters::Clusters];
    // Order the sections so that credentials come before sites and services, because the health checks of those refer
    // to credentials.
    let (credentials, of_sites) = site_documents::SECTIONS.split_at(1);
    [first, credentials, next, of_sites, &[&SiteResources, &roles::Roles]].concat()
});

/// The keys of all sections of the desired-state document, such as `sites`.
pub fn section_names() -> Vec<&'static str> {
    SECTIONS.iter().map(|it| it.info().key).collect()
}
