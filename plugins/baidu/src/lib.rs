//! Portolan plugin for the public DNS of Baidu AI Cloud (API version 1).
//!
//! The service manages single records, which the SDK groups into record sets. `client` signs the API's requests and
//! interprets its errors, `reply` has the response types, and `line` the DNS lines.

mod baidu;
mod client;
mod line;
mod reply;

pub use baidu::Baidu;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(Baidu);
