//! Portolan plugin for Alibaba Cloud DNS (API version 2015-01-09).
//!
//! The service manages records, each with its own id, line and TTL; the daemon manages record sets.
//! [`AliDns`] reads and writes records, and [`portolan_plugin::records`] groups them into sets. `record`
//! translates them, `client` makes the API's calls and interprets its errors, and [`acs3`] implements
//! its signature.

pub mod acs3;
mod alidns;
mod client;
mod line;
mod record;
mod weights;

pub use alidns::AliDns;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(AliDns);
