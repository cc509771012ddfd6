//! A web server for tests of HTTP clients: it gives the answers that a test sets, and records the requests.

#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, reason = "helpers of tests fail like tests")]

mod authority;
mod stub;

pub use authority::Authority;
pub use stub::{Answer, Asked, Stub};
