//! How much an alert matters.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::TroubleKind;

/// How much an alert or an incident matters, from least to most.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The event was planned or requested by an operator, and nothing has failed.
    #[default]
    Info,
    /// Something has failed, but clients are still served.
    Warning,
    /// Clients are not served, data is lost, or Portolan cannot act.
    Critical,
}

impl Severity {
    /// The severity of a reported problem of this kind, if it is not part of an incident.
    pub fn of(kind: TroubleKind) -> Self {
        use TroubleKind::*;
        match kind {
            NoLeader | NoQuorum | Diverged | Disk | StoreFull | ServiceUnserved | ZoneFailing
            | WrongAnswer | DnssecBroken | WritesLost | ShardUnwritable | SitePlanFailed
            | ResourceDown | PluginRetired => Self::Critical,
            SiteAtRisk | StoreNearlyFull | NotVerified => Self::Warning,
            _ if kind.is_notice() => Self::Info,
            _ => Self::Warning,
        }
    }
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
