//! The Raft log: entries and votes, fsynced before they are acknowledged.
//!
//! The crate `raft-log` provides the file format, its checksums and its recovery. This module adds a group commit that
//! turns many appends into one fsync (`flush`), a record encoding that tells a torn tail from a flipped bit (`codec`),
//! and a recovery that knows what the log must contain (`inventory`, `open`, `tail`). `headroom` keeps appends from
//! failing on a full disk, and `reclaim` frees log space on a disk that is already full.

mod codec;
mod error;
mod flush;
mod headroom;
mod inventory;
mod open;
mod reclaim;
mod store;
mod tail;

pub use codec::payload_bytes;
pub use error::LogError;
pub use flush::Fsyncs;
pub use inventory::InventoryWriter;
pub use open::Location;
pub use reclaim::reclaim;
pub use store::LogStore;

#[cfg(test)]
mod tests;
