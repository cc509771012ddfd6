//! Portolan notifier for Telegram, through `sendMessage` of the Bot API.

use portolan_plugin::credentials::{Encoding, Part};
use portolan_plugin::http::Response;
use portolan_plugin::notify::{
    Failure, Notification, Notifier, Pace, Service, Throttle, post_json,
};
use portolan_plugin::{Endpoint, Host};
use serde::Deserialize;
use serde_json::json;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_notifier!(Telegram);

/// The maximum length of a message, in bytes. Telegram allows 4,096 characters, and a text of this many bytes never has
/// more.
const MAX_TEXT_BYTES: u32 = 4_096;

/// A bot in one chat.
struct Telegram {
    endpoint: Endpoint,
    settings: Settings,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    chat_id: String,
    message_thread_id: Option<u64>,
    endpoint: Option<String>,
}

#[derive(Deserialize)]
struct Reply {
    ok: bool,
    #[serde(default)]
    description: String,
    #[serde(default)]
    parameters: Parameters,
}

#[derive(Default, Deserialize)]
struct Parameters {
    /// How long to wait before retrying, in seconds.
    retry_after: Option<u32>,
    migrate_to_chat_id: Option<i64>,
}

impl Notifier for Telegram {
    type Settings = Settings;

    fn new(mut settings: Settings) -> Result<Self, Failure> {
        let endpoint = Endpoint::of(settings.endpoint.take(), "api.telegram.org")?;
        Ok(Self { endpoint, settings })
    }

    fn describe(&self) -> Service {
        Service {
            grouped: true,
            // This pace sends at most 18 messages a minute. Telegram allows a bot 20 per group.
            pace: Some(Pace { burst: 3, interval_ms: 4_000, scope: self.settings.chat_id.clone() }),
            max_text_bytes: Some(MAX_TEXT_BYTES),
        }
    }

    fn deliver(&self, host: &dyn Host, notification: &Notification) -> Result<(), Failure> {
        let text = notification.text.trim();
        let mut body = json!({
            "chat_id": self.settings.chat_id,
            "text": text,
            // Send the text as a preformatted block, because Telegram turns mentions, commands and URLs into links even
            // in plain text.
            "entities": [{"type": "pre", "offset": 0, "length": text.encode_utf16().count()}],
            "link_preview_options": {"is_disabled": true},
        });
        if let Some(topic) = self.settings.message_thread_id {
            body["message_thread_id"] = topic.into();
        }
        let url = vec![
            Part::Text(format!("{}/bot", self.endpoint.origin)),
            // Do not encode the token: its colon must be sent as it is.
            Part::secret("token", Encoding::Raw),
            "/sendMessage".into(),
        ];
        outcome(&post_json(host, url, &body)?)
    }
}

fn outcome(response: &Response) -> Result<(), Failure> {
    let reply: Reply = match response.json("Telegram") {
        Ok(reply) => reply,
        Err(error) if response.is_success() => return Err(error.into()),
        // An error response that is not JSON probably comes from a proxy.
        Err(_) => return Err(response.error("Telegram", &response.text()).into()),
    };
    if reply.ok && response.is_success() {
        return Ok(());
    }
    let (status, description) = (response.status(), reply.description);
    let message = format!("Telegram answers {status}: {description}");
    if let Some(seconds) = reply.parameters.retry_after {
        return Err(Failure::Throttled(Throttle {
            message,
            retry_after_ms: Some(seconds.saturating_mul(1_000)),
        }));
    }
    let remedy = match (reply.parameters.migrate_to_chat_id, status) {
        (Some(id), _) => format!("change the setting `chat_id` to {id}"),
        (None, 401 | 404) => {
            "check the credential `token`, which has no `bot` before it".to_owned()
        }
        (None, 400 | 403) => "check `chat_id`, and that the bot may write to that chat".to_owned(),
        _ => return Err(response.error("Telegram", &description).into()),
    };
    Err(Failure::Permanent(format!("{message}; {remedy}")))
}
