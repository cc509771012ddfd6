//! Portolan plugin for Huawei Cloud DNS (API version 2.1, record sets with lines).
//!
//! The service has record sets, as the daemon does, each with an id, a line and a state. [`HuaweiCloud`]
//! reads them (`set`), decides on each change (`plan`) and makes it (`apply`). `account` has the API's
//! calls, `zones` those about zones, `client` sends them and interprets the errors, and [`sdk_hmac`] implements
//! the signature.

mod account;
mod apply;
mod client;
mod huaweicloud;
mod line;
mod plan;
pub mod sdk_hmac;
mod set;
mod zones;

pub use huaweicloud::{HuaweiCloud, Settings};

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_provider!(HuaweiCloud);
