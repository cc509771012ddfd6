//! Tests of the `Traffic` implementation as a whole.

mod configuration;
mod rig;
mod simulation;
mod stories;
