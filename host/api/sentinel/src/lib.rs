//! The protocol of Redis Sentinel: it tells clients where the master and the replicas of a replica set are.
//!
//! The Sentinel port is read-only: it reports what the store and the leader say, and changes nothing.
//!
//! ```text
//! store, other members ──> follower ──> directory ──> session ──> connection ──> client
//! ```
//!
//! * `replica_set`, `peers`, `index`: what clients are told, and under which names. `events`: what has changed.
//! * `follower` keeps the `directory` up to date, and confirms it with the quorum. Without one, `undisputed` asks
//!   the nodes.
//! * `request`, `reply`, `glob`, `fields`: the wire format.
//! * `server` admits clients, `connection` moves their bytes, and `session` answers their commands.

#![forbid(unsafe_code)]

mod clear_text;
mod connection;
mod directory;
mod events;
mod fields;
mod follower;
pub mod glob;
mod index;
mod login;
mod metrics;
mod options;
mod peers;
mod replica_set;
mod reply;
pub mod request;
mod server;
mod session;
mod subscriptions;
mod undisputed;

pub use clear_text::{ClearText, PasswordFileError};
pub use follower::Follower;
pub use options::{SentinelOptionError, SentinelOptions};
pub use peers::advertise;
pub use server::{PortSecurity, SentinelServer, bind};
