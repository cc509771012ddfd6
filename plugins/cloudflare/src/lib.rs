//! Portolan plugin for Cloudflare DNS (API version 4).
//!
//! The service manages records, each with its own id and TTL; the daemon manages record sets.
//! [`portolan_plugin::records`] groups records into sets and says which records a change touches. They
//! are sent in one call, which the service carries out completely or not at all. [`Cloudflare`] reads
//! and decides, `plan` determines what must be changed together, and `apply` sends it and finds the bad
//! changes in a refused batch. `record` translates records, `data` the parts of their contents. `client`
//! makes the API's calls, and `failure` interprets its errors.

mod apply;
mod client;
mod cloudflare;
mod data;
mod failure;
mod plan;
mod record;

pub use cloudflare::Cloudflare;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(Cloudflare, attributes);
