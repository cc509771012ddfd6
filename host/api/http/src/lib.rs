//! Portolan's HTTP interface. It serves the native API under `/api/v1`, a KV compatibility API (the "KV contract"), the
//! CocoaSyncer-compatible routes under `/v1`, health, metrics, and the endpoint where members connect to one another.
//!
//! A request passes the server ([`serve`]), the table of routes ([`router`]) and its route's middleware. The middleware
//! authorizes the request ([`portolan_access`]), limits it and records its metrics. A handler then parses the request
//! and calls a domain crate. All errors are converted to responses in one place ([`ApiError`]).

#![forbid(unsafe_code)]

mod accept;
mod access;
mod address;
mod answer;
mod audited;
mod cluster;
mod computed;
mod connection;
mod desired;
mod dns;
mod dyndns;
mod error;
mod form;
mod guard;
mod health;
mod hosts;
mod http_metrics;
mod identity;
mod invitations;
mod json;
mod key;
mod kv;
mod kv_contract;
mod members;
mod memory;
mod metrics;
mod middleware;
mod openapi;
mod params;
mod peers;
mod permitted_body;
mod plugins;
mod preconditions;
mod raft_peers;
mod replies;
mod resource;
mod route;
mod router;
mod routes;
mod search;
mod serve;
mod settings;
mod shards;
mod sites;
mod snapshot;
mod sse;
mod state;
mod status;
mod streamed;
mod subject;
mod supervisor;
mod timeline;
mod tls;
mod upload;
mod v1;
mod webhooks;

pub use address::{AddressError, check_address};
pub use error::ApiError;
pub use hosts::{HostName, Hosts, NoHost};
pub use http_metrics::HttpMetrics;
pub use metrics::register_process;
pub use router::{RouteMethod, router, routes};
pub use serve::{Certificates, Security, StartupGate, listen, serve};
pub use state::ApiState;
use state::Shared;
pub use v1::ContractSecret;

#[cfg(test)]
mod tests;
