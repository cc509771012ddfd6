//! The trait of DNS providers, and the glue between it and the component's exports.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;

use crate::{
    Daemon, Host,
    bindings::{exports::portolan::dns::provider::Guest, portolan::plugin::settings as configured},
    dns::{Caps, Change, DnsLine, Error, Facts, Outcome, RecordPage, RecordSet, ZonePage, ZoneRef},
    sets::{self, DEFAULT_LINE},
};

/// One result for each item, or one error for all of them.
pub type Each<T> = Result<Vec<Result<T, Error>>, Error>;

/// A DNS provider. `wit/dns-0.3.0/provider.wit` defines what each function promises.
///
/// Every call from the daemon runs in a fresh instance of the plugin. Each call builds a new provider from the DNS
/// account's settings.
pub trait Provider: Sized {
    /// The binding's settings. Reject unknown fields (`#[serde(deny_unknown_fields)]`).
    type Settings: DeserializeOwned;

    /// The provider's capabilities, whatever its settings.
    fn describe() -> Caps;

    /// Makes the provider for one call, or says what is wrong with the settings. It gets no host, because the
    /// interface's `describe`, which must not send requests, also calls it.
    fn new(settings: Self::Settings) -> Result<Self, Error>;

    /// The provider's capabilities with these settings. Implement this if some settings remove capabilities.
    fn caps(&self) -> Caps {
        Self::describe()
    }

    /// Lists the account's zones.
    fn zones(&self, host: &dyn Host, cursor: Option<&str>) -> Result<ZonePage, Error>;

    /// Looks up what requests need to address a zone, such as its id. Keep the default if the name is enough.
    fn find_zone(&self, host: &dyn Host, zone: &str) -> Result<String, Error> {
        let _ = (host, zone);
        Ok(String::new())
    }

    /// The zone's id or other handle, as [`Provider::find_zone`] returns it. When the plugin runs in the daemon, which
    /// caches the handle, this sends no request.
    fn zone_handle(&self, host: &dyn Host, zone: &str) -> Result<String, Error> {
        match host.zone_handle() {
            Some(handle) => Ok(handle.to_owned()),
            None => self.find_zone(host, zone),
        }
    }

    /// Lists the lines that records of this zone can use. Keep the default for a provider without lines.
    fn lines(&self, host: &dyn Host, zone: &str) -> Result<Vec<DnsLine>, Error> {
        let _ = (host, zone);
        Ok(vec![DnsLine { code: DEFAULT_LINE.to_owned(), label: "Default".to_owned() }])
    }

    /// Reads all record sets of the zone, or those of one name.
    fn read(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<RecordPage, Error>;

    /// Returns a desired set as it will read back after it is written, as far as that is known without asking the
    /// service. The error says why the service cannot store it.
    fn normal(&self, zone: &str, wanted: RecordSet) -> Result<RecordSet, Error> {
        sets::normalize(zone, wanted, &self.caps())
    }

    /// Returns each desired set as it will read back after it is written. Keep the default if [`Provider::normal`] is
    /// enough.
    fn normalize(&self, host: &dyn Host, zone: &str, wanted: Vec<RecordSet>) -> Each<RecordSet> {
        let _ = host;
        let normal = |set| self.normal(zone, set);
        Ok(wanted.into_iter().map(normal).collect())
    }

    /// Applies the changes to the zone, and returns one result per change, in order.
    fn apply(&self, host: &dyn Host, zone: &str, changes: Vec<Change>) -> Each<Outcome>;

    /// The state of the jobs that `apply` has returned. Keep the default if no change is ever pending.
    fn poll(&self, host: &dyn Host, zone: &str, jobs: Vec<String>) -> Each<Outcome> {
        let _ = (host, zone, jobs);
        Err(Error::Unsupported("this provider has no jobs".to_owned()))
    }
}

/// Makes a provider from its settings in JSON.
pub fn settings<P: Provider>(json: &str) -> Result<P, Error> {
    // Parse the settings from bytes, like replies, because each kind of JSON input adds some KB to the component.
    let settings = serde_json::from_slice(json.as_bytes())
        .map_err(|error| Error::Invalid(format!("the binding's settings: {error}")))?;
    P::new(settings)
}

/// Exports `P` from the component. Used only by [`crate::export_provider!`].
pub struct Exported<P>(PhantomData<P>);

impl<P: Provider + 'static> Guest for Exported<P> {
    fn describe() -> Result<Caps, Error> {
        Ok(bound::<P>()?.caps())
    }

    fn zones(cursor: Option<String>) -> Result<ZonePage, Error> {
        bound::<P>()?.zones(&Daemon::default(), cursor.as_deref())
    }

    fn find_zone(name: String) -> Result<String, Error> {
        bound::<P>()?.find_zone(&Daemon::default(), &name)
    }

    fn lines(zone: ZoneRef) -> Result<Vec<DnsLine>, Error> {
        bound::<P>()?.lines(&host(zone.handle), &zone.name)
    }

    fn read(
        zone: ZoneRef,
        name: Option<String>,
        cursor: Option<String>,
    ) -> Result<RecordPage, Error> {
        bound::<P>()?.read(&host(zone.handle), &zone.name, name.as_deref(), cursor.as_deref())
    }

    fn normalize(zone: ZoneRef, mut wanted: Vec<RecordSet>) -> Each<RecordSet> {
        // Facts are the provider's to report, so those that the daemon passes in must not be returned.
        wanted.iter_mut().for_each(|set| set.facts = Facts::NONE);
        bound::<P>()?.normalize(&host(zone.handle), &zone.name, wanted)
    }

    fn apply(zone: ZoneRef, changes: Vec<Change>) -> Each<Outcome> {
        bound::<P>()?.apply(&host(zone.handle), &zone.name, changes)
    }

    fn poll(zone: ZoneRef, jobs: Vec<String>) -> Each<Outcome> {
        bound::<P>()?.poll(&host(zone.handle), &zone.name, jobs)
    }
}

fn host(handle: String) -> Daemon {
    Daemon { zone_handle: Some(handle) }
}

/// The provider for the binding of this call.
fn bound<P: Provider>() -> Result<P, Error> {
    settings(&configured::json())
}

/// Exports a [`Provider`] from the component. Use it once per plugin.
/// `export_provider!(Acme)` and `export_provider!(Acme, attributes)` do the same.
#[macro_export]
macro_rules! export_provider {
    ($provider:ty $(, attributes)?) => {
        // Export only for WebAssembly: native builds are for tests, and there the export names would not link.
        #[cfg(target_arch = "wasm32")]
        const _: () = {
            type Exported = $crate::Exported<$provider>;
            $crate::bindings::export!(
                Exported with_types_in $crate::bindings
            );
        };
        #[cfg(not(target_arch = "wasm32"))]
        const _: fn(&str) -> Result<$provider, $crate::dns::Error> = $crate::settings;
    };
}
