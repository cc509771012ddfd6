//! The pages of the Raft group itself: plugins, keys, members, the audit log, backups and the API.

use super::{PLUGINS, Page, Source, page};

const MEMBERS: Source = ("members", "/api/v1/members");

pub(super) static PAGES: &[Page] = &[
    page("/ui/plugins", "plugins.html", &[PLUGINS, MEMBERS]),
    page(
        "/ui/plugins/plugin",
        "plugin.html",
        &[
            ("plugin", "/api/v1/plugins/{name}"),
            MEMBERS,
            ("log", "/api/v1/plugins/{name}/log"),
            ("metrics", "/metrics"),
        ],
    ),
    page(
        "/ui/kv",
        "keys.html",
        &[(
            "listing",
            "/api/v1/kv?prefix={prefix}&start={start}&limit=50&keys_only=true&delimiter=%2F",
        )],
    ),
    page(
        "/ui/kv/key",
        "key.html",
        &[
            ("value", "/api/v1/kv/{key}"),
            ("listing", "/api/v1/kv?prefix={key}&limit=1&keys_only=true"),
        ],
    ),
    page("/ui/settings", "settings.html", &[("settings", "/api/v1/settings")]),
    page("/ui/members", "members.html", &[MEMBERS]),
    page(
        "/ui/audit",
        "audit.html",
        // Fetch one entry more than the page shows, to know whether there is a next page.
        &[("audit", "/api/v1/audit?find={find}&before={before?}&limit=51")],
    ),
    page("/ui/backups", "backups.html", &[("keyring", "/api/v1/key"), MEMBERS]),
    Page { is_public: true, ..page("/docs", "explorer.html", &[("openapi", "/openapi.json")]) },
];
