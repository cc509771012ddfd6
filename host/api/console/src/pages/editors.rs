//! The pages that each show one API resource, such as a provider or a service, and the forms that create and edit it.
//! Both forms share one template.

use super::{PLUGINS, PROVIDERS, Page, SITES, Source, page};

const PROVIDER: Source = ("provider", "/api/v1/dns/providers/{name}");
const SITE: Source = ("site", "/api/v1/dns/sites/{name}");
pub(super) const SERVICE: Source = ("service", "/api/v1/dns/services/{name}");
const WEBHOOKS: Source = ("webhooks", "/api/v1/webhooks");

pub(super) static PAGES: &[Page] = &[
    page("/ui/dns/provider", "dns/provider.html", &[PROVIDER, PLUGINS]),
    page("/ui/dns/new-provider", "edit/provider.html", &[PROVIDERS, PLUGINS]),
    page("/ui/dns/edit-provider", "edit/provider.html", &[PROVIDER, PLUGINS]),
    page("/ui/dns/failover", "dns/failover.html", &[PROVIDERS]),
    page("/ui/dns/site", "dns/site.html", &[SITE]),
    page("/ui/dns/new-site", "edit/site.html", &[SITES]),
    page("/ui/dns/edit-site", "edit/site.html", &[SITE]),
    // The forms that create and edit a DNS service load the lists of sites and providers. A role that is limited to
    // certain zones can read the sites, but not the providers.
    page("/ui/dns/new-service", "edit/service.html", &[SITES, PROVIDERS]),
    page("/ui/dns/edit-service", "edit/service.html", &[SERVICE, SITES, PROVIDERS]),
    page(
        "/ui/tokens",
        "tokens.html",
        &[("tokens", "/api/v1/access/tokens"), ("roles", "/api/v1/access/roles")],
    ),
    page("/ui/new-role", "edit/role.html", &[("roles", "/api/v1/access/roles")]),
    page("/ui/role", "edit/role.html", &[("role", "/api/v1/access/roles/{name}")]),
    page("/ui/webhooks", "webhooks.html", &[WEBHOOKS]),
    page("/ui/new-webhook", "edit/webhook.html", &[WEBHOOKS, PLUGINS]),
    page("/ui/webhook", "edit/webhook.html", &[("webhook", "/api/v1/webhooks/{name}"), PLUGINS]),
];
