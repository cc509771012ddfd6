//! A quota, as a vendor publishes it.

use std::num::NonZeroU32;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// At most `requests` in any window of `seconds`, or on average if there is a `burst`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rate {
    /// The number of requests.
    pub requests: NonZeroU32,
    /// The length of the window.
    pub seconds: NonZeroU32,
    /// For a service with a token bucket: how many requests it holds. They return one by one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub burst: Option<NonZeroU32>,
}

/// The quota of one kind of HTTP request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KindRate {
    /// The method of such requests; any if it is left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// A part of their URLs, with the query.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub url_has: String,
    /// The quota.
    pub rate: Rate,
}

impl KindRate {
    pub fn has_method(&self, method: &str) -> bool {
        self.method.as_ref().is_none_or(|it| it.eq_ignore_ascii_case(method))
    }
}

/// The operator's own limit per second if there is one, otherwise the rates in the manifest.
pub fn rates(declared: &[Rate], own: Option<NonZeroU32>) -> Vec<Rate> {
    match own {
        Some(requests) => vec![Rate { requests, seconds: NonZeroU32::MIN, burst: None }],
        None => declared.to_vec(),
    }
}

impl Rate {
    /// `seconds` as a duration.
    pub fn window(&self) -> Duration {
        Duration::from_secs(self.seconds.get().into())
    }
}
