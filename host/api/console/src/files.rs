//! The files that are compiled into the program.

macro_rules! templates {
    ($($name:literal,)*) => {
        &[$(($name, include_str!(concat!("../templates/", $name))),)*]
    };
}

/// Name and source.
pub(crate) static TEMPLATES: &[(&str, &str)] = templates![
    "audit.html",
    "backups.html",
    "clusters/cluster.html",
    "clusters/failover.html",
    "clusters/list.html",
    "clusters/new.html",
    "clusters/node.html",
    "clusters/plan.html",
    "clusters/settings.html",
    "confirm.html",
    "dns/health.html",
    "dns/dnssec.html",
    "dns/line-data.html",
    "dns/line-lookup.html",
    "dns/lines.html",
    "dns/provider.html",
    "dns/service.html",
    "dns/site.html",
    "dns/verify.html",
    "dns/plan.html",
    "dns/record.html",
    "dns/zone.html",
    "dns/zones.html",
    "edit/addresses.html",
    "edit/check.html",
    "edit/choice.html",
    "edit/cluster.html",
    "edit/provider.html",
    "edit/role.html",
    "edit/service.html",
    "edit/settings.html",
    "edit/site.html",
    "edit/webhook.html",
    "dns/import.html",
    "dns/account.html",
    "dns/adopt.html",
    "dns/proposals.html",
    "dns/propose.html",
    "parts/proposals.html",
    "dns/change.html",
    "dns/history.html",
    "dns/revert.html",
    "parts/changes.html",
    "explorer.html",
    "key.html",
    "keys.html",
    "layout.html",
    "members.html",
    "overview.html",
    "parts/choice.html",
    "parts/clusters.html",
    "parts/dns.html",
    "parts/tsig.html",
    "parts/effects.html",
    "parts/forms.html",
    "parts/lines.html",
    "parts/lists.html",
    "parts/navigation.html",
    "parts/operation.html",
    "parts/own.html",
    "parts/plugins.html",
    "parts/records.html",
    "parts/schema.html",
    "parts/sections.html",
    "parts/troubles.html",
    "parts/ui.html",
    "plugin.html",
    "plugins.html",
    "refused.html",
    "search.html",
    "sign-in.html",
    "tokens.html",
    "webhooks.html",
];

/// Name, media type and content.
pub(crate) static ASSETS: &[(&str, &str, &str)] = &[
    (
        "console.css",
        "text/css; charset=utf-8",
        concat!(
            include_str!("../assets/frame.css"),
            include_str!("../assets/parts.css"),
            include_str!("../assets/forms.css"),
            include_str!("../assets/lists.css"),
            include_str!("../assets/matrix.css"),
            include_str!("../assets/maps.css")
        ),
    ),
    (
        "console.js",
        "text/javascript; charset=utf-8",
        include_str!("../assets/console.js"),
    ),
    (
        "icon.svg",
        "image/svg+xml",
        include_str!("../assets/icon.svg"),
    ),
];

/// Lines of the form `English => Chinese`.
pub(crate) static CHINESE: &str = include_str!("../chinese.txt");
