//! Keeps a binding's requests within the vendor's published quotas, and keeps a reserve for failovers. The host does
//! this, so that no plugin has to and none can exceed them.
//!
//! Two things happen here. Each request waits until the quota has room for it ([`QuotaAccount::take`]). And whoever
//! makes routine calls asks first whether their share is spent ([`Quotas::wait_for_routine`]). Routine work is paced
//! by the call, because a call that waits between its requests runs into its deadline.

#![forbid(unsafe_code)]

mod account;
mod limit;
mod rate;
#[cfg(test)]
mod tests;

pub use account::{Priority, QuotaAccount, QuotaExhausted, Quotas};
pub use rate::{KindRate, Rate, rates};
