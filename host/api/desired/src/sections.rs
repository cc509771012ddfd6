//! The sections of the desired state.

mod clusters;
mod known_sites;
mod line_sources;
mod plugins;
mod providers;
mod roles;
mod services;
mod site_credentials;
mod site_hooks;
mod site_windows;
mod sites;
mod webhooks;
mod zones;

pub(crate) use self::clusters::TLS_KEY;
pub(crate) use self::services::domain_of;
use crate::section::Section;

pub(crate) const LINE_SOURCES: &str = "line_sources";
pub(crate) const PROVIDERS: &str = "providers";
pub(crate) const SERVICES: &str = "services";
pub(crate) const ZONES: &str = "zones";

/// Each comes after those that it needs. Entries are written in this order, and deleted in the opposite one.
pub(crate) static SECTIONS: [&dyn Section; 12] = [
    &plugins::Plugins,
    &line_sources::LineSources,
    &providers::Providers,
    &sites::Sites,
    &services::Services,
    &zones::Zones,
    &webhooks::Webhooks,
    &clusters::Clusters,
    &site_credentials::SiteCredentials,
    &site_hooks::SiteHooks,
    &site_windows::SiteWindows,
    &roles::Roles,
];

/// The keys of all sections.
pub fn section_names() -> Vec<&'static str> {
    SECTIONS.iter().map(|it| it.info().key).collect()
}
