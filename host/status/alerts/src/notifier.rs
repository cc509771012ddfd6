//! A notifier plugin that is configured for one webhook, and the notifications that are passed to the plugin.

use std::sync::Arc;
use std::time::Duration;

use portolan_sandbox::notify::{Alarm, Notification, NotifierPlugin, NotifyError, Service, State};
use portolan_sandbox::{BindingError, Plugin, PluginKind};
use portolan_types::{Message, ToMessage as _, message};
use serde_json::json;

use crate::binding::NotifierBinding;
use crate::digest::{Digest, Grouping};
use crate::error::WebhookError;
use crate::message::{Alert, Context, MessageState};
use crate::pace::Pace;
use crate::template::Renderer;
use crate::webhook::Webhook;

/// The most alarms that a notification lists. They have to fit into the memory of a plugin.
const MAX_ALARMS: usize = 500;

/// A notifier plugin, set up with one webhook's settings and credentials. It is replaced when the plugin or the webhook
/// changes.
pub struct BoundNotifier {
    plugin: NotifierPlugin,
    service: Service,
    pub(crate) pace: Pace,
}

impl BoundNotifier {
    /// Checks a webhook's settings, credentials and hosts against the plugin's manifest, and has the plugin validate
    /// the settings. Sends nothing.
    pub async fn new(
        plugin: &Plugin,
        webhook: &str,
        binding: &NotifierBinding,
    ) -> Result<Self, WebhookError> {
        check_names(plugin, binding)?;
        let grants = Arc::new(binding.grants(webhook));
        let reachable = plugin.check_access(&grants);
        reachable.map_err(|error| WebhookError::new(error.at, error.reason))?;
        let bound = plugin.notifier(grants).map_err(unfit)?;
        let service = bound.describe().await.map_err(|error| match error {
            NotifyError::Permanent(reason) => WebhookError::new("settings", reason),
            other => WebhookError::new("plugin", other.to_message()),
        })?;
        let pace = service.pace.as_ref();
        Ok(Self {
            pace: Pace {
                robot: binding.fingerprint(&json!(pace.map_or(webhook, |it| &it.scope))),
                limit: pace.map(|it| (it.burst, Duration::from_millis(it.interval_ms.into()))),
            },
            plugin: bound,
            service,
        })
    }

    /// The plugin's description of its service, such as its rate limit and text size.
    pub fn service(&self) -> &Service {
        &self.service
    }

    /// Groups the due alarms into messages for the notifier plugin, and returns at most `room` messages.
    pub fn digests(&self, due: Vec<Alert>, room: usize) -> Vec<Digest> {
        let grouping = match self.service.grouped {
            true => Grouping::within(self.max_text_bytes()),
            false => Grouping::Alone,
        };
        Digest::grouped(due, room, grouping)
    }

    /// One attempt to deliver a message.
    pub async fn deliver(&self, webhook: &Webhook, digest: &Digest) -> Result<(), NotifyError> {
        let notification = notification(webhook, digest, self.max_text_bytes());
        self.plugin.deliver(notification).await
    }

    fn max_text_bytes(&self) -> usize {
        let bytes = self.service.max_text_bytes;
        bytes.map_or(usize::MAX, |it| it as usize)
    }
}

/// Refuses a plugin that is not a notifier, and a credential that the plugin's manifest does not list, which is most
/// likely misspelt.
fn check_names(plugin: &Plugin, binding: &NotifierBinding) -> Result<(), WebhookError> {
    let name = &binding.plugin;
    if plugin.kind() != PluginKind::Notifier {
        let message = message!(
            "webhook-is-and-not-notifier",
            "{name} is a {kind}, and not a notifier",
            kind = Message::word(plugin.kind())
        );
        return Err(WebhookError::new("plugin", message));
    }
    let asks = plugin.manifest().credentials.iter();
    let known = Vec::from_iter(asks.filter(|it| it.token.is_none()).map(|it| &*it.name));
    let mut given = binding.credentials.keys();
    let Some(unknown) = given.find(|it| !known.contains(&it.as_str())) else {
        return Ok(());
    };
    let message = match known[..] {
        [] => message!(
            "webhook-plugin-takes-no-credentials",
            "the plugin {name} takes no credentials"
        ),
        _ => message!(
            "webhook-plugin-takes-only",
            "the plugin {name} takes only {known}",
            known = known.join(", ")
        ),
    };
    Err(WebhookError::new(format!("credentials.{unknown}"), message))
}

fn unfit(error: BindingError) -> WebhookError {
    match &error {
        BindingError::Settings { path, reason } => {
            WebhookError::new(format!("settings{}", path.trim().replace('/', ".")), reason)
        }
        BindingError::MissingCredential { name, .. } => {
            WebhookError::new(format!("credentials.{name}"), error.to_message())
        }
    }
}

fn labels(context: &Context) -> Vec<(String, String)> {
    let incident = context.incident.map(|it| it.to_string()).unwrap_or_default();
    let all = [
        ("group", context.group.clone()),
        ("incident", incident),
        ("link", context.link()),
        ("severity", context.severity.to_string()),
    ];
    let given = all.into_iter().filter(|(_, value)| !value.is_empty());
    given.map(|(name, value)| (name.to_owned(), value)).collect()
}

fn notification(webhook: &Webhook, digest: &Digest, max_text_bytes: usize) -> Notification {
    let Digest { message, covers } = digest;
    let renderer = Renderer { message, escape: str::to_owned };
    let mut text = renderer.text_or_default(webhook.template.as_ref());
    if text.len() > max_text_bytes {
        text.truncate(text.floor_char_boundary(max_text_bytes - '…'.len_utf8()));
        text.push('…');
    }
    let alarms = covers.iter().take(MAX_ALARMS).map(|it| Alarm {
        subject: it.condition.subject.clone(),
        summary: it.condition.summary.clone(),
        since_ms: it.condition.since_ms,
        labels: labels(&it.context),
    });
    Notification {
        webhook: webhook.name().to_owned(),
        state: match message.state {
            MessageState::Firing => State::Firing,
            MessageState::Resolved => State::Resolved,
        },
        kind: message.condition.kind.clone(),
        alarms: alarms.collect(),
        omitted: u32::try_from(covers.len().saturating_sub(MAX_ALARMS)).unwrap_or(u32::MAX),
        text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Condition;

    fn sent(count: usize, summary: &str, max_text_bytes: usize) -> Notification {
        let alarm = |number| Alert {
            context: Default::default(),
            state: MessageState::Firing,
            condition: Condition {
                kind: "site-down".into(),
                subject: format!("site-{number}"),
                summary: summary.into(),
                since_ms: 1,
            },
        };
        let webhook = Webhook::parse("ops", json!({"plugin": "chat"}), None).unwrap();
        let due = (0..count).map(alarm).collect();
        let digests = Digest::grouped(due, 1, Grouping::within(max_text_bytes));
        notification(&webhook, &digests[0], max_text_bytes)
    }

    #[test]
    fn a_storm_of_alarms_fits_the_text_limit_and_counts_omitted_ones() {
        let storm = sent(600, "上海不可达", 2_048);
        assert_eq!((storm.alarms.len(), storm.omitted), (500, 100));
        assert!(storm.text.len() <= 2_048);
        assert!(storm.text.contains("(600 alarms)"), "{}", storm.text);
        assert!(storm.text.ends_with("(info, since 1970-01-01T00:00:00Z)"), "{}", storm.text);
    }

    #[test]
    fn a_long_text_is_cut_between_characters() {
        for limit in 64..68 {
            let text = sent(1, &"海".repeat(100), limit).text;
            assert!(text.len() <= limit && text.ends_with("海…"), "{text}");
        }
    }
}
