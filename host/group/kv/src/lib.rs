//! The users' keys, with all that coordination needs: transactions, pages as of one revision, watches and leases.
//!
//! Everything here is built on the store's one command, a guarded transaction, so the Raft log needs no new kind of
//! entry.
//! - A *transaction* (`txn`) is decided on one state, and committed if what it has read is unchanged.
//! - *Pages* (`pages`) come from a state that the member keeps for a while. They can show keys as `folders`.
//! - *Watchers* (`watcher`) share one reader of the changes (`feed`), which hands them out in batches (`batch`), each
//!   compressed once (`gzip`).
//! - A *lease* (`lease`, `leases`) is renewed by a write, and ended by a write of the leader (`expiry`).

#![forbid(unsafe_code)]

mod batch;
mod error;
mod expiry;
mod feed;
mod folders;
mod gzip;
mod item;
mod kv;
mod lease;
mod leases;
mod pages;
mod pinned;
mod position;
mod txn;
mod watcher;

pub use batch::{Changes, KeyChange};
pub use error::KvError;
pub use gzip::{Deflated, GzipStream};
pub use item::Item;
pub use kv::Kv;
pub use lease::{Lease, LeaseId};
pub use pages::{Listing, Page};
pub use position::Position;
pub use txn::{Comparison, Expectation, KeyOperation, MAX_STEPS, Outcome, Transaction};
pub use watcher::{WatchUpdate, Watcher};

#[cfg(test)]
mod tests;
