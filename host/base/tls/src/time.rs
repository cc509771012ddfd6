//! Checks the validity of certificates against the time that the members agree on, not the system clock, so that a
//! wrong system clock does not cut a member off.

use std::sync::Arc;

use portolan_types::group_clock;
use rustls::pki_types::UnixTime;
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, ConfigBuilder, NamedGroup, ServerConfig, WantsVersions};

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

/// Like [`client_builder`], for frequent connections that carry no secret. It offers X25519 first. rustls prefers a
/// post-quantum key exchange, which costs more, and only protects what is worth recording for years.
pub fn cheap_client_builder() -> ConfigBuilder<ClientConfig, WantsVersions> {
    let mut provider = Arc::unwrap_or_clone(provider());
    provider.kx_groups.sort_by_key(|it| it.name() != NamedGroup::X25519);
    ClientConfig::builder_with_details(Arc::new(provider), Arc::new(GroupTime))
}

pub(crate) fn server_builder() -> ConfigBuilder<ServerConfig, WantsVersions> {
    ServerConfig::builder_with_details(provider(), Arc::new(GroupTime))
}
