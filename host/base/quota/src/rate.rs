//! The rate limit of an API, in the form in which vendors publish it.

use std::num::NonZeroU32;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A quota of at most `requests` in any window of `seconds`. With `burst`, that is the average rate of a token bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rate {
    /// The number of requests.
    pub requests: NonZeroU32,
    /// The length in seconds of the time window in which the requests are counted.
    pub seconds: NonZeroU32,
    /// The size of the token bucket, for a vendor that uses one. It refills one request at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub burst: Option<NonZeroU32>,
}

/// The quota of one kind of HTTP request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KindRate {
    /// The HTTP method of the requests that this quota applies to. If omitted, any method matches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// A substring that the request's URL, including its query, must contain.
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

/// The quotas in effect: the operator's own limit per second if one is set, otherwise those that the plugin's manifest
/// declares.
pub fn rates(declared: &[Rate], own: Option<NonZeroU32>) -> Vec<Rate> {
    match own {
        Some(requests) => vec![Rate { requests, seconds: NonZeroU32::MIN, burst: None }],
        None => declared.to_vec(),
    }
}

impl Rate {
    /// The length of the rate limit's time window (`seconds`), as a `Duration`.
    pub fn window(&self) -> Duration {
        Duration::from_secs(self.seconds.get().into())
    }
}
