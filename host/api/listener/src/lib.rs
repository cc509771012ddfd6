//! Admits connections to the daemon's port, before any request is read.
//!
//! [`Slots`] limit the listener's use of file descriptors, [`handshake`] tells members from clients, and
//! [`Certificates`] holds the TLS certificates that both are shown.

#![forbid(unsafe_code)]

mod certificates;
pub mod handshake;
mod slots;

pub use certificates::Certificates;
pub use slots::{Busy, Slot, Slots};
