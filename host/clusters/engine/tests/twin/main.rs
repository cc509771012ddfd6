//! Tests of the in-memory servers on which the simulations run.

#![allow(clippy::panic, clippy::unwrap_used, reason = "helpers of tests fail like tests")]

mod event_loop;
mod faults;
mod simulated;
mod suite;
