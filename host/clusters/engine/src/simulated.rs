//! Redis and Valkey servers in memory, with the network around them: a test double below the real engines.
//!
//! A [`World`] replaces the resolver and the sockets on its thread. So [`Engines::new`](crate::Engines::new) speaks
//! RESP with simulated servers, on Tokio's paused clock.
//!
//! * `state` has all machines and advances them. `socket` connects to them, and `event_loop` is the order in which a
//!   server reads, carries out and answers commands.
//! * `server` is one machine with its process, `setup` its configuration, `disk` its files, and `data` its keys and its
//!   replication history.
//! * `commands` answers clients. `replication`, `cluster` and `sentinel` are what servers do among themselves.
//!
//! In these modules, a comment that says *recorded* describes what Redis 7.0.15 and Valkey 9.1.0 were seen to do. All
//! other behaviour follows their documentation and their sources from memory, and is a guess. Not simulated: TLS,
//! users, scripts, functions, expiry, memory limits, values other than strings, databases other than 0, announced host
//! names, and TCP's backoff after a partition.

mod cluster;
mod commands;
mod data;
mod disk;
mod event_loop;
mod replication;
mod resp;
mod sentinel;
mod server;
mod setup;
mod socket;
mod state;
mod world;

pub use self::disk::{Backup, Damage};
pub use self::resp::Reply;
pub use self::sentinel::SentinelSetup;
pub use self::setup::{ConfigFile, Persistence, Release, Setup};
pub use self::socket::Client;
pub use self::state::{Cut, Origin, ReceivedChange, ServerId};
pub use self::world::{ServerView, World};
