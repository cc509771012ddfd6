//! The steering policies of services: plugins that propose which sites serve the lines.
//!
//! * `lookup`: [`Policies`] finds the plugin of a service, and checks it before the service is stored.
//! * `adviser`: the leader's loop, which calls a policy when its `input` has changed and publishes the results
//!   (`advices`). It runs separately from line assignment, so no failover waits for a policy.
//! * `figures`: the traffic demand and site load that operators report. `status`: the failures and warnings of
//!   policies.
//!
//! The crate `portolan-lines` decides how a policy's advice is used.

mod advices;
mod adviser;
mod figures;
mod input;
mod lookup;
mod status;

pub use advices::Advices;
pub use figures::figures;
pub use lookup::Policies;
pub use status::{status, troubles};
