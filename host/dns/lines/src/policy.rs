//! The steering policy of a service: its configuration, its proposals, and the status of its last call.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use portolan_dns::{Family, InvalidField, LineCode, SiteCode};
use portolan_types::{Document, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::figures::Amount;

/// The allowed range of `hold_ms`: from one second to one day.
const HOLDS: RangeInclusive<u64> = 1_000..=86_400_000;
/// The size limit of a policy's settings, in bytes of JSON. Every member keeps the settings of all services in memory.
const MAX_SETTINGS: usize = 64 << 10;
/// The length limit of a policy plugin's name, in characters.
const MAX_NAME: usize = 64;

/// The plugin that proposes which sites serve the lines of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServicePolicy {
    /// The name of the policy plugin, which proposes the sites that serve each ISP line.
    pub plugin: String,
    /// The plugin's settings.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub settings: Map<String, Value>,
    /// The capacity of each site, in the same unit as the demand and load that are reported for the service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub capacity: BTreeMap<SiteCode, Amount>,
    /// How long an ISP line stays as it is after the policy plugin has moved it or changed its sites' weights. Only a
    /// failure can move the line sooner. Milliseconds.
    #[serde(default = "standard_hold_ms")]
    pub hold_ms: u64,
}

/// The default `hold_ms`: as long as clients cache an answer with the default TTL.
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

/// The latest proposal from a service's policy plugin. It says which sites should serve each ISP line. It may be older
/// than the site health data that is used with it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Advice {
    /// The current Raft leader has no answer from the policy plugin yet. ISP lines stay at the sites that the plugin
    /// chose earlier, as long as those sites are healthy.
    #[default]
    Pending,
    /// The policy plugin has failed, so the built-in ranking of sites decides which site serves each ISP line.
    Failed,
    /// The sites that the policy plugin proposes, by ISP line and address family.
    Given(BTreeMap<LineCode, BTreeMap<Family, Proposed>>),
}

/// The sites that a policy plugin proposes for one ISP line in one address family.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposed {
    pub(crate) sites: BTreeSet<SiteCode>,
    /// The proposed weights of the sites, as in [`Steered::weights`].
    pub(crate) weights: BTreeMap<SiteCode, u32>,
    pub(crate) reason: Message,
}

/// Present on a line's assignment to sites if a policy plugin has chosen or confirmed those sites.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Steered {
    /// The weights that the policy plugin gave the sites that serve the ISP line. Empty if there is only one site, or
    /// if the sites' configured weights apply.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub weights: BTreeMap<SiteCode, u32>,
    /// When the policy plugin last moved the ISP line to other sites, in milliseconds since 1970. `None` if a failure
    /// or the built-in ranking of sites caused the last move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved_ms: Option<u64>,
}

/// The outcome of the last call of a service's policy. It is stored only while there is a failure or a warning.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PolicyStatus {
    /// Why the policy plugin failed, so that the built-in ranking of sites decides instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Message>,
    /// Since when the policy has been failing. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failing_since_ms: Option<u64>,
    /// The policy's warnings for the operator.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Message>,
}

impl Document for PolicyStatus {}
