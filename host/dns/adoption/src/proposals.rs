//! Proposes sites and a service that give the same DNS answers for a name as its current static records. Pure.
//!
//! * `answers`: which addresses each line of a name gets, and which of its record sets a service can replace.
//! * `sites`: the sites that have those addresses, existing or new.
//! * `proposer`: the service over those sites. `proposal`: the result, and what an operator may choose.

mod answers;
mod proposal;
mod proposer;
mod sites;

pub use proposal::{Proposals, ServiceChoices};
pub(crate) use proposal::{ProposedSite, ServiceProposal};
pub(crate) use proposer::{Proposer, service_name};
pub(crate) use sites::SitePool;

#[cfg(test)]
mod tests;
