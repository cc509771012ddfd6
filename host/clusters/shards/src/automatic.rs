//! Automatic balancing of a cluster: when, with which policy, and how much at a time.

use portolan_types::{Message, age_ms, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::moves::Terms;

/// The settings for automatic balancing of a cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Automatic {
    /// The name of the balancing policy.
    pub policy: String,
    /// The settings of the balancing policy.
    #[serde(default = "no_settings")]
    pub settings: Value,
    /// The interval between two runs of the balancing policy, in seconds.
    #[serde(default = "Automatic::usual_interval")]
    pub interval_s: u64,
    /// The hours in which slots may move. If absent, slots may move at any time.
    #[serde(default)]
    pub hours: Option<Hours>,
    /// The largest number of slot migrations that one run of the balancing policy may plan.
    #[serde(default = "Automatic::usual_moves")]
    pub max_moves: u32,
    /// The largest number of slots that one run of the balancing policy may move.
    #[serde(default = "Automatic::usual_slots")]
    pub max_slots: u32,
    /// The largest number of bytes that one run of the balancing policy may move, as far as sizes are known.
    #[serde(default)]
    pub max_bytes: Option<u64>,
    /// The rate limit of each plan, in bytes per second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_bytes_per_s: Option<u64>,
}

fn no_settings() -> Value {
    Value::Object(serde_json::Map::new())
}

/// A range of hours of the day, in UTC. It may cross midnight, as from 22 to 6.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Hours {
    /// The first hour, 0 to 23.
    pub from: u8,
    /// The end of the range, 0 to 24. This hour is not included.
    pub to: u8,
}

impl Automatic {
    /// The shortest interval, in seconds.
    const SHORTEST: u64 = 10;

    /// Creates settings with the given policy and defaults for the rest.
    pub fn new(policy: String) -> Self {
        Self {
            policy,
            settings: no_settings(),
            interval_s: Self::usual_interval(),
            hours: None,
            max_moves: Self::usual_moves(),
            max_slots: Self::usual_slots(),
            max_bytes: None,
            max_bytes_per_s: None,
        }
    }

    fn usual_interval() -> u64 {
        3_600
    }

    fn usual_moves() -> u32 {
        8
    }

    fn usual_slots() -> u32 {
        1_024
    }

    /// Validates the settings. The error holds the name of the invalid field and the reason.
    pub fn check(&self) -> Result<(), (&'static str, Message)> {
        if self.interval_s < Self::SHORTEST {
            let text = message!(
                "cluster-is-below",
                "{interval_s} is below {shortest}",
                interval_s = self.interval_s,
                shortest = Self::SHORTEST
            );
            return Err(("interval_s", text));
        }
        match self.hours {
            Some(Hours { from, to }) if from > 23 || to > 24 || from == to => Err((
                "hours",
                message!(
                    "cluster-not-range-hours",
                    "from {from} to {to} is not a range of hours: write 22 and 6 for the night"
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Whether the cluster may be balanced now.
    pub fn is_due(&self, last_ms: u64, now_ms: u64) -> bool {
        self.is_within_hours(now_ms)
            && age_ms(last_ms, now_ms) >= self.interval_s.saturating_mul(1_000)
    }

    /// The terms of the schedule's plans. They accept no risk.
    pub(crate) fn terms(&self) -> Terms {
        Terms { max_bytes_per_s: self.max_bytes_per_s, ..Terms::default() }
    }

    /// Whether slots may move at this time.
    pub(crate) fn is_within_hours(&self, now_ms: u64) -> bool {
        let hour = now_ms / 3_600_000 % 24;
        self.hours.is_none_or(|Hours { from, to }| {
            let (from, to) = (u64::from(from), u64::from(to));
            if from < to { (from..to).contains(&hour) } else { hour >= from || hour < to }
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn automatic_balancing_is_due_only_within_its_hours() {
        let automatic = |hours: Value| -> Automatic {
            serde_json::from_value(json!({"policy": "even-slots", "hours": hours})).unwrap()
        };
        let at = |hour: u64| hour * 3_600_000 + 24 * 3_600_000;
        let night = automatic(json!({"from": 22, "to": 6}));
        let due = |automatic: &Automatic| {
            let hours = (0..24).filter(|hour| automatic.is_due(0, at(*hour)));
            hours.collect::<Vec<u64>>()
        };
        assert_eq!(due(&night), [0, 1, 2, 3, 4, 5, 22, 23]);
        assert_eq!(due(&automatic(json!({"from": 3, "to": 5}))), [3, 4]);
        assert_eq!(due(&automatic(Value::Null)).len(), 24);
        assert!(!night.is_due(at(1), at(1) + 3_599_000), "an hour later");

        night.check().unwrap();
        for hours in [(24, 1), (1, 25), (3, 3)] {
            let wrong = automatic(json!({"from": hours.0, "to": hours.1}));
            assert_eq!(wrong.check().unwrap_err().0, "hours");
        }
        let hasty: Automatic =
            serde_json::from_value(json!({"policy": "x", "interval_s": 1})).unwrap();
        assert_eq!(hasty.check().unwrap_err().0, "interval_s");
    }
}
