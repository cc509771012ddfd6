//! What operators see of a line source.

use portolan_consensus::documents::Stored;
use portolan_dns::LineCode;
use portolan_networks::LineFormat;
use portolan_types::{Message, Revision};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::line_data::current::SourceInForce;
use crate::line_data::source::{Source, Version};
use crate::line_data::spec::shown_url;

/// A line source: its settings, and its state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LineSourceView {
    /// Its name.
    pub name: String,
    /// The revision of its last change.
    pub revision: Revision,
    /// Its own priority, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u32>,
    /// The host of the file that is downloaded, with `/set` for the rest of the URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The time between two downloads. Milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval_ms: Option<u64>,
    /// Whether the host of the URL may have a private address.
    pub allow_private: bool,
    /// The line of a downloaded list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<LineCode>,
    /// Whether that line gets the addresses that the list does not have.
    pub invert: bool,
    /// Its state. A request may have it; it is ignored there.
    pub status: LineSourceStatus,
}

/// The state of a line source. Times are in milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LineSourceStatus {
    /// The networks that are in force.
    pub data: Option<LineDataView>,
    /// The priority that they have.
    pub priority: Option<u32>,
    /// Their lines, in order.
    pub lines: Vec<LineCode>,
    /// How many of them are on another line, wholly or in part, because another network comes first.
    pub overruled: usize,
    /// A download that waits to be accepted or discarded.
    pub held: Option<LineDataView>,
    /// Whether a download was asked for, and has not ended.
    pub downloading: bool,
    /// When the last download ended.
    pub last_download_ms: Option<u64>,
    /// When the next one is due.
    pub next_download_ms: Option<u64>,
    /// What needs an operator.
    pub trouble: Option<Message>,
}

/// One import of a source's networks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LineDataView {
    /// The format of its file.
    pub format: LineFormat,
    /// The number of IPv4 networks.
    pub ipv4: usize,
    /// The number of IPv6 networks.
    pub ipv6: usize,
    /// What they take in the store.
    pub bytes: usize,
    /// When they were imported. Milliseconds since 1970.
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
