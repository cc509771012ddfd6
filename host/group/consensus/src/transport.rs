//! Carries frames between two members, without interpreting them.
//!
//! [`dial`] opens a connection, at one of the addresses of a [`PeerAddress`]. [`wire`] carries [`Frame`]s over it, the
//! long ones in fragments, and measures its [`Rate`].

pub(crate) mod dial;
mod frame;
mod peer_address;
mod window;
pub(crate) mod wire;
mod within;

pub(crate) use frame::{Direction, Frame, NOT_AGREED, Part};
pub(crate) use peer_address::PeerAddress;
pub(crate) use window::Rate;
pub use within::within;
