//! Portolan plugin for Amazon Route 53 (API version 2013-04-01).
//!
//! The service has record sets with a routing policy. Simple sets are on the line `default`, and each
//! set with geolocation routing is on its own line (`line`). [`Route53`] reads them (`list`, `rrset`,
//! `xml`), plans the writes (`plan`), and makes them in transactions (`apply`). `client` makes the API's
//! calls and interprets its errors, [`sigv4`] implements its signature, and `escape` handles its escaped
//! characters.

mod apply;
mod client;
mod escape;
mod line;
mod list;
mod plan;
mod route53;
mod rrset;
pub mod sigv4;
mod xml;

pub use route53::{Route53, Settings};

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(Route53, attributes);
