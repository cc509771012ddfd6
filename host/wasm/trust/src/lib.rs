//! Which versions of plugins the group trusts, and their components.
//!
//! A plugin's name does not identify its code, because anyone who replaces the file can take the name. So the store
//! holds the digest of the component that runs under each name ([`Trusted`]), and every member stores that component.
//!
//! * `digest`, `record`, `held`: a component's identity, its trust record, and how another version differs.
//! * `trust`: [`PluginTrust`] tells the sandbox which versions run, and lets operators change that. `users`: the trait
//!   for the users of plugins, against which a new version is tried first.
//! * `component_store`: the components in the data directory. `members`: how members fetch components from one another.
//!   `holder`: which members have a component.
//! * `included`: the versions in the program take over after an upgrade. `backup`: the components in a backup.
//! * `retired`: versions for an interface that this release no longer has. `handover`: which members run the plugins in use.
//! * `log`: what a plugin has logged on all members.
//! * `follow`: every member applies the trust records, and the leader adds missing ones.

#![forbid(unsafe_code)]

mod adopter;
mod backup;
mod component_store;
mod digest;
mod error;
mod follow;
mod handover;
mod held;
mod holder;
mod included;
mod log;
mod members;
mod record;
mod retired;
mod trust;
mod users;

pub use adopter::Adopter;
pub use backup::RestoredPlugins;
pub use digest::Digest;
pub use error::PluginsError;
pub use held::VersionDiff;
pub use holder::Holder;
pub use log::{Log, LogCursor, MemberLine};
pub use record::Trusted;
pub use retired::{RetiredComponents, RetiredPlugin};
pub use trust::{Accepted, PluginTrust, TrustMode, component_dir};
pub use users::{BrokenUser, Users};
