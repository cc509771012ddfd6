//! Moves whole sites, traffic and data together, and forecasts what such a move or a site's loss would do.
//!
//! This crate reaches DNS steering and the clusters through the interfaces of `portolan-site-model`. Requests, on any
//! member, only change the store. The leader acts on what is stored.
//!
//! * `sites`: [`Sites`] builds and runs the parts.
//! * `leader`: carries out plans, opens and closes windows, evaluates readiness, and keeps traffic with its data.
//! * `plans`: [`Plans`] makes plans and applies operators' actions. `progress` is the pure state machine of a plan.
//! * `forecaster`, `quorum`: combine the forecasts of DNS steering, the clusters and the Raft group.
//! * `witness`: runs the trials that prove a forecast, on each member. `group_evidence` lists the trials for the group.
//! * `stalls`: every voter measures how long a plan keeps shards from accepting writes.
//! * `catalogue`: hooks, their credentials, windows and resources. `caller` sends the requests of hooks.
//! * [`resources`]: the things that plugins move along with a site.
//! * `store`: the stored documents.
//! * [`traffic`], [`data`]: the implementations of the two interfaces, on DNS steering and on the clusters.

#![forbid(unsafe_code)]

mod caller;
mod catalogue;
mod check_time;
pub mod data;
mod forecaster;
mod group_evidence;
mod leader;
mod listeners;
mod plans;
mod progress;
mod quorum;
pub mod resources;
mod sites;
mod stalls;
mod store;
#[cfg(test)]
mod tests;
pub mod traffic;
mod witness;

pub use caller::HookCaller;
pub use catalogue::{
    CredentialProber, Credentials, Hooks, Resources, SEALED, Windows, restore_resources_and_hooks,
};
pub use plans::Plans;
pub use sites::{Ports, Sites};
pub use store::{EVENTS as EVENTS_PREFIX, PLANS as PLANS_PREFIX};
