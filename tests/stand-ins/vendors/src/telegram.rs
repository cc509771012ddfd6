//! A stand-in for `sendMessage` of Telegram's Bot API.
//!
//! *Documented* is what the Bot API's reference and TDLib's schema say, as client libraries repeat it. *Quoted* is an
//! answer that other projects have in their tests. Nothing was recorded from the service.

use std::sync::Mutex;

use async_trait::async_trait;
use serde_json::{Value, json};

use crate::front::{Answer, Call, Service};

/// Documented.
const MAX_CHARACTERS: usize = 4_096;

/// A bot, and a group that it is in.
#[derive(Default)]
pub struct Telegram(Mutex<Vec<TelegramMessage>>);

/// A message in the group.
#[derive(Clone, Debug)]
pub struct TelegramMessage {
    /// Its text.
    pub text: String,
    /// Whether Telegram finds no markup, mention or link in it.
    pub is_inert: bool,
}

impl Telegram {
    /// The bot's token.
    pub const TOKEN: &str = "123456:the-token_of-a-test-bot";
    /// The id of the group.
    pub const CHAT: &str = "-1001234567890";
    /// Its id before it became a supergroup.
    pub const FORMER_CHAT: &str = "-4567890";

    /// The messages so far.
    pub fn messages(&self) -> Vec<TelegramMessage> {
        self.0.lock().unwrap().clone()
    }
}

/// The form is documented.
fn error(status: u16, description: &str, parameters: &Value) -> Answer {
    let mut body = json!({"ok": false, "error_code": status, "description": description});
    if !parameters.is_null() {
        body["parameters"] = parameters.clone();
    }
    Answer::json(status, &body)
}

#[async_trait]
impl Service for Telegram {
    async fn answer(&self, _: &str, call: &Call) -> Answer {
        // Quoted.
        if call.path != format!("/bot{}/sendMessage", Self::TOKEN) {
            return error(401, "Unauthorized", &Value::Null);
        }
        let body: Value = serde_json::from_slice(&call.body).unwrap_or_default();
        let text = body["text"].as_str().unwrap_or_default();
        let length = text.encode_utf16().count();
        // `migrate_to_chat_id` is documented. The descriptions are guesses.
        if body["chat_id"] == Self::FORMER_CHAT {
            let parameters = json!({"migrate_to_chat_id": Self::CHAT.parse::<i64>().unwrap()});
            return error(
                400,
                "Bad Request: group chat was upgraded to a supergroup chat",
                &parameters,
            );
        }
        if body["chat_id"] != Self::CHAT {
            return error(400, "Bad Request: chat not found", &Value::Null);
        }
        if !(1..=MAX_CHARACTERS).contains(&length) {
            return error(400, "Bad Request: message is too long", &Value::Null);
        }
        // Documented: entities count units of UTF-16, and `pre` contains no others. That this keeps Telegram from
        // finding its own there is a guess.
        let block = json!([{"type": "pre", "offset": 0, "length": length}]);
        self.0.lock().unwrap().push(TelegramMessage {
            text: text.to_owned(),
            is_inert: body["entities"] == block && body["parse_mode"].is_null(),
        });
        Answer::json(200, &json!({"ok": true, "result": {"message_id": 1, "text": text}}))
    }

    /// Quoted.
    fn throttled(&self, seconds: Option<u32>) -> Answer {
        let seconds = seconds.unwrap_or(1);
        let description = format!("Too Many Requests: retry after {seconds}");
        error(429, &description, &json!({"retry_after": seconds}))
    }
}
