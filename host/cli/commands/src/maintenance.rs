//! The commands for the maintenance of database nodes.
//!
//! * `node`: `portolan node drain` and `portolan node resume`.
//! * `roll`: `portolan cluster roll`. It asks `schedule` whether a node may be taken out and which one is next, and has
//!   `restart` run the operator's command. `progress` says what is left if it stops.

mod node;
mod progress;
mod restart;
mod roll;
#[cfg(test)]
mod samples;
mod schedule;
mod wait;

pub(crate) use node::{DrainNode, ResumeNode};
pub(crate) use roll::Roll;
