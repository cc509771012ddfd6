//! Portolan plugin for JD Cloud DNS (API `domainservice`, version 2).
//!
//! The service manages single records, which the SDK groups into record sets. `client` signs the API's requests and
//! interprets its errors; `entry` translates the items of its lists.

mod client;
mod entry;
mod jdcloud;

pub use jdcloud::JdCloud;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(JdCloud);
