//! The languages into which the console and the webhooks translate [messages](portolan_types::Message).

#![forbid(unsafe_code)]

mod chinese;
#[cfg(test)]
mod tests;

use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::chinese::{BEGINS_FOREIGN, ENDS_FOREIGN, translate, translate_text};

/// A language that messages can be shown in.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Language {
    /// English.
    #[default]
    #[serde(rename = "en")]
    English,
    /// Simplified Chinese.
    #[serde(rename = "zh")]
    Chinese,
}

impl Language {
    /// Chooses the best supported language for an `Accept-Language` header (RFC 9110, 12.5.4).
    pub fn choose(accepted: &str) -> Self {
        let mut best = (Self::English, 0.0);
        for range in accepted.to_ascii_lowercase().replace(' ', "").split(',') {
            let (tag, weight) = range.split_once(";q=").unwrap_or((range, "1"));
            let language = match tag.split('-').next() {
                Some("en") => Self::English,
                Some("zh") => Self::Chinese,
                _ => continue,
            };
            let weight = weight.parse().unwrap_or(0.0);
            if weight > best.1 {
                best = (language, weight);
            }
        }
        best.0
    }

    /// The language's tag for the HTML `lang` attribute.
    pub fn tag(self) -> &'static str {
        match self {
            Self::English => "en",
            Self::Chinese => "zh-Hans",
        }
    }

    pub fn is_english(&self) -> bool {
        *self == Self::English
    }

    /// Renders a message as plain text in this language.
    pub fn say(self, message: &Message) -> String {
        match self {
            Self::English => message.to_string(),
            Self::Chinese => translate(message).replace([BEGINS_FOREIGN, ENDS_FOREIGN], ""),
        }
    }
}
