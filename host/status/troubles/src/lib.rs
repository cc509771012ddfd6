//! The status of the whole system: collects troubles and reports them through the API, metrics and webhooks.
//!
//! Each subsystem reports its problems through one trait (`conditions`, implemented in `domains`). The
//! [`StatusMonitor`] collects them for `GET /api/v1/status`, the metrics and the webhooks, so all three agree.
//!
//! * `report`: what a member knows about itself, and tells the others.
//! * `status`: the reports of all members and the conditions of the group's domains, as one answer.
//! * `expected`: the outages at an evacuated site, which are no trouble.
//! * `gauges`: the number of troubles, for Prometheus.
//! * `recorder`: the leader writes the timeline, with its incidents and availability.
//! * `onsets` → `notifier`: incidents, and the troubles that have lasted, sent to the `webhooks`. `site_alarms` times those of whole sites.
//! * [`search`]: one search across all domains.
//!
//! A new kind of trouble needs a line in [`portolan_types::TroubleKind`], and a message where it is found.

#![forbid(unsafe_code)]

mod conditions;
mod domains;
mod error;
mod expected;
mod gauges;
mod monitor;
mod notifier;
mod onsets;
mod recorder;
mod report;
pub mod search;
mod site_alarms;
mod status;
mod webhooks;

pub use domains::certificate::ApiCertificate;
pub use domains::group::{MemberRole, MemberStatus};
pub use domains::plugins::{DifferingPlugin, PluginFact, differing_from, short_digest};
pub use error::WebhooksError;
pub use monitor::{Domains, StatusMonitor};
pub use report::{Report, Reports};
pub use status::{GroupStatus, Status, WorkerStatus};
pub use webhooks::{SEALED, Webhooks};
