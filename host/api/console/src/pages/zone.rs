//! The pages of a zone: its record sets, a single record set, and the changes that are pending at its provider.

use std::time::Duration;

use super::{Page, Source, page};

/// The request for a zone's name and state. It reads only the apex, so it is cheap for a zone of any size.
const ZONE: Source = ("records", "/api/v1/dns/zones/{zone}/record-sets?name=%40&limit=1");

pub(super) static PAGES: &[Page] = &[
    page(
        "/ui/dns/zone",
        "dns/zone.html",
        &[
            (
                "records",
                "/api/v1/dns/zones/{zone}/record-sets?limit=50&find={find?}&type={type?}&line={line?}\
                 &paused={paused?}&source={source?}&after={after?}",
            ),
            ("latest", "/api/v1/dns/zones/{zone}/changes?limit=1"),
        ],
    ),
    page(
        "/ui/dns/record",
        "dns/record.html",
        &[
            (
                "record",
                "/api/v1/dns/zones/{zone}/record-sets/{name}/{type}?line={line}&set_id={set_id}",
            ),
            ZONE,
        ],
    ),
    page("/ui/dns/new-record", "dns/record.html", &[ZONE]),
    Page {
        // This page gets a longer timeout, because listing a zone's pending changes reads the zone at its DNS provider.
        patience: Duration::from_secs(30),
        ..page(
            "/ui/dns/plan",
            "dns/plan.html",
            &[
                ZONE,
                ("plan", "/api/v1/dns/plan?zone={zone}&provider={provider}"),
                ("history", "/api/v1/dns/zones/{zone}/history?provider={provider}"),
            ],
        )
    },
];
