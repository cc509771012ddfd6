//! The DNS side of moving a site: [`SiteTraffic`] implements the interface `Traffic` on top of DNS steering.
//!
//! * `sites`: the sites and their lines. `layout`: their addresses and members.
//! * `followers`: the services that follow clusters.
//! * `forecast`: what would happen to the `lines`, to services that point to `nodes`, and at the providers.
//! * `spares`, `visits`, `provider_trial`: the evidence that other sites serve, and that records can be changed.
//! * `evacuation`: takes a site out of service and returns it. Steering's evaluator then moves the lines.
//! * `verify`: waits until the name servers give the new answers. `differences`: compares the result with the forecast.

mod differences;
mod evacuation;
mod followers;
mod forecast;
mod layout;
mod nodes;
pub mod provider_trial;
mod site_traffic;
mod sites;
mod spares;
#[cfg(test)]
mod tests;
mod verdicts;
mod verify;
mod visits;

pub use site_traffic::SiteTraffic;
pub use verdicts::SiteVerdicts;
