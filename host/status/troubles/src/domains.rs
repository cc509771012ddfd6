//! The problems of each subsystem: a [`ConditionSource`](crate::conditions::ConditionSource) reads its state, and pure
//! functions find the problems in it.

mod backups;
pub(crate) mod certificate;
pub(crate) mod clusters;
pub(crate) mod credential_files;
mod dns;
pub(crate) mod group;
mod member;
pub(crate) mod plugins;
pub(crate) mod profile;
pub(crate) mod sites;
mod store;
mod workers;

pub(crate) use dns::Dns;
