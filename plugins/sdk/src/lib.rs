//! The SDK for Portolan plugins in Rust.
//!
//! A DNS provider plugin is a `cdylib` crate for `wasm32-wasip2` that contains three things: a type that
//! implements [`Provider`], the line [`export_provider!`], and the line [`manifest!`], which embeds
//! `manifest.json` where the daemon reads it without running the plugin. `examples/minimal.rs` is a
//! complete plugin. For a service with the usual API of single records, [`RecordsProvider`] and
//! [`export_records!`] are less work.
//!
//! A migration policy contains the same three things: a type that implements [`balancing::Policy`], the line
//! [`export_policy!`], and the manifest. It is a pure function, so it has no host.
//!
//! A DNS provider reaches the outside only through a [`Host`]. In the daemon that is [`Daemon`]. In the
//! plugin's own tests, which run natively, it is `testing::TestHost` (feature `testing`). The sandbox
//! has no files, environment, sockets or threads.
//!
//! | module | purpose |
//! |---|---|
//! | [`dns`] | the types of the provider interface |
//! | [`attributes`] | what a service stores with a record, and how it serves it |
//! | [`single`] | the types of the interface for single records |
//! | [`credentials`] | texts with credentials in them, and signatures |
//! | [`http`] | HTTP requests, and the errors that their failures become |
//! | [`message`] | the same for DNS messages |
//! | [`Endpoint`] | the address of an API |
//! | [`signing`] | hashes and timestamps for request signatures |
//! | [`oauth`] | requests with an access token, and the login for it |
//! | [`pages`] | paged lists |
//! | [`names`] | zone-relative and absolute names |
//! | [`lines`] | line codes |
//! | [`content`] | the canonical spelling of record contents |
//! | [`rdata`] | record types, and record contents as octets |
//! | [`sets`] | checks and comparisons of record sets |
//! | [`records`] | `read` and `apply` for single records with weights, states or locks |
//! | [`balancing`] | the types and the trait of migration policies |
//! | [`migration`] | helpers for making plans |
//! | [`notify`] | notifiers, which deliver alarms |
//! | [`resource`] | site resources, which move with their site |
//! | [`steering`] | the types and the trait of steering policies, which [`export_steering!`] exports |

#![warn(missing_docs)]

pub mod attributes;
pub mod balancing;
#[doc(hidden)]
pub mod bindings;
pub mod content;
pub mod credentials;
mod endpoint;
mod host;
pub mod http;
mod interface;
pub mod lines;
mod manifest;
pub mod message;
pub mod migration;
pub mod names;
pub mod notify;
pub mod oauth;
pub mod pages;
mod provider;
pub mod records;
mod records_provider;
pub mod resource;
pub mod sets;
pub mod signing;
pub mod steering;
#[cfg(feature = "testing")]
pub mod testing;

pub use bindings::exports::portolan::dns::provider as dns;
pub use bindings::records::exports::portolan::records::records as single;
pub use credentials::{Error as CredentialError, HmacChain};
pub use endpoint::{Endpoint, EndpointSettings};
pub use host::{Clock, Daemon, Host, Level};
pub use portolan_rdata as rdata;
#[doc(hidden)]
pub use provider::Exported;
pub use provider::{Each, Provider, settings};
#[doc(hidden)]
pub use records_provider::ExportedRecords;
pub use records_provider::RecordsProvider;
