//! Tests that span several parts of DNS steering.

mod bad_provider;
mod choice;
mod fast_time;
pub(crate) mod fixtures;
mod hosts;
mod level_2;
mod level_2_access;
mod level_2_evacuations;
mod level_2_policies;
mod level_2_uplinks;
mod level_3;
mod lines;
mod lying_provider;
mod mirrors;
mod name_server;
mod operators;
mod outcome;
mod reconciling;
mod scale;
mod simulation;
