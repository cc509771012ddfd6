//! The state of a site, for operators.

use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::health::Health;
use crate::site::Intent;

/// The state of a site, in one word.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SiteState {
    /// The site can serve the clients of its ISP lines.
    Up,
    /// The site is up again and soon serves its ISP lines again.
    Returning,
    /// A majority of the voters cannot reach the site.
    Down,
    /// The site's health is not known yet.
    Unknown,
    /// The site is handing its ISP lines over to other sites.
    Draining,
    /// An operator has forced the site up or down.
    Forced,
}

impl SiteState {
    /// All states.
    pub const ALL: [Self; 6] =
        [Self::Up, Self::Returning, Self::Down, Self::Unknown, Self::Draining, Self::Forced];

    /// The site state that follows from the operator's setting (automatic, draining or forced) and the site's health.
    pub fn of(intent: Intent, health: Health) -> Self {
        match (intent, health) {
            (Intent::ForcedUp | Intent::ForcedDown, _) => Self::Forced,
            (_, Health::Down) => Self::Down,
            (Intent::Draining, _) => Self::Draining,
            (_, Health::Returning { .. }) => Self::Returning,
            (_, Health::Pending | Health::Unknown) => Self::Unknown,
            (_, Health::Up) => Self::Up,
        }
    }

    /// The state's name in metrics, the same as in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Returning => "returning",
            Self::Down => "down",
            Self::Unknown => "unknown",
            Self::Draining => "draining",
            Self::Forced => "forced",
        }
    }

    /// Why a site is in this state. Empty if all is well.
    pub fn reason(self, intent: Intent) -> Message {
        match self {
            Self::Up => Message::default(),
            Self::Returning => message!(
                "line-up-again-must-stay-while",
                "it is up again, and must stay so for a while"
            ),
            Self::Down => message!(
                "line-majority-voters-cannot-reach",
                "a majority of the voters cannot reach it"
            ),
            Self::Unknown => {
                message!("line-voters-not-reported-yet", "the voters have not reported yet")
            }
            Self::Draining => message!("line-operator-drains-it", "an operator drains it"),
            Self::Forced if intent == Intent::ForcedUp => {
                message!("line-operator-forced-up", "an operator forced it up")
            }
            Self::Forced => message!("line-operator-forced-down", "an operator forced it down"),
        }
    }
}
