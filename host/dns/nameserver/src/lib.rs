//! The embedded authoritative DNS server, and the provider `local` that writes to it.
//!
//! Zones are documents in the store, one per record set. Every member keeps them in memory and
//! answers from there, according to the client's line. Steering changes them through the same
//! provider interface as any other DNS service.
//!
//! * `local`, `providers`, `settings`: the provider. `apply` decides the result of a change (pure).
//! * `documents`, `serial`: the data in the store.
//! * `follow` → `catalog`, `zone`, `node`, `name_key`: the zones in memory, as a series of immutable catalogs.
//! * `lines_file` → `lines`, `client`: identify the client and its line. `lines_view`: read access to that mapping for
//!   other crates. `file_lines`: the lines of all members.
//! * `answer` → `respond` → `serve`: from the question to the packet (the first two pure).
//! * `usual` → `prepared`: the fast path for most queries over UDP. `rotation`: the order of addresses.
//! * `listen`: the sockets. `nameserver`: the tasks. `shared`: the state that the tasks share.
//! * `signing`: DNSSEC. `cookie`: DNS cookies. `server_keys`: the secrets of both.
//! * `limiter`: response rate limiting. `transfer`, `notify`: support for secondaries.
//! * `transfer_keys`: the TSIG keys of secondaries. `tsig`: requests that are signed with them.

#![forbid(unsafe_code)]

mod answer;
mod apply;
mod catalog;
mod client;
mod cookie;
mod documents;
mod error;
mod file_lines;
mod follow;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
mod limiter;
mod lines;
mod lines_file;
mod lines_view;
mod listen;
mod local;
mod meter;
mod name_key;
mod nameserver;
mod node;
mod notify;
mod options;
mod prepared;
mod providers;
mod respond;
mod rotation;
mod serial;
mod serve;
mod server_keys;
mod settings;
mod shared;
mod signing;
mod transfer;
mod transfer_keys;
mod tsig;
mod usual;
mod wire;
mod zone;

pub use error::StartError;
pub use lines_view::{LinesReport, LinesView};
pub use listen::Listen;
pub use local::{delete_zone, served_zones};
pub use nameserver::Nameserver;
pub use options::{Options, Paths, RateOptions};
pub use providers::{LocalProviders, PLUGIN};
pub use signing::{ZoneSigning, signed_zones};
pub use transfer_keys::{KeyedBinding, TransferKeys};

#[cfg(test)]
mod tests;
