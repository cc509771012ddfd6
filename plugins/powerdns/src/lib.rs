//! Portolan plugin for the HTTP API of the PowerDNS authoritative server.
//!
//! [`PowerDns`] reads the zone, decides (`plan`), and writes with `PATCH`. `api` makes the server's
//! requests, `rrset` translates between its record sets and ours, and `lines` does the same for
//! addresses that differ by line. `nesting` orders the lines' networks.

mod api;
mod comments;
mod imported;
mod lines;
mod names;
mod nesting;
mod plan;
mod powerdns;
mod rrset;
mod zone;

pub use powerdns::{PowerDns, Settings};

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(PowerDns);
