//! The daemon's options for managing database clusters, and the settings that an operator can change for each cluster.

use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::Duration;

use portolan_engine::{EngineKind, SlotSet};
use portolan_types::{Message, ToMessage, message};
use schemars::JsonSchema;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::names::Name;

/// How far a replica may be behind its master and still replace it automatically.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, JsonSchema)]
#[schemars(with = "serde_json::Value", extend("type" = ["integer", "string"]))]
pub enum MaxLag {
    /// A limit that fits ordinary replication lag: 10,000 writes of Kvrocks, 1 MiB of Redis and Valkey.
    #[default]
    Auto,
    /// No limit: an old copy is better than none.
    Off,
    /// A replica may lag by at most this much: a number of writes for Kvrocks, or of bytes for Redis and Valkey.
    Most(u64),
}

impl MaxLag {
    /// The limit for this kind of server; none if there is no limit.
    pub fn of(self, kind: EngineKind) -> Option<u64> {
        match (self, kind) {
            (Self::Off, _) => None,
            (Self::Most(most), _) => Some(most),
            (Self::Auto, EngineKind::Kvrocks) => Some(10_000),
            (Self::Auto, EngineKind::Redis) => Some(1 << 20),
        }
    }
}

/// The error for a text that cannot be parsed as a [`MaxLag`].
#[derive(Debug, thiserror::Error, ToMessage)]
#[error("{0:?} is neither a number nor one of the words `auto` and `off`")]
#[message("cluster-neither-number-nor-one-words", name)]
pub struct InvalidLag(String);

impl FromStr for MaxLag {
    type Err = InvalidLag;

    fn from_str(text: &str) -> Result<Self, InvalidLag> {
        match text {
            "auto" => Ok(Self::Auto),
            "off" => Ok(Self::Off),
            number => number.parse().map(Self::Most).map_err(|_| InvalidLag(text.into())),
        }
    }
}

impl Serialize for MaxLag {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Auto => serializer.serialize_str("auto"),
            Self::Off => serializer.serialize_str("off"),
            Self::Most(most) => serializer.serialize_u64(*most),
        }
    }
}

impl<'de> Deserialize<'de> for MaxLag {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged, expecting = "a number, `auto` or `off`")]
        enum Written {
            Number(u64),
            Word(String),
        }
        match Written::deserialize(deserializer)? {
            Written::Number(most) => Ok(Self::Most(most)),
            Written::Word(word) => word.parse().map_err(D::Error::custom),
        }
    }
}

/// The options of sharded clusters. Every number has its unit in its name or is a count.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ShardsOptions {
    /// How often every node is probed, in milliseconds.
    pub probe_interval_ms: u64,
    /// How long a probe waits for an answer, in milliseconds.
    pub probe_timeout_ms: u64,
    /// A master is replaced after this many unanswered probes in a row, if a majority of the voters cannot reach it
    /// either. With the default probe options, a master that may only be stalled gets at least 5 seconds. It gets 10 if
    /// it still accepts connections.
    pub failover_after: u32,
    /// No automatic failover while more than this percentage of a cluster's nodes does not answer: that
    /// points to a network failure. Applies to clusters of more than 10 nodes.
    pub safe_mode_percent: u32,
    /// Whether masters that are down are replaced automatically, or only reported.
    pub automatic_failover: bool,
    /// How far a replica may be behind the last known state of its master and still replace it automatically:
    /// a number of writes (Kvrocks) or bytes (Redis, Valkey), `off` or `auto`.
    pub failover_max_lag: MaxLag,
    /// How long automatic balancing leaves a slot alone after it has moved, in milliseconds.
    pub move_cool_down_ms: u64,
    /// No move of slots may leave a node of its target shard above this percentage of its memory limit or its disk.
    pub max_fill_percent: u32,
}

impl Default for ShardsOptions {
    fn default() -> Self {
        Self {
            probe_interval_ms: 1_000,
            probe_timeout_ms: 1_000,
            failover_after: 3,
            safe_mode_percent: 60,
            automatic_failover: true,
            failover_max_lag: MaxLag::Auto,
            move_cool_down_ms: 600_000,
            max_fill_percent: 90,
        }
    }
}

/// The settings in which one cluster differs from the daemon's options. The daemon's option applies where a setting is
/// absent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ClusterSettings {
    /// How often every node is probed, in milliseconds. Overrides [`ShardsOptions::probe_interval_ms`].
    pub probe_interval_ms: Option<u64>,
    /// How long a probe waits for an answer, in milliseconds. Overrides [`ShardsOptions::probe_timeout_ms`].
    pub probe_timeout_ms: Option<u64>,
    /// After how many unanswered probes in a row a master is replaced. Overrides [`ShardsOptions::failover_after`].
    pub failover_after: Option<u32>,
    /// Automatic failover stops when more than this percentage of the nodes do not answer. Overrides
    /// [`ShardsOptions::safe_mode_percent`].
    pub safe_mode_percent: Option<u32>,
    /// Whether masters that are down are replaced automatically. Overrides [`ShardsOptions::automatic_failover`].
    pub automatic_failover: Option<bool>,
    /// How far a replica may be behind and still replace its master automatically. Overrides
    /// [`ShardsOptions::failover_max_lag`].
    pub failover_max_lag: Option<MaxLag>,
    /// How long automatic balancing leaves a moved slot alone, in milliseconds. Overrides
    /// [`ShardsOptions::move_cool_down_ms`].
    pub move_cool_down_ms: Option<u64>,
    /// The percentage of its memory limit or disk above which no move may leave a node. Overrides
    /// [`ShardsOptions::max_fill_percent`].
    pub max_fill_percent: Option<u32>,
    /// Whether the cluster is a cache, so that slots may move to a node that has to evict keys for them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub accept_evictions: bool,
    /// Slots that rebalancing never moves.
    pub excluded_slots: SlotSet,
    /// The site that a failover prefers among replicas with the same data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home_site: Option<String>,
    /// The name by which clients know a replica set at the Sentinel port, if it differs from the cluster's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sentinel_name: Option<String>,
    /// Lets Portolan set `min-replicas-to-write` up to this number at masters of Redis or Valkey, so that a
    /// master that is cut off stops taking writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_replicas_to_write: Option<u32>,
    /// Whether Portolan may add a function library to a replica set's data, by which it recognises a server that has
    /// lost its settings. True if left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mark_data: Option<bool>,
    /// How far a replica may be behind and still get readers; written like `failover_max_lag`, and `auto` if left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replica_max_lag: Option<MaxLag>,
    /// The ways in which replicas may differ from their masters: names of settings, or `users`, `modules`, `commands`
    /// or `version`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub accepted_differences: BTreeSet<String>,
}

impl ClusterSettings {
    /// Validates the settings. The error holds the name of the invalid field and the reason.
    pub fn check(&self) -> Result<(), (&'static str, Message)> {
        let within = |field, value: Option<u64>, least: u64, most: u64| match value {
            Some(value) if !(least..=most).contains(&value) => Err((
                field,
                message!("cluster-is-not-from-to", "{value} is not from {least} to {most}"),
            )),
            _ => Ok(()),
        };
        for (field, name) in
            [("home_site", &self.home_site), ("sentinel_name", &self.sentinel_name)]
        {
            name.as_deref()
                .map(str::parse::<Name>)
                .transpose()
                .map_err(|error| (field, error.to_message()))?;
        }
        within("min_replicas_to_write", self.min_replicas_to_write.map(u64::from), 0, 100)?;
        let accepted = &self.accepted_differences;
        within("accepted_differences", Some(accepted.len() as u64), 0, 100)?;
        let is_name = |it: &String| {
            let is_allowed = |byte: u8| {
                byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_.".contains(&byte)
            };
            (1..=100).contains(&it.len()) && it.bytes().all(is_allowed)
        };
        if !accepted.iter().all(is_name) {
            let reason = message!(
                "cluster-takes-names-lower-case-portolan",
                "takes names in lower case, as `portolan site check` shows them"
            );
            return Err(("accepted_differences", reason.to_owned()));
        }
        within("probe_interval_ms", self.probe_interval_ms, 100, 3_600_000)?;
        within("probe_timeout_ms", self.probe_timeout_ms, 10, 60_000)?;
        within("failover_after", self.failover_after.map(u64::from), 1, 1_000)?;
        let percent = self.safe_mode_percent.map(u64::from);
        within("safe_mode_percent", percent, 0, 100)?;
        let percent = self.max_fill_percent.map(u64::from);
        within("max_fill_percent", percent, 1, 100)
    }
}

impl ShardsOptions {
    /// The options with one cluster's settings applied.
    pub fn with(&self, settings: &ClusterSettings) -> Self {
        Self {
            probe_interval_ms: settings.probe_interval_ms.unwrap_or(self.probe_interval_ms),
            probe_timeout_ms: settings.probe_timeout_ms.unwrap_or(self.probe_timeout_ms),
            failover_after: settings.failover_after.unwrap_or(self.failover_after),
            safe_mode_percent: settings.safe_mode_percent.unwrap_or(self.safe_mode_percent),
            automatic_failover: settings.automatic_failover.unwrap_or(self.automatic_failover),
            failover_max_lag: settings.failover_max_lag.unwrap_or(self.failover_max_lag),
            move_cool_down_ms: settings.move_cool_down_ms.unwrap_or(self.move_cool_down_ms),
            max_fill_percent: settings.max_fill_percent.unwrap_or(self.max_fill_percent),
        }
    }

    /// How often every node is probed.
    pub fn probe_interval(&self) -> Duration {
        Duration::from_millis(self.probe_interval_ms.max(10))
    }

    /// How long a probe waits for an answer.
    pub fn probe_timeout(&self) -> Duration {
        Duration::from_millis(self.probe_timeout_ms.max(10))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lag_is_a_number_or_a_word() {
        for (text, lag) in
            [("\"auto\"", MaxLag::Auto), ("\"off\"", MaxLag::Off), ("500", MaxLag::Most(500))]
        {
            assert_eq!(serde_json::from_str::<MaxLag>(text).unwrap(), lag);
            assert_eq!(serde_json::to_string(&lag).unwrap(), text);
        }
        let wrong = serde_json::from_str::<MaxLag>("\"much\"").unwrap_err();
        assert!(wrong.to_string().contains("neither a number"), "{wrong}");
        assert_eq!(MaxLag::Off.of(EngineKind::Kvrocks), None);
        assert_eq!(MaxLag::Most(5).of(EngineKind::Redis), Some(5));
    }
}
