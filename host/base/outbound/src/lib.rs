//! Requests that the daemon itself sends, rather than a plugin: to services that detect addresses, to webhooks and to
//! name servers.
//!
//! The URLs of outbound requests come from API clients. Against SSRF, the HTTP clients connect only to public addresses
//! unless private ones are enabled, and then only to networks that the member allows. They follow no redirects, use no
//! proxy and keep no idle connections.

#![forbid(unsafe_code)]

mod dns;
mod egress;
mod networks;
mod outbound;

pub use dns::{DATAGRAM_BYTES, exchange, exchange_from};
pub use egress::Egress;
pub use networks::{GroupNetworks, PrivateNetworks, is_of_the_machine, not_allowed};
pub use outbound::{OutOfReach, Outbound, Reach, SetupError, why};
