//! The messages that webhooks get.

use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

/// Something that is wrong. Its kind and subject together identify it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// The kind, as one word: `site-down`.
    pub kind: String,
    /// What it concerns, for example the name of a site or a zone.
    pub subject: String,
    /// A description, in one sentence.
    pub summary: String,
    /// When it began, in milliseconds since 1970.
    pub since_ms: u64,
}

/// Whether a condition is open or resolved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MessageState {
    /// The condition is open.
    Firing,
    /// The condition is resolved.
    Resolved,
}

/// One event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alert {
    /// Whether the condition is open or resolved.
    pub state: MessageState,
    /// The condition; a resolved one as it was last seen.
    pub condition: Condition,
}

impl MessageState {
    /// The state as a word.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Firing => "firing",
            Self::Resolved => "resolved",
        }
    }
}

impl Condition {
    /// When the condition began, in UTC: `2026-02-03T04:05:06Z`.
    pub(crate) fn since(&self) -> String {
        // The end of the year 9999. Later times have no RFC 3339 format.
        const LATEST_MS: u64 = 253_402_300_799_999;
        let since = UNIX_EPOCH + Duration::from_millis(self.since_ms.min(LATEST_MS));
        humantime::format_rfc3339_seconds(since).to_string()
    }
}
