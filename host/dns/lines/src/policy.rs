//! The steering policy of a service: how operators configure it, what it proposes, and how it fares.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use portolan_dns::{Family, InvalidField, LineCode, SiteCode};
use portolan_types::{Document, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::figures::Amount;

/// From a second to a day. Milliseconds.
const HOLDS: RangeInclusive<u64> = 1_000..=86_400_000;
/// Every member keeps the settings of all services in memory. Bytes of JSON.
const MAX_SETTINGS: usize = 64 << 10;
/// Characters.
const MAX_NAME: usize = 64;

/// The plugin that proposes who serves the lines of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServicePolicy {
    /// The name of a steering policy.
    pub plugin: String,
    /// The plugin's settings.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub settings: Map<String, Value>,
    /// By site: how much it can carry, in the unit of the service's demand and load.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub capacity: BTreeMap<SiteCode, Amount>,
    /// After the policy has moved a line or changed its weights, only a failure moves it for this long. Milliseconds.
    #[serde(default = "standard_hold_ms")]
    pub hold_ms: u64,
}

/// As long as clients keep an answer with the default TTL.
fn standard_hold_ms() -> u64 {
    60_000
}

impl ServicePolicy {
    pub(crate) fn check(&self) -> Result<(), InvalidField> {
        let (hold_ms, least, most) = (self.hold_ms, HOLDS.start(), HOLDS.end());
        let is_plain = |it: char| it.is_ascii_graphic();
        let (at, sentence) =
            if !(1..=MAX_NAME).contains(&self.plugin.len()) || !self.plugin.chars().all(is_plain) {
                let sentence = message!(
                    "line-not-name-plugin",
                    "is not the name of a plugin; `portolan plugin list` shows them"
                );
                ("policy.plugin", sentence.to_owned())
            } else if !HOLDS.contains(&hold_ms) {
                let sentence = message!(
                    "line-is-not-between-and-hold-ms-least",
                    "{hold_ms} is not between {least} and {most}"
                );
                ("policy.hold_ms", sentence)
            } else if Value::from(self.settings.clone()).to_string().len() > MAX_SETTINGS {
                let sentence = message!(
                    "line-more-than-bytes-json",
                    "have more than {MAX_SETTINGS} bytes as JSON"
                );
                ("policy.settings", sentence)
            } else {
                return Ok(());
            };
        Err(InvalidField::new(at, sentence))
    }
}

/// The last word of a service's policy. It may be older than the health that a decision is based on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Advice {
    /// It has not answered this leader yet. Lines stay where it has put them, as long as those sites are healthy.
    #[default]
    Pending,
    /// It has failed, so the built-in rule decides.
    Failed,
    /// What it proposes, by line and family.
    Given(BTreeMap<LineCode, BTreeMap<Family, Proposed>>),
}

/// Who a policy wants to serve a line in one family.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposed {
    pub(crate) sites: BTreeSet<SiteCode>,
    /// As in [`Steered::weights`].
    pub(crate) weights: BTreeMap<SiteCode, u32>,
    pub(crate) reason: Message,
}

/// Marks an owner that a policy has chosen or confirmed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Steered {
    /// The weights of its sites. Empty if it has one site, or if the weights of the built-in rule count.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub weights: BTreeMap<SiteCode, u32>,
    /// When the policy made the last move; none if a failure made it, or the built-in rule. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved_ms: Option<u64>,
}

/// How the last call of a service's policy went. It is stored only while there is something to tell.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PolicyStatus {
    /// Why the built-in rule decides in its place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Message>,
    /// Since when it has been failing. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failing_since_ms: Option<u64>,
    /// What it wants the operator to know.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Message>,
}

impl Document for PolicyStatus {}
