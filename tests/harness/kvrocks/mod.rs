//! A test fixture: an in-process stand-in for Apache Kvrocks nodes in cluster mode.
//!
//! Tests use the real server ([`crate::RedisServer`]) wherever they can. This is for what that cannot show:
//! other releases, and faults at one exact moment. It speaks RESP2 on loopback and behaves as was recorded from real
//! nodes: the exact error sentences, and the six traps that a controller must not step into (a test of
//! `blackbox/kvrocks/traps.rs` each). It is written from that record, without the controller's code, so
//! that the two can disagree. It is no database: keys hold strings, nothing expires, and "disk" is memory
//! that survives [`KvrocksNode::kill`].
//!
//! Every answer is as recorded, unless a comment beside it begins with "Guess" (nobody has seen it) or
//! "Read" (it is in the server's source or in the pull request named there). The answers to a wrong number
//! or kind of arguments are all guesses. Releases differ: see [`KvrocksVersion`]. Two things that a real
//! node does are left to the test: a topology that makes it hang while its master dies in the middle of a
//! full copy ([`KvrocksNode::set_hung`]), and a migration into which more is written than it carries
//! ([`Kvrocks::hold_migrations`]).
//!
//! The nodes of one [`Kvrocks`] know each other by port, so that replication and slot migration between
//! them work; those two are links of their own, which a test cuts, holds and heals. What a client sees
//! is real TCP.

mod cluster;
mod clusterx;
mod commands;
mod data;
mod info;
mod migration;
mod network;
mod node;
mod process;
mod replication;
mod server;
mod slots;
mod store;
mod topology;
mod version;
mod world;

use crate::resp::{self, RespClient};

pub use network::Kvrocks;
pub use node::KvrocksNode;
pub use process::KvrocksOptions;
pub use slots::hash_slot;
pub use version::KvrocksVersion;
