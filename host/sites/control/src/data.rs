//! The clusters' part in moving a site: [`SiteData`] is the port [`Data`](portolan_site_model::Data).
//!
//! `portolan-shards` forecasts and moves one cluster. This module does that for all of them, in the terms of sites.
//!
//! * `clusters`: the stored clusters, and where their masters are.
//! * `forecast`, `moves`: what would happen, and carrying it out.
//! * `evidence`: what that depends on. `stalls`: how long it keeps shards from taking writes.

mod clusters;
mod evidence;
mod forecast;
mod moves;
mod site_data;
mod stalls;

pub use site_data::SiteData;
