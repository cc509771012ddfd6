//! Sends messages to webhooks.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use portolan_outbound::{Outbound, PrivateNetworks, Reach, SetupError, why};
use portolan_sandbox::notify::NotifyError;
use portolan_sandbox::{Plugin, Plugins};
use portolan_types::{Message, ToMessage, message, now_ms};
use rand::RngExt as _;
use reqwest::header::{HeaderMap, RETRY_AFTER};
use reqwest::{Client, Response};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use url::Url;

use crate::alarms::Delivery;
use crate::answer::{Rejection, judge};
use crate::body::{Prepared, prepare};
use crate::digest::Digest;
use crate::error::WebhookError;
use crate::mail;
use crate::mask::masked;
use crate::message::Alert;
use crate::notifier::BoundNotifier;
use crate::notifiers::Notifiers;
use crate::pace::{Pace, RateLimiter};
use crate::webhook::{Webhook, WebhookFormat};

/// How many bytes of an answer are read.
const MAX_ANSWER: usize = 16 * 1024;

/// The timeout and retry settings for sending alerts to webhooks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SendOptions {
    /// How long to wait for an answer, in milliseconds.
    pub timeout_ms: u64,
    /// The number of attempts per delivery.
    pub attempts: u32,
    /// The pause after the first attempt, in milliseconds. It doubles with each further one.
    pub backoff_min_ms: u64,
    /// The longest pause, in milliseconds. If the service asks for a longer one, the delivery ends.
    pub backoff_max_ms: u64,
    /// A PEM file with certificates to trust, in addition to those of the operating system.
    pub extra_ca_file: Option<PathBuf>,
    /// The private networks that webhooks with `allow_private` may be in; all if there is no list.
    pub private_networks: PrivateNetworks,
    /// The group's name in messages; by default `portolan-` and the beginning of its id.
    pub group_name: Option<String>,
    /// The URL of the web console, for the links in messages; by default the address of the leader.
    pub console_url: Option<String>,
}

impl Default for SendOptions {
    fn default() -> Self {
        Self {
            timeout_ms: 10_000,
            attempts: 4,
            backoff_min_ms: 500,
            backoff_max_ms: 15_000,
            extra_ca_file: None,
            private_networks: PrivateNetworks::default(),
            group_name: None,
            console_url: None,
        }
    }
}

/// Why a message could not be delivered. It never contains the webhook's URL or secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum SendError {
    /// A permanent error: an operator has to correct the webhook.
    #[error("the webhook {webhook} does not take the message: {reason}")]
    #[message("webhook-refuses")]
    Refused {
        /// The name of the webhook.
        webhook: String,
        reason: String,
    },
    /// The e-mail reached only some of its recipients. It is not sent again.
    #[error("the webhook {webhook} has not reached all its recipients: {reason}")]
    #[message("webhook-partly-delivered")]
    Partial {
        /// The name of the webhook.
        webhook: String,
        reason: String,
    },
    /// A temporary error: a later delivery may succeed.
    #[error("the webhook {webhook} did not take the message in {attempts} tries: {reason}")]
    #[message("webhook-failed")]
    Failed {
        /// The name of the webhook.
        webhook: String,
        /// The number of attempts.
        attempts: u32,
        /// The last error.
        reason: String,
        /// Whether one of the attempts may have arrived nevertheless.
        may_have_arrived: bool,
    },
}

impl SendError {
    /// The result of the delivery, for [`Alarms::record`](crate::Alarms::record).
    pub fn delivery(&self) -> Delivery {
        match self {
            Self::Partial { .. } => Delivery::Delivered,
            Self::Failed { may_have_arrived: true, .. } => Delivery::Unknown,
            Self::Failed { .. } | Self::Refused { .. } => Delivery::NotDelivered,
        }
    }
}

/// Sends messages to webhooks. Cheap to clone.
#[derive(Clone)]
pub struct Sender {
    inner: Arc<Inner>,
    notifiers: Arc<Notifiers>,
}

struct Inner {
    options: SendOptions,
    pace: RateLimiter,
    public: (Reach, Client),
    private: (Reach, Client),
}

/// Why one attempt failed.
struct AttemptError {
    rejection: Rejection,
    /// How long the service asks to wait.
    retry_after: Option<Duration>,
    may_have_arrived: bool,
}

impl Sender {
    /// Creates a sender. An error names the option that is invalid.
    pub fn new(options: SendOptions) -> Result<Self, SetupError> {
        for (option, value) in
            [("timeout_ms", options.timeout_ms), ("attempts", options.attempts.into())]
        {
            if value == 0 {
                return Err(SetupError::option(option, "is 0; it must be 1 or more"));
            }
        }
        let is_name = |it: &String| (1..=100).contains(&it.len()) && !it.contains(char::is_control);
        if !options.group_name.as_ref().is_none_or(is_name) {
            return Err(SetupError::option("group_name", "must be one line of 1 to 100 bytes"));
        }
        let is_page = |it: Url| matches!(it.scheme(), "http" | "https") && it.query().is_none();
        if !options.console_url.as_ref().is_none_or(|it| Url::parse(it).is_ok_and(is_page)) {
            return Err(SetupError::option(
                "console_url",
                "must be such as https://portolan.example.com",
            ));
        }
        let outbound = Outbound::new(options.extra_ca_file.as_deref())?;
        let timeout = Duration::from_millis(options.timeout_ms);
        let networks = options.private_networks.clone();
        let client = |private| {
            let reach = Reach { family: None, private, networks: networks.clone() };
            let client = outbound.client(reach.clone(), timeout)?;
            Ok::<_, SetupError>((reach, client))
        };
        let inner = Inner {
            public: client(false)?,
            private: client(true)?,
            pace: RateLimiter::default(),
            options,
        };
        Ok(Self { inner: Arc::new(inner), notifiers: Arc::default() })
    }

    /// Why this member is not allowed to connect to the webhook's host, such as a private address. None if it is
    /// allowed.
    pub async fn obstacle(&self, webhook: &crate::WebhookView) -> Option<Message> {
        let (reach, _) =
            if webhook.allow_private { &self.inner.private } else { &self.inner.public };
        reach.obstacle(&Url::parse(&webhook.url).ok()?).await
    }

    /// Enables delivery through the notifier plugins in `plugins`.
    #[must_use]
    pub fn with_plugins(self, plugins: Plugins) -> Self {
        let notifiers = Arc::new(Notifiers::new(plugins));
        Self { notifiers, ..self }
    }

    pub fn options(&self) -> &SendOptions {
        &self.inner.options
    }

    /// The installed plugins, which webhooks can use to deliver their messages.
    pub fn plugins(&self) -> Option<&Plugins> {
        self.notifiers.plugins.as_ref()
    }

    /// Validates a webhook's settings with the plugin that delivers its messages, if it uses one. Uses the plugin
    /// version `version`, or else the running one. Sends nothing.
    pub async fn check(
        &self,
        webhook: &Webhook,
        version: Option<&Plugin>,
    ) -> Result<(), WebhookError> {
        let Some(binding) = webhook.binding() else {
            return Ok(());
        };
        let plugin = match version {
            Some(version) => version.clone(),
            None => self.notifiers.plugin(&binding.plugin).await?,
        };
        BoundNotifier::new(&plugin, webhook.name(), binding).await.map(drop)
    }

    /// Drops the cached notifiers of all webhooks that are not in `webhooks`.
    pub fn keep_only(&self, webhooks: &[Webhook]) {
        let with_plugins = || webhooks.iter().filter(|it| it.binding().is_some());
        self.notifiers.retain(|name| with_plugins().any(|it| it.name() == name));
    }

    /// Combines the due alarms into as many messages as the webhook's rate limit allows now. The other alarms stay due.
    pub async fn digests(&self, webhook: &Webhook, due: Vec<Alert>) -> Vec<Digest> {
        if due.is_empty() {
            return Vec::new();
        }
        let room = |pace| self.inner.pace.room(&pace, Instant::now());
        match self.notifier(webhook).await {
            Ok(None) => Digest::of(due, room(Pace::of(webhook))),
            Ok(Some(notifier)) => notifier.digests(due, room(notifier.pace).unwrap_or(usize::MAX)),
            // The notifier plugin is unavailable, so its message size limit is unknown. Send only the first due alarm,
            // and leave the others for a later round. That attempt reports the plugin's error, or succeeds if the
            // plugin has loaded by then.
            Err(_) => Vec::from_iter(due.into_iter().take(1).map(Digest::alone)),
        }
    }

    /// Sends the message for one alarm, as [`Sender::deliver`] does.
    pub async fn send(&self, webhook: &Webhook, message: &Alert) -> Result<(), SendError> {
        self.deliver(webhook, &Digest::alone(message.clone())).await
    }

    /// Sends a message to a webhook, with several attempts after temporary errors. This can take `attempts`
    /// times the timeout, plus the pauses. Drop the future to stop.
    pub async fn deliver(&self, webhook: &Webhook, digest: &Digest) -> Result<(), SendError> {
        let inner = &self.inner;
        let notifier = self.notifier(webhook).await.map_err(|error| SendError::Refused {
            webhook: webhook.name().to_owned(),
            reason: error.to_string(),
        })?;
        let pace = notifier.as_ref().map_or_else(|| Pace::of(webhook), |it| it.pace);
        let (mut may_have_arrived, mut served) = (false, Vec::new());
        for attempt in 1.. {
            let tried = match &notifier {
                Some(notifier) => inner.try_plugin(notifier, webhook, digest).await,
                None => {
                    tokio::time::sleep(inner.pace.take(&pace, Instant::now())).await;
                    inner.try_once(webhook, &digest.message, &mut served).await
                }
            };
            let Err(miss) = tried else {
                return Ok(());
            };
            may_have_arrived |= miss.may_have_arrived;
            let (reason, permanent) = match miss.rejection {
                Rejection::Permanent(reason) => (masked(&reason, webhook), true),
                Rejection::Transient(reason) => (masked(&reason, webhook), false),
            };
            let webhook = || webhook.name().to_owned();
            if !served.is_empty() && (permanent || attempt >= inner.options.attempts) {
                return Err(SendError::Partial { webhook: webhook(), reason });
            }
            if permanent && !may_have_arrived {
                return Err(SendError::Refused { webhook: webhook(), reason });
            }
            let asked = miss.retry_after.unwrap_or_default();
            let too_long = asked > Duration::from_millis(inner.options.backoff_max_ms);
            if permanent || too_long || attempt >= inner.options.attempts {
                return Err(SendError::Failed {
                    webhook: webhook(),
                    attempts: attempt,
                    reason,
                    may_have_arrived,
                });
            }
            tokio::time::sleep(inner.options.pause(attempt).max(asked)).await;
        }
        Ok(())
    }

    async fn notifier(
        &self,
        webhook: &Webhook,
    ) -> Result<Option<Arc<BoundNotifier>>, WebhookError> {
        match webhook.binding() {
            Some(binding) => self.notifiers.bound(webhook.name(), binding).await.map(Some),
            None => Ok(None),
        }
    }
}

impl Inner {
    /// Makes one delivery attempt through a plugin. A pause that the service requests applies to all of its messages,
    /// not only to this one.
    async fn try_plugin(
        &self,
        notifier: &BoundNotifier,
        webhook: &Webhook,
        digest: &Digest,
    ) -> Result<(), AttemptError> {
        let left = self.pace.pause_left(&notifier.pace, Instant::now());
        if !left.is_zero() {
            return Err(AttemptError::from(NotifyError::Throttled {
                message: message!(
                    "webhook-asked-pause-ends",
                    "it has asked for a pause, which ends in {seconds} s",
                    seconds = left.as_secs() + 1
                ),
                retry_after: Some(left),
            }));
        }
        tokio::time::sleep(self.pace.take(&notifier.pace, Instant::now())).await;
        let tried = notifier.deliver(webhook, digest).await.map_err(AttemptError::from);
        if let Some(pause) = tried.as_ref().err().and_then(|it| it.retry_after) {
            self.pace.pause(&notifier.pace, Instant::now(), pause);
        }
        tried
    }

    /// Makes one delivery attempt over HTTP or SMTP. `served` has the e-mail recipients that earlier attempts reached.
    async fn try_once(
        &self,
        webhook: &Webhook,
        message: &Alert,
        served: &mut Vec<lettre::Address>,
    ) -> Result<(), AttemptError> {
        let (reach, client) = if webhook.allow_private { &self.private } else { &self.public };
        let timeout = Duration::from_millis(self.options.timeout_ms);
        if let Some(mail) = &webhook.mail {
            let trusted = self.options.extra_ca_file.as_deref();
            let sent =
                mail::send((webhook, mail), message, (reach, trusted), timeout, served).await;
            return sent.map_err(|(rejection, may_have_arrived)| AttemptError {
                rejection,
                retry_after: None,
                may_have_arrived,
            });
        }
        // Each attempt gets a new signature, because a signature is valid only for a short time.
        let prepared = prepare(webhook, message, now_ms());
        let Prepared { url, body } =
            prepared.map_err(|why| AttemptError::never(Message::verbatim(why)))?;
        reach.admit_url(&url).map_err(|error| AttemptError::never(error.to_message()))?;
        let request = match webhook.format {
            WebhookFormat::Heartbeat => client.get(url),
            _ => client.post(url).json(&body),
        };
        let sent = request.send().await;
        let response = sent.map_err(|error| AttemptError::broken(error, timeout))?;
        let status = response.status();
        let retry_after = retry_after(response.headers(), portolan_types::time_of_day());
        let answer = text(response).await.map_err(|error| AttemptError::broken(error, timeout))?;
        judge(webhook.format, status, &answer, &|text| masked(text, webhook)).map_err(|rejection| {
            AttemptError {
                rejection,
                retry_after,
                // A server that answers 5xx may already have delivered the message.
                may_have_arrived: status.is_server_error(),
            }
        })
    }
}

impl AttemptError {
    fn never(reason: Message) -> Self {
        Self { rejection: Rejection::Permanent(reason), retry_after: None, may_have_arrived: false }
    }

    fn broken(error: reqwest::Error, timeout: Duration) -> Self {
        Self {
            may_have_arrived: !error.is_connect(),
            rejection: Rejection::Transient(why(error, timeout)),
            retry_after: None,
        }
    }
}

impl From<NotifyError> for AttemptError {
    fn from(error: NotifyError) -> Self {
        use Rejection::{Permanent, Transient};
        let (rejection, retry_after, may_have_arrived) = match error {
            NotifyError::Permanent(reason) => (Permanent(reason), None, false),
            NotifyError::Transient(reason) => (Transient(reason), None, false),
            NotifyError::Throttled { message, retry_after } => {
                (Transient(message), retry_after, false)
            }
            NotifyError::UnknownOutcome(reason) => (Transient(reason), None, true),
            // Do not retry: the same message would most likely crash the plugin again, or use up another whole
            // deadline.
            NotifyError::Ended(reason) => (Permanent(Message::verbatim(reason)), None, true),
        };
        Self { rejection, retry_after, may_have_arrived }
    }
}

impl SendOptions {
    /// The exponential backoff after `attempt`, randomized to between half and all of its length so that members do not
    /// retry at the same time.
    fn pause(&self, attempt: u32) -> Duration {
        let doublings = attempt.saturating_sub(1).min(20);
        let full = self.backoff_min_ms.saturating_mul(1 << doublings).min(self.backoff_max_ms);
        Duration::from_millis(rand::rng().random_range(full / 2..=full))
    }
}

/// Reads the first `MAX_ANSWER` bytes of a response body, and ignores the rest.
async fn text(mut response: Response) -> Result<String, reqwest::Error> {
    let mut bytes = Vec::new();
    while bytes.len() < MAX_ANSWER {
        let Some(part) = response.chunk().await? else {
            break;
        };
        bytes.extend_from_slice(&part);
    }
    bytes.truncate(MAX_ANSWER);
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Reads `retry-after` (RFC 9110 §10.2.3): seconds, or a date.
fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let value = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    if let Ok(seconds) = value.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = httpdate::parse_http_date(value).ok()?;
    Some(date.duration_since(now).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn retry_after_is_read_in_both_spellings() {
        let now = UNIX_EPOCH + Duration::from_secs(784_111_777 - 60);
        let read = |value: &str| {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, value.parse().unwrap())]);
            retry_after(&headers, now).map(|it| it.as_secs())
        };
        assert_eq!(read("120"), Some(120));
        assert_eq!(read("Sun, 06 Nov 1994 08:49:37 GMT"), Some(60));
        assert_eq!(read("Sun, 06 Nov 1994 08:00:00 GMT"), Some(0), "is past");
        assert_eq!(read("soon"), None);
    }
}
