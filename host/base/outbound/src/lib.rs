//! Requests that the daemon itself sends, not a plugin: to sources of addresses, to webhooks and to name servers.
//!
//! Their URLs come from requests to the API. So the clients connect only to public addresses unless they are
//! told otherwise, and then only to networks that the member allows. They follow no
//! redirects, use no proxy and keep no connections.

#![forbid(unsafe_code)]

mod dns;
mod egress;
mod networks;
mod outbound;

pub use dns::{DATAGRAM_BYTES, exchange, exchange_from};
pub use egress::Egress;
pub use networks::{GroupNetworks, PrivateNetworks, is_of_the_machine, not_allowed};
pub use outbound::{OutOfReach, Outbound, Reach, SetupError, why};
