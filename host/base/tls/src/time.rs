//! Checks the validity of certificates against the time that the members agree on, not the system clock, so that a
//! wrong system clock does not cut a member off.

use std::sync::Arc;

use portolan_types::group_clock;
use rustls::pki_types::UnixTime;
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, ConfigBuilder, ServerConfig, WantsVersions};

use crate::provider;

#[derive(Debug)]
struct GroupTime;

impl TimeProvider for GroupTime {
    fn current_time(&self) -> Option<UnixTime> {
        Some(now())
    }
}

/// The current time that the members agree on, against which the validity of certificates is checked.
pub fn now() -> UnixTime {
    UnixTime::since_unix_epoch(group_clock::since_epoch())
}

/// A builder for a TLS client configuration that checks certificates against the time that the members agree on, not
/// the system clock.
pub fn client_builder() -> ConfigBuilder<ClientConfig, WantsVersions> {
    ClientConfig::builder_with_details(provider(), Arc::new(GroupTime))
}

pub(crate) fn server_builder() -> ConfigBuilder<ServerConfig, WantsVersions> {
    ServerConfig::builder_with_details(provider(), Arc::new(GroupTime))
}
