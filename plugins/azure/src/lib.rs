//! Portolan plugin for the public zones of Azure DNS (API version 2018-05-01).
//!
//! `account` has the settings and the login. `api` makes the requests and interprets their errors. `record_set`
//! translates record sets.

mod account;
mod api;
mod azure;
mod record_set;

pub use azure::Azure;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(Azure);
