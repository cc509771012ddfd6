//! Stand-ins for the APIs of DNS vendors that no package ships as a server, real servers where one does
//! ([`Moto`]), and a front that makes any HTTP server fail on demand.
//!
//! A stand-in is written from the vendor's documentation and without the plugin's code, so that the two
//! can disagree: it checks signatures with an implementation of its own, keeps records as the service
//! does, and enforces the documented limits with the documented errors. Each is a [`Service`] behind a
//! [`Front`], which listens on loopback, keeps a list of the requests, and loses, cuts or replaces
//! answers as a test asks. [`DnsFront`] does the same before a DNS server.
//!
//! With the feature `providers`, the module `bench` binds a provider to any of them, and in `oracle` the
//! vendors' own packages say what is right.

#![forbid(unsafe_code)]
#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a stand-in reports a broken test by panicking"
)]

mod ali;
mod azure;
#[cfg(feature = "providers")]
pub mod bench;
mod cloudflare;
mod digitalocean;
mod dns_front;
mod dnspod;
mod front;
mod google;
mod hetzner;
mod huaweicloud;
mod moto;
#[cfg(feature = "providers")]
pub mod oracle;
mod python;
mod record_service;
mod signature;
mod stub;
mod telegram;
mod text;
mod tokens;
mod trouble;
mod vendor;
mod wecom;
mod westcn;

pub use ali::{Ali, AliRecord, AliStub};
pub use azure::Azure;
pub use cloudflare::{Cloudflare, CloudflareRecord, CloudflareStub};
pub use digitalocean::{DigitalOcean, DoRecord};
pub use dns_front::DnsFront;
pub use dnspod::{Dnspod, DnspodRecord, DnspodStub};
pub use front::{Answer, Call, Fault, Front, Relay, Service};
pub use google::Google;
pub use hetzner::{Hetzner, HetznerRecord, HetznerRrSet};
pub use huaweicloud::{Huawei, HuaweiSet};
pub use moto::Moto;
pub use record_service::{AccessKey, RecordService, StoredRecord};
pub use stub::Stub;
pub use telegram::{Telegram, TelegramMessage};
pub use trouble::{AnyFront, Seen, Trouble, When};
pub use vendor::{Binding, Vendor};
pub use wecom::{Wecom, WecomMessage};
pub use westcn::WestCn;
