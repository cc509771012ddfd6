//! Certificates are judged by the group's time, so that one wrong clock cuts no member off.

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

/// The group's current time, against which the validity of certificates is checked.
pub fn now() -> UnixTime {
    UnixTime::since_unix_epoch(group_clock::since_epoch())
}

/// A builder for a TLS client configuration that uses the group's time.
pub fn client_builder() -> ConfigBuilder<ClientConfig, WantsVersions> {
    ClientConfig::builder_with_details(provider(), Arc::new(GroupTime))
}

pub(crate) fn server_builder() -> ConfigBuilder<ServerConfig, WantsVersions> {
    ServerConfig::builder_with_details(provider(), Arc::new(GroupTime))
}
