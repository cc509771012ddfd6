//! Portolan plugin for DigitalOcean DNS (the domains API, version 2).
//!
//! The service manages single records, which the daemon groups into record sets. `record` translates their values.
//! `client` makes the API's requests and interprets its errors.

mod client;
mod digitalocean;
mod record;

pub use digitalocean::DigitalOcean;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_records!(DigitalOcean);
