//! The group's TLS.
//!
//! The group has its own certificate authority. The leader creates it, and keeps its certificate and its sealed key in
//! the store ([`authorities`]). Every member has the cluster key, so every member can unseal the authority's key and
//! issue its own certificate ([`certify`]). A signature by the leader would prove nothing more, and a member that was
//! down until its certificate expired could not ask for one.
//!
//! A rotation adds a second authority. The new authority issues certificates once all members trust it, and the old one
//! is dropped once all members have new certificates. [`renewal`] does this work on every member, and [`credentials`]
//! is what the listener and the links between members use.

pub(crate) mod authorities;
mod certify;
pub(crate) mod clocks;
pub(crate) mod credentials;
pub(crate) mod error;
pub(crate) mod files;
pub(crate) mod renewal;
pub(crate) mod view;

use crate::member::{Core, Member};

/// Shows the group's certificates, and rotates its authority. [`Member::certificates`] returns it.
#[derive(Clone, Copy)]
pub struct CertificateManager<'a> {
    pub(crate) member: &'a Member,
    pub(crate) core: &'a Core,
}
