//! The Raft log: entries and votes, fsynced before they are acknowledged.
//!
//! The crate `raft-log` provides the file format, its checksums and its recovery. On top of that, `flush` turns many
//! appends into one fsync. `codec` encodes records so that a partly written last record can be told from a flipped bit.
//! `inventory`, `open` and `tail` recover the log and check that nothing is missing. `headroom` keeps appends from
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
