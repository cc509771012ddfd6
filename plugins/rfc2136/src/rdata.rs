//! The numbers of record types, and the managed types.

use portolan_plugin::rdata::{GENERIC, types};

/// The number of the record type NS.
pub(crate) const NS: u16 = 2;
/// The number of the record type CNAME.
pub(crate) const CNAME: u16 = 5;
/// The number of the record type SOA.
pub(crate) const SOA: u16 = 6;

/// The DNS record types that the plugin manages: every type that it knows by name, and any other type that is given by
/// its number.
pub(crate) fn record_types() -> impl Iterator<Item = &'static str> {
    types().chain([GENERIC])
}
