//! Real servers of Redis 7 and 8, Valkey 9 and Kvrocks, and clients of a cluster of them.
//!
//! The clients share no code with the daemon, so that the two can disagree.

mod authority;
mod backup;
mod by_hand;
mod client;
mod flavour;
mod hash_slot;
mod inspect;
mod load;
mod options;
mod proxy;
mod report;
mod sentinel;
mod server;

pub use authority::NodeAuthority;
pub use backup::DataBackup;
pub use by_hand::redis_cluster_by_hand;
pub use client::{ClusterClient, SetError};
pub use flavour::{Flavour, lacks_kvrocks, lacks_redis_8, lacks_valkey_with_tls};
pub use hash_slot::hash_slot;
pub use load::ClusterLoad;
pub use options::{ConfigFile, RedisOptions};
pub use proxy::{NodeProxy, Treatment};
pub use report::{KeyHistory, LoadReport, Loss, Losses};
pub use sentinel::{RedisSentinel, master_named_by};
pub use server::RedisServer;
