//! A stand-in whose account a test chooses.

use std::net::Ipv4Addr;
use std::ops::Deref;

use crate::front::{Front, Service};

/// A running stand-in that was started with credentials and zones. It dereferences to its [`Front`], and so
/// to the service. Dropping it stops it.
pub struct Stub<S>(Front<S>);

impl<S: Service> Stub<S> {
    pub(crate) async fn open(address: Ipv4Addr, service: S) -> Self {
        Self(Front::start_on(address, service).await)
    }
}

impl<S> Deref for Stub<S> {
    type Target = Front<S>;

    fn deref(&self) -> &Front<S> {
        &self.0
    }
}
