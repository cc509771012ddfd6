//! The documents of clusters, and the pure functions on them. `portolan-shards` stores them, and acts on them.
//!
//! * `model`: a cluster, its shards and nodes, and their changes. `placement`: where nodes stand.
//! * `probed`: a shard together with the answers of its nodes.
//! * `survey`, `outlook`, `evacuation`: which replicas take over when a site is left, and what its return restores.
//! * `migration`, `events`: the queue and the journal of a cluster.
//! * `options`, `automatic`: what operators set.
//! * `names`, `keys`, `sealed`: the names of clusters, their keys in the store, and the secrets in their documents.

#![forbid(unsafe_code)]

pub mod automatic;
pub mod error;
pub mod evacuation;
pub mod events;
pub mod keys;
pub mod migration;
pub mod model;
pub mod names;
pub mod options;
pub mod outlook;
pub mod placement;
pub mod probed;
pub mod sealed;
pub mod survey;
