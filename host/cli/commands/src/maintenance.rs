//! The commands for the maintenance of database nodes.
//!
//! * `node`: `portolan node drain` and `portolan node resume`.
//! * `roll`: `portolan cluster roll`, a rolling restart. `schedule` decides whether a node may be taken out and which
//!   one is next, `restart` runs the operator's command, and `progress` reports what is left if the roll stops.

mod node;
mod progress;
mod restart;
mod roll;
#[cfg(test)]
mod samples;
mod schedule;
pub(crate) mod wait;

pub(crate) use node::{DrainNode, ResumeNode};
pub(crate) use roll::Roll;
