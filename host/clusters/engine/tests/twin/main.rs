//! The engine in memory, on which the simulation runs.

#![allow(clippy::panic, clippy::unwrap_used, reason = "helpers of tests fail like tests")]

mod faults;
mod suite;
