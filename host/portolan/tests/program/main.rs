//! Tests of the program as a whole. They share one test binary, because each separate binary would have to link the
//! daemon.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "helpers of tests fail like tests"
)]

mod changelog;
mod command;
mod crates;
mod documentation;
mod releases;
