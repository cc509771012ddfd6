//! Frames between two members, whatever they mean.
//!
//! [`dial`] opens a connection, at one of the addresses of a [`PeerAddress`]. [`wire`] carries [`Frame`]s over it, the
//! long ones in fragments, and measures its [`Rate`].

pub mod dial;
mod frame;
mod peer_address;
mod window;
pub mod wire;
mod within;

pub use frame::{Direction, Frame, NOT_AGREED, Part};
pub use peer_address::PeerAddress;
pub use window::Rate;
pub use within::within;
