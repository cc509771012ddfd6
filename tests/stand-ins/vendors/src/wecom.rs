//! A stand-in for a group robot of WeCom.
//!
//! *Documented* is what WeCom's page on group robots says (document 91770), as copies of it in public repositories
//! have it. *Quoted* is an answer that other projects have in their tests. Nothing was recorded from the service.

use std::sync::Mutex;

use async_trait::async_trait;
use serde_json::{Value, json};

use crate::front::{Answer, Call, Service};

/// Documented.
const MAX_CONTENT_BYTES: usize = 2_048;

/// A robot and its group.
#[derive(Default)]
pub struct Wecom(Mutex<Vec<WecomMessage>>);

/// A message in the group.
#[derive(Clone, Debug)]
pub struct WecomMessage {
    /// Its text.
    pub content: String,
    /// Whom it calls.
    pub mentions: Vec<String>,
}

impl Wecom {
    /// The robot's key.
    pub const KEY: &str = "0f8c2d1e-the-key-of-a-test-robot";

    /// The messages so far.
    pub fn messages(&self) -> Vec<WecomMessage> {
        self.0.lock().unwrap().clone()
    }
}

fn reply(errcode: i64, errmsg: &str) -> Answer {
    Answer::json(200, &json!({"errcode": errcode, "errmsg": errmsg}))
}

#[async_trait]
impl Service for Wecom {
    async fn answer(&self, _: &str, call: &Call) -> Answer {
        // The URL is documented, and the answer is quoted.
        if call.path != "/cgi-bin/webhook/send" || call.query != format!("key={}", Self::KEY) {
            return reply(93_000, "invalid webhook url");
        }
        let body: Value = serde_json::from_slice(&call.body).unwrap_or_default();
        let content = body["text"]["content"].as_str().unwrap_or_default();
        // This answer is a guess.
        if body["msgtype"] != "text" || !(1..=MAX_CONTENT_BYTES).contains(&content.len()) {
            return reply(40_058, "invalid text.content");
        }
        // Documented: both lists, and `<@userid>` in the content.
        let lists =
            ["mentioned_list", "mentioned_mobile_list"].map(|it| body["text"][it].as_array());
        let listed = lists.into_iter().flatten().flatten().filter_map(Value::as_str);
        let inline = content.split("<@").skip(1).filter_map(|it| Some(it.split_once('>')?.0));
        self.0.lock().unwrap().push(WecomMessage {
            content: content.to_owned(),
            mentions: listed.chain(inline).map(str::to_owned).collect(),
        });
        // Quoted.
        reply(0, "ok")
    }

    /// Quoted. The limit of 20 messages a minute is documented.
    fn throttled(&self, _: Option<u32>) -> Answer {
        reply(45_009, "api freq out of limit")
    }
}
