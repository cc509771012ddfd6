//! The clusters' part in moving a site: [`SiteData`] implements the interface [`Data`](portolan_site_model::Data).
//!
//! `portolan-shards` forecasts and moves one cluster. This module does the same for all clusters, in terms of sites.
//!
//! * `clusters`: the stored clusters, and where their masters are.
//! * `forecast`: what a scenario would do to the clusters. `moves`: moving their masters.
//! * `evidence`: what the moves depend on. `stalls`: how long shards accept no writes.

mod clusters;
mod evidence;
mod forecast;
mod moves;
mod site_data;
mod stalls;

pub use site_data::SiteData;
