//! Support for a plugin's own tests, which run natively: a host, short forms for record sets, and
//! clusters to plan for.

mod changes;
pub mod clusters;
mod credentials;
mod host;
mod messages;

pub use changes::{create, delete, set, update};
pub use host::TestHost;
