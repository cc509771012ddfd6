//! Keeps the requests of a DNS provider account within the vendor's published API quotas, with a reserve for failovers.
//! The daemon enforces this, so plugins need no rate limiting of their own and cannot exceed the quotas.
//!
//! Quotas are enforced at two levels. First, each HTTP request waits until the quota has room for it
//! ([`QuotaAccount::take`]). Second, a routine (non-failover) provider call begins only once there is room for all its
//! requests ([`Quotas::wait_for_routine`]). Otherwise waits between its requests could make it miss its deadline.

#![forbid(unsafe_code)]

mod account;
mod limit;
mod rate;
#[cfg(test)]
mod tests;

pub use account::{Priority, QuotaAccount, QuotaExhausted, Quotas};
pub use rate::{KindRate, Rate, rates};
