//! Portolan plugin for Google Cloud DNS (API version 1).
//!
//! `account` has the settings and the login. `api` makes the requests and interprets their errors. `rrset` translates
//! record sets, and `apply` makes atomic changes of them.

mod account;
mod api;
mod apply;
mod google;
mod rrset;

pub use google::Google;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(Google);
