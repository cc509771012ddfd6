//! Keeps the requests of a DNS provider account within the vendor's published API quotas, with a reserve for failovers.
//! The daemon enforces this, so plugins need no rate limiting of their own and cannot exceed the quotas.
//!
//! Quotas are enforced at two levels. Each HTTP request waits until the quota has room for it ([`QuotaAccount::take`]).
//! In addition, a provider call that is not a failover begins only once there is room for all its requests
//! ([`Quotas::wait_for_routine`]), so that it does not miss its deadline by waiting between them.

#![forbid(unsafe_code)]

mod account;
mod limit;
mod rate;
#[cfg(test)]
mod tests;

pub use account::{Priority, QuotaAccount, QuotaExhausted, Quotas};
pub use rate::{KindRate, Rate, rates};
