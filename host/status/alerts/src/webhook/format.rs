//! The kinds of service that a webhook can belong to, and the fields that go with each.

use std::ops::RangeInclusive;
use std::time::Duration;

use chrono_tz::Tz;
use portolan_types::address::is_global;
use portolan_types::{Message, message};
use schemars::JsonSchema;
use secrecy::ExposeSecret as _;
use serde::{Deserialize, Serialize};

use super::Webhook;
use super::url::{check_url, private_address};
use crate::error::WebhookError;
use crate::mail::{Mail, Server};
use crate::template::Template;

/// The default interval, in milliseconds, at which the leader calls a dead man's switch (a webhook of the format
/// `heartbeat`).
const USUAL_INTERVAL: u64 = 60_000;
const INTERVALS: RangeInclusive<u64> = 5_000..=86_400_000;

/// The kind of service that a webhook belongs to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum WebhookFormat {
    /// Any service that accepts JSON with `state` (`firing` or `resolved`), `kind`, `subject`, `summary`, `headline`,
    /// `severity`, `since`, `since_ms`, `text`, `group`, `incident`, `details` and `link`. A status of 2xx is success.
    #[default]
    Generic,
    /// Slack's incoming webhooks, and compatible ones.
    Slack,
    /// DingTalk's custom robots.
    Dingtalk,
    /// Feishu's and Lark's custom bots.
    Feishu,
    /// A mail server. The URL is `smtps://HOST[:PORT]`, or `smtp://HOST[:PORT]` for STARTTLS.
    Email,
    /// A dead man's switch. It gets no messages: the leader sends a GET at intervals, while it has a quorum.
    Heartbeat,
}

impl Webhook {
    /// The interval between calls, if the webhook is a heartbeat.
    pub fn heartbeat(&self) -> Option<Duration> {
        let interval = Duration::from_millis(self.interval_ms.unwrap_or(USUAL_INTERVAL));
        (self.format == WebhookFormat::Heartbeat).then_some(interval)
    }

    pub(super) fn check_url(&self) -> Result<(), Message> {
        let url = self.url.expose_secret();
        if self.format != WebhookFormat::Email {
            return check_url(url, self.allow_private);
        }
        match Server::parse(url)?.literal() {
            Some(address) if !self.allow_private && !is_global(address) => Err(private_address()),
            _ => Ok(()),
        }
    }

    pub(super) fn check_format(&self) -> Result<(), WebhookError> {
        let is_mail = self.format == WebhookFormat::Email;
        let is_heartbeat = self.format == WebhookFormat::Heartbeat;
        let has_body = matches!(self.template, Some(Template::Body(_)));
        let strays = [
            ("mail", self.mail.is_some() && !is_mail),
            ("interval_ms", self.interval_ms.is_some() && !is_heartbeat),
            ("kinds", is_heartbeat && !self.kinds.is_empty()),
            ("template", is_heartbeat && self.template.is_some() || is_mail && has_body),
        ];
        if let Some((field, _)) = strays.into_iter().find(|it| it.1) {
            let sentence =
                message!("webhook-not-of-format", "does not go with this format; leave it out");
            return Err(WebhookError::new(field, sentence));
        }
        if is_mail && self.mail.is_none() {
            let sentence =
                message!("webhook-mail-missing", "is missing; an e-mail needs `from` and `to`");
            return Err(WebhookError::new("mail", sentence));
        }
        if self.interval_ms.is_some_and(|it| !INTERVALS.contains(&it)) {
            let sentence = message!("webhook-interval", "must be from 5 seconds to a day");
            return Err(WebhookError::new("interval_ms", sentence));
        }
        if self.time_zone.as_ref().is_some_and(|it| it.parse::<Tz>().is_err()) {
            let sentence =
                message!("webhook-time-zone", "is not a time zone such as Asia/Shanghai or UTC");
            return Err(WebhookError::new("time_zone", sentence));
        }
        self.mail.as_ref().map_or(Ok(()), Mail::check)
    }
}
