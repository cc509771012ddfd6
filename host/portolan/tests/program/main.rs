//! The program as a whole. These tests are in one file each, and in one program because each would link the daemon.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "helpers of tests fail like tests"
)]

mod command;
mod crates;
mod documentation;
mod releases;
