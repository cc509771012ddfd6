//! The messages that webhooks get.

use std::time::{Duration, UNIX_EPOCH};

use chrono::{DateTime, SecondsFormat};
use chrono_tz::Tz;
use portolan_translations::Language;
use portolan_types::Severity;
use serde::{Deserialize, Serialize};

/// Something that is wrong. Its kind and subject together identify it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// The kind, as one word: `site-down`.
    pub kind: String,
    /// What the problem concerns, for example the name of a site or a zone.
    pub subject: String,
    /// A description, in one sentence.
    pub summary: String,
    /// When the problem began, in milliseconds since 1970.
    pub since_ms: u64,
}

/// Whether the problem that a message reports still exists or is resolved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MessageState {
    /// The problem still exists.
    Firing,
    /// The problem has ended.
    Resolved,
}

/// A message that a condition is firing or resolved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alert {
    /// Whether the problem still exists or is resolved.
    pub state: MessageState,
    /// The problem that the message reports. A resolved problem is shown as it was last seen.
    pub condition: Condition,
    pub context: Context,
}

/// The data that an alert message needs besides the alarm itself: group name, console link, incident details, language
/// and time zone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Context {
    /// The name of the group.
    pub group: String,
    /// The URL of the group's web console, such as `https://portolan.example.com`.
    pub console: String,
    /// The number of the incident that the message is about.
    pub incident: Option<u64>,
    /// The problem's impact on users, if the message's summary does not already state it.
    pub headline: Option<String>,
    pub severity: Severity,
    /// Lines that say what is still wrong, and what was done.
    pub details: Vec<String>,
    pub language: Language,
    pub time_zone: Option<Tz>,
}

impl Context {
    /// The console's URL for the incident, or else for the overview. Empty if no console is known.
    pub(crate) fn link(&self) -> String {
        match (self.console.trim_end_matches('/'), self.incident) {
            ("", _) => String::new(),
            (console, Some(number)) => format!("{console}/ui/incident?number={number}"),
            (console, None) => format!("{console}/ui/"),
        }
    }
}

impl Alert {
    /// Creates an alert with a default context: no group name, link or details.
    pub fn new(state: MessageState, condition: Condition) -> Self {
        Self { state, condition, context: Context::default() }
    }

    /// The first line of the message: the headline, or else the condition's summary.
    pub(crate) fn headline(&self) -> &str {
        self.context.headline.as_deref().unwrap_or(&self.condition.summary)
    }

    /// When the condition began, in the webhook's time zone: `2026-02-03T12:05:06+08:00`.
    pub(crate) fn local_since(&self) -> String {
        let utc = self.condition.since();
        match (self.context.time_zone, DateTime::parse_from_rfc3339(&utc)) {
            (Some(zone), Ok(time)) => {
                time.with_timezone(&zone).to_rfc3339_opts(SecondsFormat::Secs, true)
            }
            _ => utc,
        }
    }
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
