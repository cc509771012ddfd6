//! The table of the console's pages, with the API requests that each page is built from. Each area of the console
//! defines its pages in a file of its own.
//!
//! Pages take their arguments from the query, never from the path. axum stores path parameters in the request's
//! extensions, and the console passes those on to the API. The API's handlers would mistake them for their own path
//! parameters.

mod adopt;
mod clusters;
mod dns;
mod editors;
mod group;
mod history;
mod overview;
mod services;
mod sites;
mod timeline;
mod zone;
mod zone_files;

use std::time::Duration;

use serde_json::Value;

/// An API request that a page is built from: the name under which the template gets the response, and the API path,
/// with placeholders for the page's query parameters.
type Source = (&'static str, &'static str);
/// A function that reads the first API responses of a console page, and returns the names and paths of further
/// requests. The page's template gets their results in `details`.
type Details = fn(&Value) -> Vec<(String, String)>;

pub(crate) struct Page {
    pub(crate) path: &'static str,
    pub(crate) template: &'static str,
    /// The API requests that the page is built from. The page fails if the first request fails, but is still shown if
    /// any other does.
    pub(crate) sources: &'static [Source],
    /// API requests that are sent only if the page's query names them, as in `plan=1`. Used for requests that contact a
    /// DNS provider or name servers.
    pub(crate) on_request: &'static [Source],
    pub(crate) details: Details,
    /// The timeout for each API request that the page is built from.
    pub(crate) patience: Duration,
    /// Whether the page is shown without signing in.
    pub(crate) is_public: bool,
}

const fn page(path: &'static str, template: &'static str, sources: &'static [Source]) -> Page {
    Page {
        path,
        template,
        sources,
        on_request: &[],
        details: |_| Vec::new(),
        // The timeout allows for the status request, which takes up to five seconds if the group has no leader.
        patience: Duration::from_secs(8),
        is_public: false,
    }
}

const STATUS: Source = ("status", "/api/v1/status");
const SITES: Source = ("sites", "/api/v1/dns/sites");
const PROVIDERS: Source = ("providers", "/api/v1/dns/providers");
const PLUGINS: Source = ("plugins", "/api/v1/plugins");

static AREAS: &[&[Page]] = &[
    overview::PAGES,
    services::PAGES,
    timeline::PAGES,
    sites::PAGES,
    dns::PAGES,
    zone::PAGES,
    zone_files::PAGES,
    editors::PAGES,
    adopt::PAGES,
    history::PAGES,
    clusters::PAGES,
    group::PAGES,
];

pub(crate) fn all() -> impl Iterator<Item = &'static Page> {
    AREAS.iter().copied().flatten()
}
