//! Adopts records that already exist at a DNS provider, without changing them there.
//!
//! * `adoption`: [`Adoption`], which has the operations, and finds the providers of a zone.
//! * `account`, `existing`: list the zones of an account, and the record sets of a zone at its provider. `readings`
//!   caches what was read from providers, and `managed` tracks which of those sets Portolan owns.
//! * `adopt`: makes existing record sets desired and owned. `candidates` says which sets qualify (pure), and the
//!   planner proves that no write follows.
//! * `conversion`: turns a name into the service that `proposals` proposes.
//! * `failover`: makes a name fail over between given addresses. Only this module causes changes at the provider.

#![forbid(unsafe_code)]

mod account;
mod adopt;
mod adoption;
mod candidates;
mod conversion;
mod error;
mod existing;
mod failover;
mod managed;
mod paging;
mod proposals;
mod readings;

pub use account::{AccountFilter, AccountListing, ListedZone};
pub use adopt::{AdoptionReport, AdoptionSpec, ReleaseReport, ReleaseSpec};
pub use adoption::{Adoption, ClientRight};
pub use conversion::{ProviderChange, ServiceConversion};
pub use error::AdoptionError;
pub use existing::{ExistingFilter, ExistingSet, ExistingSets, ProposalFilter, SetState};
pub use failover::{CheckedServer, FailoverServer, NameFailover, NameFailoverSpec};

pub use self::proposals::{Proposals, ServiceChoices};
