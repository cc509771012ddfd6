//! Which versions of plugins the group trusts, and their components.
//!
//! A name is no identity: whoever replaces a file can take it. So the store has the digest of the component that
//! runs under each name ([`Trusted`]), and every member keeps that component.
//!
//! * `digest`, `record`, `held`: a component's identity, what is stored about it, and how another version differs.
//! * `trust`: [`PluginTrust`] tells the sandbox which versions run, and changes that for operators. `users`: the
//!   port to the users of plugins, for whom a new version is tried first.
//! * `component_store`: the components in the data directory. `members`: how members get them from one another.
//!   `holder`: which members have one.
//! * `included`: the versions in the program take over after an upgrade. `backup`: the components that a backup carries.
//! * `log`: what a plugin has logged on all members.
//! * `follow`: every member follows the records; the leader adds those that are missing.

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
pub use trust::{Accepted, PluginTrust, TrustMode, component_dir};
pub use users::{BrokenUser, Users};
