//! Caches the DNS provider's identifiers of zones, which the plugin function `find-zone` returns.

use std::time::Duration;

use crate::{
    CallError, ProviderError, expiring::Expiring, wit::exports::portolan::dns::provider::ZoneRef,
};

/// How long the provider's identifier (handle) for a DNS zone is cached. If a zone is recreated and its old identifier
/// still works, that can go unnoticed for this long.
const KEPT_FOR: Duration = Duration::from_secs(300);

/// The maximum length, in bytes, of the identifier that a plugin returns for a DNS zone.
const LONGEST: usize = 1024;

/// A cache of zone handles by zone name. A handle is what a plugin needs to address a zone at its provider, such as the
/// zone's id.
#[derive(Default)]
pub(crate) struct ZoneHandles(Expiring<20_000, { LONGEST + 255 }>);

impl ZoneHandles {
    /// Runs `call` with the zone's handle. `find` is awaited only if the handle is not cached.
    pub(crate) async fn with<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        zone: &str,
        find: impl Future<Output = Result<String, CallError>>,
        call: impl FnOnce(ZoneRef) -> F,
    ) -> Result<T, CallError> {
        let name = zone.to_owned();
        let handle = match self.0.get(zone) {
            Some(handle) => handle,
            None => {
                let handle = find.await?;
                self.0.put(name.clone(), handle.clone(), KEPT_FOR);
                handle
            }
        };
        let result = call(ZoneRef { name, handle }).await;
        if let Some(error) = result.as_ref().err().and_then(CallError::provider) {
            self.failed(zone, error);
        }
        result
    }

    /// Drops the cached provider id (handle) of a zone after any error except throttling. DNS services report the id of
    /// a deleted zone with many different errors.
    pub(crate) fn failed(&self, zone: &str, error: &ProviderError) {
        if !matches!(error, ProviderError::Throttled { .. }) {
            self.0.remove(zone);
        }
    }
}

/// Rejects a zone handle (the provider's id for a zone) that is too long.
pub(crate) fn check(handle: &str) -> Result<(), String> {
    match handle.len() {
        ..=LONGEST => Ok(()),
        bytes => Err(format!("the handle has {bytes} bytes, more than {LONGEST}")),
    }
}
