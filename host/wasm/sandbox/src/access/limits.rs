//! The limits that an operator sets for one binding (a plugin with its settings and credentials).

use portolan_types::message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::AccessError;
use crate::{LimitAsks, Limits};

/// The highest time limit that an operator may set for a plugin's calls, because a running call counts against the
/// daemon's limit on concurrent calls.
const LONGEST_MS: u64 = 300_000;
const MOST_REQUESTS: u64 = 10_000;
const LEAST_MEMORY: u64 = 1 << 20;
const MOST_BYTES: u64 = 4 << 30;

/// Limits for each call of a plugin on behalf of one DNS account, webhook or the like. They override the member's
/// options of the same names. Time and request limits may be higher than those options. Byte limits can only be
/// lowered, because they protect the member's memory. A lower limit in the plugin's manifest still applies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BindingLimits {
    /// The total time of a call. Milliseconds, up to 300,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u64>,
    /// The time for the whole response to one request. Milliseconds, up to 300,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_ms: Option<u64>,
    /// The maximum number of HTTP requests and DNS messages in one call, up to 10,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<u32>,
    /// The maximum total size of all requests in one call, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent_bytes: Option<usize>,
    /// The maximum total size of all responses in one call, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub received_bytes: Option<usize>,
    /// The maximum size of the plugin's memory, in bytes. At least 1 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<usize>,
}

impl BindingLimits {
    /// Whether no limit is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn check(&self) -> Result<(), AccessError> {
        let bytes = |limit: Option<usize>| limit.map(|it| it as u64);
        let ranges = [
            ("deadline_ms", self.deadline_ms, 1, LONGEST_MS),
            ("request_ms", self.request_ms, 1, LONGEST_MS),
            ("requests", self.requests.map(u64::from), 1, MOST_REQUESTS),
            ("sent_bytes", bytes(self.sent_bytes), 1, MOST_BYTES),
            ("received_bytes", bytes(self.received_bytes), 1, MOST_BYTES),
            ("memory_bytes", bytes(self.memory_bytes), LEAST_MEMORY, MOST_BYTES),
        ];
        for (name, value, least, most) in ranges {
            if value.is_some_and(|value| !(least..=most).contains(&value)) {
                let reason = message!("plugin-must-be-from-to", "must be from {least} to {most}");
                return Err(AccessError::new(format!("limits.{name}"), reason));
            }
        }
        Ok(())
    }

    /// Applies the limits that an operator has set for this use of a plugin. They override the defaults in `usual`. The
    /// deadline and the number of requests cannot be set above `asks`, the values that the plugin's manifest requests.
    pub(crate) fn apply(&self, usual: &Limits, asks: &LimitAsks) -> Limits {
        fn instead<T: Ord + Copy>(own: Option<T>, usual: T, asked: Option<T>) -> T {
            own.map_or(usual, |own| asked.map_or(own, |asked| own.min(asked)))
        }
        let lower = |own: Option<usize>, usual: usize| own.map_or(usual, |own| own.min(usual));
        Limits {
            deadline_ms: instead(self.deadline_ms, usual.deadline_ms, asks.deadline_ms),
            requests: instead(self.requests, usual.requests, asks.requests),
            sent_bytes: lower(self.sent_bytes, usual.sent_bytes),
            received_bytes: lower(self.received_bytes, usual.received_bytes),
            memory_bytes: lower(self.memory_bytes, usual.memory_bytes),
            ..usual.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SandboxOptions;

    #[test]
    fn a_binding_raises_time_and_requests_but_not_bytes_and_not_above_the_manifest() {
        let asks = LimitAsks { requests: Some(700), ..LimitAsks::default() };
        let usual = SandboxOptions::default().limits(&asks);
        let own = BindingLimits {
            deadline_ms: Some(90_000),
            requests: Some(900),
            sent_bytes: Some(10),
            memory_bytes: Some(1 << 30),
            ..BindingLimits::default()
        };
        let expected =
            Limits { deadline_ms: 90_000, requests: 700, sent_bytes: 10, ..usual.clone() };
        assert_eq!(own.apply(&usual, &asks), expected);
    }
}
