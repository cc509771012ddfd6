//! The pages that list and adopt existing zones and records at a provider. They wait for the provider, so links to them
//! are `nofollow`.

use std::time::Duration;

use super::{Page, Source, page};

const fn at_provider(
    path: &'static str,
    template: &'static str,
    sources: &'static [Source],
) -> Page {
    Page { patience: Duration::from_secs(60), ..page(path, template, sources) }
}

pub(super) static PAGES: &[Page] = &[
    at_provider(
        "/ui/dns/account",
        "dns/account.html",
        &[("account", "/api/v1/dns/providers/{name}/zones?find={find?}&offset={offset?}&limit=50")],
    ),
    at_provider(
        "/ui/dns/adopt",
        "dns/adopt.html",
        &[(
            "existing",
            "/api/v1/dns/zones/{zone}/existing?provider={provider?}&find={find?}&type={type?}&line={line?}\
             &state={state?}&offset={offset?}&limit=50",
        )],
    ),
    at_provider(
        "/ui/dns/proposals",
        "dns/proposals.html",
        &[("found", "/api/v1/dns/zones/{zone}/proposals?find={find?}&offset={offset?}&limit=50")],
    ),
    at_provider(
        "/ui/dns/propose",
        "dns/propose.html",
        &[("proposal", "/api/v1/dns/zones/{zone}/proposals/{name}")],
    ),
];
