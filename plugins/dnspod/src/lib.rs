//! Portolan plugin for Tencent Cloud DNSPod (API 3.0, version 2021-03-23).
//!
//! The service manages records, each with its own id, line, weight and TTL; the daemon manages record sets. [`Dnspod`]
//! reads and writes records, and [`portolan_plugin::records`] groups them into sets. `entry` holds the contents of
//! replies and translates records, `line` translates lines, `package` knows the limits of a zone, and `weight` handles
//! removing a record's weight. `client` makes calls, `refusal` interprets the errors, and [`tc3`] implements the
//! signature.

mod client;
mod dnspod;
mod entry;
mod line;
mod package;
mod refusal;
pub mod tc3;
mod weight;

pub use dnspod::Dnspod;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(Dnspod);
