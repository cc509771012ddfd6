//! Groups whose members run in the test's process, through the public interface of `portolan-consensus`.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod common;
mod group;
mod lease;
mod moving;
mod tls;
