//! The plugin host: loads, checks, grants, limits and calls WebAssembly components.
//!
//! [`Sandbox::load`] reads what a component imports and what its manifest requests, compiles it, and returns a
//! [`Plugin`]. With a [`Compiler`], it is compiled in a separate process. Nothing runs until the plugin is called.
//! [`Plugin::dns`] binds it to an operator's [`Grants`]. Each method of the resulting [`DnsPlugin`] is one call: a
//! fresh instance with a deadline, a memory limit, and budgets for CPU time, host calls, requests, bytes and log lines.
//! A misbehaving plugin ends only its own call, with a [`CallError`]. [`Plugin::records`] does the same for a provider
//! with single records.
//!
//! [`Plugins::policy`] returns a [`MigrationPolicy`]. Policies are called like other plugins, but get no network, clock
//! or randomness, so the same input always gives the same plan.
//!
//! Every HTTP request and every DNS message of every plugin goes through one guard. It checks
//! grants and addresses, inserts credentials or signs with them, and masks them in responses.
//! Credentials never enter the sandbox. [`quota`] keeps requests within the vendor's quotas.
//!
//! [`Plugins`] watches a directory of plugin files and compiles them in the background. An [`IncludedComponent`] is
//! compiled on first use. A [`Trust`] can decide which versions run, and [`Signers`] whose signatures they need. No
//! other crate of the daemon depends on wasmtime.

#![allow(clippy::disallowed_methods, reason = "plugins run on threads of their own, in real time")]

mod access;
mod binding;
mod breaker;
mod cache;
mod call;
mod compiler;
mod dns;
mod error;
mod expiring;
mod exports;
mod failures;
mod grants;
mod guard;
mod host_name;
mod inspect;
mod kind;
mod launcher;
mod load;
mod log;
mod manifest;
mod meter;
mod metrics;
pub mod migration;
mod minisign;
mod native;
mod no_clock;
pub mod notify;
mod options;
mod plugin;
pub mod records;
mod registry;
pub mod resource;
mod sandbox;
mod schema;
mod server;
mod signers;
mod state;
pub mod steering;
mod wit;
mod world;
mod zone_handles;

pub use access::{Access, AccessError, BindingLimits, Proxy, ProxyUrl, RotatingCredentials};
pub use cache::user_cache_dir;
pub use compiler::{Compiler, compile_for_parent};
pub use dns::{
    Attribute, AttributeValue, Caps, Change, DnsLine, DnsPlugin, Facts, Features, Masking, Outcome,
    Read, RecordKey, RecordPage, RecordSet, RecordValue, Restriction, Zone, ZonePage,
};
pub use error::{
    BindingError, CallError, CallSite, LoadError, PolicyError, ProviderError, SetupError,
};
pub use failures::LastFailure;
pub use grants::{Grants, HostGrant, HostGrantError};
#[cfg(feature = "fuzzing")]
pub use guard::admitted_url;
pub use guard::{Exchange, Lookup, Tape, would_be_masked};
pub use inspect::{Inspected, inspect, manifest_of};
pub use kind::PluginKind;
pub use log::LogLine;
pub use manifest::{CnameSupport, LimitAsks, Manifest, Provenance, SECTION as MANIFEST_SECTION};
pub use migration::MigrationPolicy;
pub use minisign::{KeyError, KeyId, PublicKey, SecretKey, SignatureError};
pub use options::{Limits, SandboxOptions};
pub use plugin::Plugin;
pub use portolan_credentials::{CredentialAsk, Use as CredentialUse};
pub use registry::{
    Absence, Asks, BreakerStatus, IncludedComponent, PluginState, PluginStatus, Plugins, Trust,
    Verdict, plugin_files,
};
pub use sandbox::Sandbox;
pub use schema::Setting;
pub use signers::{Package, Signers};
