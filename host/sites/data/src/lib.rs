//! The clusters' part in moving a site: [`SiteData`] is the port [`Data`](portolan_site_model::Data).
//!
//! `portolan-shards` forecasts and moves one cluster. This crate does that for all of them, in the terms of sites.
//!
//! * `clusters`: the stored clusters, and where their masters are.
//! * `forecast`, `moves`: what would happen, and carrying it out.

#![forbid(unsafe_code)]

mod clusters;
mod forecast;
mod moves;
mod site_data;

pub use site_data::SiteData;
