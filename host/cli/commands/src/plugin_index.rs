//! A signed list of plugins: two static files that any web server can host. Only the command line reads them.
//!
//! The signature vouches for the list, and the digests in the list for the components. So nothing depends on the server.
//!
//! * `index`: the document, and what is checked before it is believed. `timestamp`: its times.
//! * `entry`: one version of a plugin. `location`: where its component is. `version`: which one is the newest.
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
