//! Which IP networks belong to which ISP line: readers of the published formats, a compact form, and the table for
//! lookups. Nothing here does I/O.
//!
//! * `read` recognises a file's format and unpacks it (`archive`). `list`, `ip2region`, `delegated` and `mmdb` read one
//!   format each, and `place` maps a country, a province and an ISP to a line.
//! * `networks` collects the results of the readers, as `range`s of addresses. `packed` is the form that is sent and
//!   stored.
//! * `merge` combines the networks of several sources into one `table`. `lookup` explains the result for one address.

#![forbid(unsafe_code)]

mod archive;
mod delegated;
mod error;
mod ip2region;
mod list;
mod lookup;
mod merge;
mod mmdb;
mod networks;
mod packed;
mod place;
mod range;
mod read;
mod table;

pub use error::NetworksError;
pub use list::{LineList, ListEntry, line_code};
pub use lookup::{LineLookup, LineMatch};
pub use merge::{RankedNetworks, merge};
pub use networks::Networks;
pub use packed::{MAX_NETWORKS, PackedNetworks};
pub use range::private_prefix;
pub use read::{LineFormat, MAX_FILE_BYTES, ReadOptions};
pub use table::{LineTable, UNASSIGNED};

#[cfg(test)]
mod tests;
