//! The timeline, incidents and availability.

use super::{Page, page};

pub(super) static PAGES: &[Page] = &[
    page(
        "/ui/timeline",
        "timeline/entries.html",
        &[(
            "timeline",
            "/api/v1/timeline?subject={subject?}&kind={kind?}&since={since?}&until={until?}&time_zone={time_zone?}&before={before?}&limit=50",
        )],
    ),
    page(
        "/ui/incidents",
        "timeline/incidents.html",
        &[("incidents", "/api/v1/incidents?before={before?}&limit=50")],
    ),
    page("/ui/incident", "timeline/incident.html", &[("incident", "/api/v1/incidents/{number}")]),
    page(
        "/ui/availability",
        "timeline/availability.html",
        &[(
            "availability",
            "/api/v1/availability?kind={kind?}&name={name?}&find={find?}&offset={offset?}&limit=50",
        )],
    ),
];
