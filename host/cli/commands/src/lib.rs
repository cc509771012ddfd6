//! The command line's client: the commands that manage a running group, its sharded clusters and its DNS
//! steering, over any member's API.
//!
//! ```text
//! ClientCommand ──> Session ──> HTTP ──> a member's API
//!                      └──────> tables for people, JSON for programs
//! ```
//!
//! * [`session`]: what all commands share: contexts, calls, tables and errors.
//! * [`apply`], [`sites`], [`demo`]: the whole desired state; whole sites; two sites on loopback.
//! * `maintenance`: drains of nodes, and rolling restarts. `gateways`: external-dns and ACME, as desired records.
//! * [`plugin_index`]: signed lists of plugins.
//! * Each other module has the commands of its name.

#![allow(clippy::disallowed_methods, reason = "commands run in real time")]
#![forbid(unsafe_code)]

mod access;
pub mod apply;
mod backup;
mod clusters;
mod command;
pub mod demo;
mod dns;
mod duration;
mod follow;
mod gateways;
mod group;
mod invite;
mod key;
mod key_value;
mod kv;
mod maintenance;
mod member;
mod pem_files;
mod plugin;
pub mod plugin_index;
pub mod resource;
mod run;
mod search;
pub mod session;
mod settings;
mod signals;
pub mod sites;
mod sse;
mod status;
mod timeline;
mod tls;
mod webhook;

pub use clusters::{PASSWORD_VARIABLE, SENTINEL_PASSWORD_VARIABLE};
pub use command::{ClientCommand, KeyCommand, PluginCommand};
pub use plugin::{INDEX_KEY_VARIABLE, INDEX_VARIABLE};
pub use portolan_api_types::client::{
    CA_VARIABLE, TOKEN_FILE_VARIABLE, TOKEN_IN_CLEAR_VARIABLE, TOKEN_VARIABLE,
};

use self::run::Run;
use crate::session::{ClientError, Session, for_people, input, outline, table, terminal};

/// The flags that describe a DNS provider account, exported for the commands of other crates.
pub mod flags {
    pub use crate::dns::provider_access::AccessFlags;
    pub use crate::dns::secrets::CredentialSources;
    pub use crate::key_value::label;
    pub use crate::settings::typed_settings;
}
