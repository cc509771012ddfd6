//! Whether Portolan manages something, or only watches it.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use schemars::JsonSchema;
use serde::de::IntoDeserializer as _;
use serde::{Deserialize, Serialize};

use crate::{Message, message};

/// Whether Portolan may change a cluster, a zone or a site resource.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "ControlMode")]
pub enum Mode {
    /// Portolan carries out what it decides.
    #[default]
    Manage,
    /// Portolan records what it would have done, and changes nothing.
    Watch,
}

impl Mode {
    /// `Watch` if `is_watched`, otherwise `Manage`.
    pub fn of(is_watched: bool) -> Self {
        if is_watched { Self::Watch } else { Self::Manage }
    }

    /// In watch-only mode, appends "(Portolan only watches)" to the text of an event or a reported problem.
    pub fn mark(self, text: Message) -> Message {
        match self {
            Self::Manage => text,
            Self::Watch => message!("mode-only-watched", "{text} (Portolan only watches)"),
        }
    }
}

impl FromStr for Mode {
    type Err = serde::de::value::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::deserialize(text.into_deserializer())
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The request that switches between managing something and only watching it.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ModeChange {
    /// The new mode.
    pub mode: Mode,
}

/// Formats a duration as seconds with one decimal, such as `1.4`, for the reports of watch mode.
pub fn seconds(time: Duration) -> String {
    format!("{:.1}", time.as_secs_f64())
}
