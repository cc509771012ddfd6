//! The pages that show ISP lines, DNS zones and their health.

use std::time::Duration;

use super::{PROVIDERS, Page, SITES, page};

pub(super) static PAGES: &[Page] = &[
    page(
        "/ui/dns",
        "dns/lines.html",
        &[
            SITES,
            (
                "services",
                "/api/v1/dns/services?find={find}&site={site?}&troubled_first=true&offset={offset?}&limit=10",
            ),
            PROVIDERS,
            (
                "checks",
                "/api/v1/dns/checks?find={checks_find}&troubled_first=true&offset={checks_offset?}&limit=20",
            ),
            ("survivor", "/api/v1/dns/survivor"),
            ("events", "/api/v1/dns/events"),
        ],
    ),
    page(
        "/ui/dns/health",
        "dns/health.html",
        &[
            ("health", "/api/v1/dns/health"),
            ("availability", "/api/v1/availability?kind=site&limit=1000"),
        ],
    ),
    page(
        "/ui/dns/zones",
        "dns/zones.html",
        &[
            ("zones", "/api/v1/dns/zones"),
            PROVIDERS,
            ("states", "/api/v1/dns/status"),
            ("history", "/api/v1/dns/history?limit=200"),
        ],
    ),
    Page {
        // This page gets a longer timeout, because verifying a zone reads it at its DNS provider and waits for name
        // servers.
        on_request: &[("verified", "/api/v1/dns/verify?name={name}")],
        patience: Duration::from_secs(30),
        ..page("/ui/dns/verify", "dns/verify.html", &[])
    },
    page(
        "/ui/dns/dnssec",
        "dns/dnssec.html",
        &[
            ("records", "/api/v1/dns/zones/{zone}/record-sets?name=%40&limit=1"),
            ("signing", "/api/v1/dns/zones/{zone}/dnssec"),
        ],
    ),
    page("/ui/dns/line-data", "dns/line-data.html", &[("sources", "/api/v1/dns/line-sources")]),
    page(
        "/ui/dns/line-lookup",
        "dns/line-lookup.html",
        &[("lookup", "/api/v1/dns/line-lookup?address={address}")],
    ),
];
