//! Keeps a provider account's requests within the vendor's published quotas, with a reserve for failovers. The host
//! enforces this, so that no plugin has to and none can exceed the quotas.
//!
//! Quotas are enforced at two levels. Each request waits until the quota has room for it ([`QuotaAccount::take`]).
//! Before a routine call begins, its caller also waits for the routine share ([`Quotas::wait_for_routine`]), because a
//! call that waits between its requests would miss its deadline.

#![forbid(unsafe_code)]

mod account;
mod limit;
mod rate;
#[cfg(test)]
mod tests;

pub use account::{Priority, QuotaAccount, QuotaExhausted, Quotas};
pub use rate::{KindRate, Rate, rates};
