//! Portolan notifier for WeCom's group robots.

use portolan_plugin::credentials::{Encoding, Part};
use portolan_plugin::http::Response;
use portolan_plugin::notify::{
    Failure, Notification, Notifier, Pace, Service, State, Throttle, post_json, shortened,
};
use portolan_plugin::{Endpoint, Host};
use serde::Deserialize;
use serde_json::json;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_notifier!(Wecom);

const MAX_TEXT_BYTES: u32 = 2_048;

const BUSY: i64 = -1;
const TOO_FREQUENT: i64 = 45_009;
const TOO_CONCURRENT: i64 = 45_033;
const UNKNOWN_ROBOT: i64 = 93_000;
/// How long to wait after WeCom's rate limit is hit. WeCom gives no wait time, but counts messages per minute.
const WINDOW_MS: u32 = 60_000;

/// The notifier for the robot of one WeCom group.
struct Wecom {
    endpoint: Endpoint,
    settings: Settings,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Settings {
    mention_users: Vec<String>,
    mention_mobiles: Vec<String>,
    endpoint: Option<String>,
}

/// WeCom's reply. Errors also come with HTTP status 200, so `errcode` decides.
#[derive(Deserialize)]
struct Reply {
    errcode: i64,
    #[serde(default)]
    errmsg: String,
}

impl Notifier for Wecom {
    type Settings = Settings;

    fn new(mut settings: Settings) -> Result<Self, Failure> {
        let endpoint = Endpoint::of(settings.endpoint.take(), "qyapi.weixin.qq.com")?;
        Ok(Self { endpoint, settings })
    }

    fn describe(&self) -> Service {
        Service {
            grouped: true,
            // This pace sends at most 15 messages a minute. WeCom allows a robot 20.
            pace: Some(Pace { burst: 5, interval_ms: 6_000, scope: String::new() }),
            max_text_bytes: Some(MAX_TEXT_BYTES),
        }
    }

    fn deliver(&self, host: &dyn Host, notification: &Notification) -> Result<(), Failure> {
        // Break up `<@`, because `<@userid>` is a mention even in plain text and cannot be escaped.
        let content = notification.text.replace("<@", "< @");
        let mut text = json!({"content": shortened(&content, MAX_TEXT_BYTES as usize)});
        for (field, people) in [
            ("mentioned_list", &self.settings.mention_users),
            ("mentioned_mobile_list", &self.settings.mention_mobiles),
        ] {
            if notification.state == State::Firing && !people.is_empty() {
                text[field] = json!(people);
            }
        }
        let url = vec![
            Part::Text(format!("{}/cgi-bin/webhook/send?key=", self.endpoint.origin)),
            Part::secret("key", Encoding::Form),
        ];
        let body = json!({"msgtype": "text", "text": text});
        outcome(&post_json(host, url, &body)?)
    }
}

fn outcome(response: &Response) -> Result<(), Failure> {
    if !response.is_success() {
        return Err(response.error("WeCom", &response.text()).into());
    }
    let Reply { errcode, errmsg } = response.json("WeCom")?;
    let message = format!("WeCom answers with error {errcode}: {errmsg}");
    Err(match errcode {
        0 => return Ok(()),
        BUSY => Failure::Transient(message),
        TOO_FREQUENT | TOO_CONCURRENT => Failure::Throttled(Throttle {
            message,
            retry_after_ms: (errcode == TOO_FREQUENT).then_some(WINDOW_MS),
        }),
        UNKNOWN_ROBOT => Failure::Permanent(format!(
            "{message}; check that the robot is still in its group, and that the credential `key` is only what \
             follows `key=` in its URL"
        )),
        _ => Failure::Permanent(message),
    })
}
