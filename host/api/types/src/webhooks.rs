//! Webhooks, to which problems are reported.

use http::Method;
pub use portolan_alerts::{WebhookSpec, WebhookView};

use crate::Call;
use crate::resource::{NoOptions, Resource as _, resource};

resource! {
    /// The webhooks.
    WebhookResource: "webhook" at "/api/v1/webhooks" by "name",
    list: WebhookList as "Webhooks" { webhooks: [WebhookView] },
    put: WebhookSpec, NoOptions,
    delete: NoOptions,
}

/// Sends a test message to a webhook. On failure, the error includes the receiving service's response.
pub fn test(name: &str) -> Call<()> {
    Call::new(Method::POST, WebhookResource::path(name) + "/test")
}
