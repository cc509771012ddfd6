//! The trait of providers with single records, and the glue between it and the component's exports.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;

use crate::{
    Daemon, Host,
    bindings::portolan::plugin::settings,
    single::{DnsRecord, Failure, Guest, Objection, Page, Service, ZoneRef},
};

/// A DNS service with single records. `wit/records-0.4.0/records.wit` defines what each function promises.
pub trait RecordsProvider: Sized {
    /// The binding's settings. Reject unknown fields (`#[serde(deny_unknown_fields)]`).
    type Settings: DeserializeOwned;

    /// Makes the provider for one call, or says what is wrong with the settings.
    fn new(settings: Self::Settings) -> Result<Self, String>;

    /// What the service supports.
    fn describe(&self) -> Service;

    /// The names of the account's zones.
    fn zones(&self, host: &dyn Host) -> Result<Vec<String>, Failure>;

    /// Looks up what requests need to address a zone, such as its id. Keep the default if the name is enough.
    fn find_zone(&self, host: &dyn Host, name: &str) -> Result<String, Failure> {
        let _ = (host, name);
        Ok(String::new())
    }

    /// Lists one page of a zone's records. If `name` is given, only the records with that name are required, but others
    /// may be included.
    fn list(
        &self,
        host: &dyn Host,
        zone: &ZoneRef,
        name: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Page, Failure>;

    /// Why the service cannot store a desired record, or `None` if it can.
    fn objection(record: &DnsRecord) -> Option<String> {
        let _ = record;
        None
    }

    /// Adds a record.
    fn add(&self, host: &dyn Host, zone: &ZoneRef, record: &DnsRecord) -> Result<(), Failure>;

    /// Sets content, TTL, weight, attributes and `paused` of a record.
    fn update(&self, host: &dyn Host, zone: &ZoneRef, record: &DnsRecord) -> Result<(), Failure>;

    /// Deletes a record.
    fn delete(&self, host: &dyn Host, zone: &ZoneRef, record: &DnsRecord) -> Result<(), Failure>;
}

/// Exports `P` from the component. Used only by [`crate::export_records!`].
pub struct ExportedRecords<P>(PhantomData<P>);

impl<P: RecordsProvider + 'static> Guest for ExportedRecords<P> {
    fn describe() -> Result<Service, Failure> {
        Ok(bound::<P>()?.describe())
    }

    fn list_zones() -> Result<Vec<String>, Failure> {
        bound::<P>()?.zones(&Daemon::default())
    }

    fn find_zone(name: String) -> Result<String, Failure> {
        bound::<P>()?.find_zone(&Daemon::default(), &name)
    }

    fn list_records(
        zone: ZoneRef,
        name: Option<String>,
        cursor: Option<String>,
    ) -> Result<Page, Failure> {
        bound::<P>()?.list(&Daemon::default(), &zone, name.as_deref(), cursor.as_deref())
    }

    fn check_records(items: Vec<DnsRecord>) -> Vec<Objection> {
        let objection =
            |(item, index)| P::objection(item).map(|reason| Objection { index, reason });
        items.iter().zip(0..).filter_map(objection).collect()
    }

    fn add_record(zone: ZoneRef, item: DnsRecord) -> Result<(), Failure> {
        bound::<P>()?.add(&Daemon::default(), &zone, &item)
    }

    fn update_record(zone: ZoneRef, item: DnsRecord) -> Result<(), Failure> {
        bound::<P>()?.update(&Daemon::default(), &zone, &item)
    }

    fn delete_record(zone: ZoneRef, item: DnsRecord) -> Result<(), Failure> {
        bound::<P>()?.delete(&Daemon::default(), &zone, &item)
    }
}

/// Creates the DNS provider from the account settings of the current plugin call.
fn bound<P: RecordsProvider>() -> Result<P, Failure> {
    let settings = serde_json::from_slice(settings::json().as_bytes());
    let settings = settings.map_err(|error| format!("the binding's settings: {error}"));
    settings.and_then(P::new).map_err(Failure::Invalid)
}

/// Exports a [`RecordsProvider`] from the component. Use it once per plugin.
#[macro_export]
macro_rules! export_records {
    ($provider:ty) => {
        // Export only for WebAssembly: native builds are for tests, and there the export names would not link.
        #[cfg(target_arch = "wasm32")]
        const _: () = {
            type Exported = $crate::ExportedRecords<$provider>;
            $crate::bindings::records::export!(
                Exported with_types_in $crate::bindings::records
            );
        };
    };
}
