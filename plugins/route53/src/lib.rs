//! Portolan plugin for Amazon Route 53 (API version 2013-04-01).
//!
//! Route 53 gives each record set a routing policy. Simple sets map to Portolan's ISP line `default`, and each set with
//! geolocation routing maps to its own line (module `line`). [`Route53`] reads the sets (`list`, `rrset`, `xml`), plans
//! the writes (`plan`), and makes them in transactions (`apply`). `client` calls the API and interprets its errors.
//! [`sigv4`] signs the requests, and `escape` handles the API's escaped characters.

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
portolan_plugin::export_provider!(Route53);
