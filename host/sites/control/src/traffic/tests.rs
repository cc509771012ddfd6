//! Tests of the port as a whole.

mod configuration;
mod rig;
mod simulation;
mod stories;
