//! Portolan plugin for Hetzner DNS, which is a part of the Hetzner Cloud API.
//!
//! The service has native record sets, which map one-to-one to Portolan's. [`Hetzner`] reads them (`rrset` translates),
//! and plans the requests for changes (`apply`), in the `order` that CNAMEs need. Every change is an action that
//! finishes some time after its request was answered, and `jobs` tracks these actions. `api` makes the requests and
//! interprets the errors.

mod api;
mod apply;
mod failure;
mod hetzner;
mod jobs;
mod order;
mod rrset;

pub use hetzner::Hetzner;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(Hetzner);
