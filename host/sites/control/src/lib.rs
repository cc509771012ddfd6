//! Moves whole sites, traffic and data together, and says beforehand what would happen.
//!
//! It reaches DNS steering and the clusters through the ports of `portolan-site-model`. Requests only change the store,
//! on any member; the leader acts on what is stored.
//!
//! * `sites`: [`Sites`] builds and runs the parts.
//! * `leader`: carries plans out, opens and closes windows, evaluates readiness, and keeps traffic with its data.
//! * `plans`: [`Plans`] makes plans and takes operators' actions. `progress` has the rules of both sides (pure).
//! * `forecaster`, `quorum`: join the forecasts of both domains with that of the group.
//! * `witness`: carries out the trials that prove a forecast, on each member. `group_evidence` has those of the group.
//! * `stalls`: every voter times how long a plan keeps shards from taking writes.
//! * `catalogue`: hooks, their credentials, windows and resources. `caller` sends the requests of hooks.
//! * [`resources`]: what plugins move with a site.
//! * `store`: the documents.
//! * [`traffic`], [`data`]: the two ports, on DNS steering and on the clusters.

#![forbid(unsafe_code)]

mod caller;
mod catalogue;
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
