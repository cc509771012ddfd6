//! Real servers of Redis 7, Valkey 9 and Kvrocks, and clients of a cluster of them.
//!
//! The clients share no code with the daemon, so that the two can disagree.

mod by_hand;
mod client;
mod flavour;
mod inspect;
mod load;
mod options;
mod report;
mod server;

pub use by_hand::redis_cluster_by_hand;
pub use client::{ClusterClient, SetError};
pub use flavour::{Flavour, lacks_kvrocks};
pub use load::ClusterLoad;
pub use options::RedisOptions;
pub use report::{KeyHistory, LoadReport, Loss, Losses};
pub use server::RedisServer;
