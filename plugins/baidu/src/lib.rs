//! Portolan plugin for the public DNS of Baidu AI Cloud (API version 1).
//!
//! The service manages single records, of which the SDK makes record sets. `client` signs the API's requests and
//! interprets its errors; `reply` has what it returns, and `line` its lines.

mod baidu;
mod client;
mod line;
mod reply;

pub use baidu::Baidu;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(Baidu, attributes);
