//! A signed list of plugins: two static files that any web server can host. Only the command line reads them.
//!
//! The signature authenticates the list, and the digests in the list authenticate the components. So the web server
//! need not be trusted.
//!
//! * `index`: the document and its verification. `timestamp`: the times in it.
//! * `entry`: one version of a plugin. `location`: where its component is. `version`: the order of versions.
//! * `directory`: the entries for the components in a directory.

mod directory;
mod entry;
mod error;
mod index;
mod location;
mod timestamp;
mod version;

pub use directory::entries_in;
pub use entry::{CredentialUses, IndexEntry};
pub use error::IndexError;
pub use index::{FILE_NAME, MAX_BYTES, PluginIndex};
pub use location::Location;
pub use timestamp::Timestamp;

#[cfg(test)]
mod tests;
