//! The pages that show the history of a zone's changes, and revert them.

use std::time::Duration;

use super::{Page, page};

pub(super) static PAGES: &[Page] = &[
    page(
        "/ui/dns/history",
        "dns/history.html",
        &[(
            "history",
            "/api/v1/dns/zones/{zone}/changes?limit=50&name={name?}&author={author?}&before={before?}",
        )],
    ),
    page(
        "/ui/dns/change",
        "dns/change.html",
        &[("diff", "/api/v1/dns/zones/{zone}/changes/{id}?limit=50&offset={offset?}")],
    ),
    Page {
        // This page gets a longer timeout, because previewing a revert reads and checks every record that would change,
        // which may be a whole zone.
        patience: Duration::from_secs(60),
        ..page(
            "/ui/dns/revert",
            "dns/revert.html",
            &[(
                "revert",
                "/api/v1/dns/zones/{zone}/revert?limit=50&entry={entry?}&as_of={as_of?}&time_zone={time_zone?}&offset={offset?}",
            )],
        )
    },
];
