//! Portolan plugin for Volcengine TrafficRoute DNS (API `dns`, 2018-08-01).
//!
//! The service manages single records, which the SDK groups into record sets. `client` signs the API's requests and
//! interprets its errors; `reply` has the response types.

mod client;
mod reply;
mod volcengine;

pub use volcengine::Volcengine;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(Volcengine);
