//! What operators see of a line source (a list of IP networks with their ISP lines).

use portolan_consensus::documents::Stored;
use portolan_dns::LineCode;
use portolan_networks::LineFormat;
use portolan_types::{Message, Revision};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::line_data::current::SourceInForce;
use crate::line_data::source::{Source, Version};
use crate::line_data::spec::shown_url;

/// A line source (a list of IP networks with their ISP lines): its settings, and its state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LineSourceView {
    /// The line source's name.
    pub name: String,
    /// The revision of the line source's last change.
    pub revision: Revision,
    /// The priority that was set for this list of IP networks, if any. It decides where lists overlap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u32>,
    /// The download URL, masked because it may contain a secret: everything after the host is replaced by the
    /// placeholder `/set`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The time between two downloads. Milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval_ms: Option<u64>,
    /// Whether the host of the URL may have a private address.
    pub allow_private: bool,
    /// The ISP line to which the networks of a downloaded plain list belong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<LineCode>,
    /// Whether the ISP line in `line` gets the addresses that are not in the list of networks.
    pub invert: bool,
    /// The source's state. It is ignored in requests.
    pub status: LineSourceStatus,
}

/// The state of a line source. Times are in milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LineSourceStatus {
    /// The imported networks that are in use.
    pub data: Option<LineDataView>,
    /// The effective priority of this list's IP networks where lists overlap.
    pub priority: Option<u32>,
    /// The ISP lines that this list's IP networks belong to, sorted.
    pub lines: Vec<LineCode>,
    /// How many of this list's IP networks are wholly or partly assigned to another ISP line, because an overlapping
    /// network takes precedence.
    pub overruled: usize,
    /// A suspicious download that is held back until an operator accepts or discards it.
    pub held: Option<LineDataView>,
    /// Whether a download was requested and has not finished yet.
    pub downloading: bool,
    /// When the last download ended.
    pub last_download_ms: Option<u64>,
    /// When the next download is due.
    pub next_download_ms: Option<u64>,
    /// A problem with this list of IP networks and their ISP lines. An operator must resolve it.
    pub trouble: Option<Message>,
}

/// One import of a list of IP networks with their ISP lines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LineDataView {
    /// The format of the imported file.
    pub format: LineFormat,
    /// The number of IPv4 networks.
    pub ipv4: usize,
    /// The number of IPv6 networks.
    pub ipv6: usize,
    /// The size of the networks in the store, in bytes.
    pub bytes: usize,
    /// When the networks were imported. Milliseconds since 1970.
    pub imported_ms: u64,
}

impl LineSourceView {
    pub(crate) fn new(
        name: &str,
        stored: &Stored<Source>,
        in_force: Option<&SourceInForce>,
    ) -> Self {
        let source = &stored.document;
        let subscription = source.subscription.as_ref();
        Self {
            name: name.to_owned(),
            revision: stored.modified,
            priority: source.priority,
            url: subscription.map(|it| shown_url(&it.origin)),
            interval_ms: subscription.map(|it| it.interval_ms),
            allow_private: subscription.is_some_and(|it| it.allow_private),
            line: subscription.and_then(|it| it.line.clone()),
            invert: subscription.is_some_and(|it| it.invert),
            status: LineSourceStatus {
                data: source.data.as_ref().map(LineDataView::of),
                priority: in_force.map(|it| it.priority).or(source.priority),
                lines: in_force.map(|it| it.lines.clone()).unwrap_or_default(),
                overruled: in_force.map_or(0, |it| it.overruled),
                held: source.held.as_ref().map(LineDataView::of),
                downloading: source.is_due,
                last_download_ms: source.attempt.as_ref().map(|it| it.at_ms),
                next_download_ms: source.next_download_ms().filter(|_| !source.is_due),
                trouble: source.trouble(name).map(|it| it.message),
            },
        }
    }
}

impl LineDataView {
    fn of(version: &Version) -> Self {
        let [ipv4, ipv6] = version.networks;
        Self {
            format: version.format,
            ipv4,
            ipv6,
            bytes: version.bytes,
            imported_ms: version.imported_ms,
        }
    }
}
