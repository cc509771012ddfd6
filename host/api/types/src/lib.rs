//! The requests and answers of the HTTP API, for the server and its clients alike.
//!
//! Each module has the types of one domain, and a function for each operation, which gives a [`Call`].
//! [`client`] sends calls to a group.

#![forbid(unsafe_code)]

pub mod access;
pub mod adoption;
mod call;
pub mod changes;
pub mod client;
pub mod clusters;
pub mod desired;
pub mod dns;
pub mod dnssec;
mod error;
pub mod group;
pub mod kv;
pub mod line_sources;
pub mod plugins;
pub mod record_sets;
pub mod resource;
pub mod search;
pub mod sites;
pub mod timeline;
pub mod webhooks;

pub use call::{Call, Precondition, SUBJECT_HEADER};
pub use changes::Via;
pub use error::{ErrorDetail, ErrorReply};
