//! Portolan plugin for Cloudflare DNS (API version 4).
//!
//! Cloudflare manages single records, each with its own id and TTL. The daemon manages record sets.
//! [`portolan_plugin::records`] groups records into sets and says which records a change touches. The changes are sent
//! as one batch, which Cloudflare applies completely or not at all. [`Cloudflare`] reads records and decides what to
//! change. `plan` determines what must be changed together. `apply` sends the batch, and finds the bad changes if it is
//! refused. `record` translates records, and `data` translates the parts of their contents. `client` calls the API, and
//! `failure` interprets its errors.

mod apply;
mod client;
mod cloudflare;
mod data;
mod failure;
mod plan;
mod record;

pub use cloudflare::Cloudflare;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(Cloudflare);
