//! The timeline of events, incidents, and the availability of services, sites, ISP lines and shards.

use http::Method;
pub use portolan_timeline::{
    Availability, AvailabilityPage, Entry, EntryKind, Incident, IncidentPage, Shares, SubjectKind,
    TimelinePage, span,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Call;
use crate::resource::with_query;

pub const TIMELINE: &str = "/api/v1/timeline";
pub const INCIDENTS: &str = "/api/v1/incidents";
pub const AVAILABILITY: &str = "/api/v1/availability";

/// The maximum number of items on a page.
pub const MOST: usize = 1_000;
/// The maximum length in bytes of a name or another text in a query.
pub const LONGEST_TEXT: usize = 300;

/// The filter for timeline entries.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TimelineQuery {
    /// Lists only entries from this time on, such as `2h ago`, `yesterday 18:00` or `2026-03-01T14:30:05Z`.
    pub since: Option<String>,
    /// Lists only entries before this time.
    pub until: Option<String>,
    /// The time zone for `since` and `until`, if they name none. The default is UTC.
    pub time_zone: Option<String>,
    /// Lists only entries that are about this name or mention it: a site, a service, a zone, a cluster, a node or a
    /// client.
    pub subject: Option<String>,
    /// Lists only entries of these comma-separated kinds: `incident`, `site`, `line`, `record`, `database`, `member`,
    /// `plan`, `plugin`, `webhook`, `change`.
    pub kind: Option<String>,
    /// Pass the `earlier` value of a page to get the page before it.
    pub before: Option<String>,
    /// The maximum number of entries, from 1 to 1,000. The default is 100.
    #[schemars(range(min = 1, max = MOST))]
    pub limit: Option<usize>,
    /// Whether to stream entries as server-sent events as they are recorded.
    pub watch: Option<bool>,
}

/// The filter for incidents.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct IncidentQuery {
    /// Whether to list only incidents that have not ended.
    pub open: Option<bool>,
    /// Lists only incidents that concern the service with this name.
    pub service: Option<String>,
    /// Lists only incidents with a number lower than this.
    pub before: Option<u64>,
    /// The maximum number of incidents, from 1 to 1,000. The default is 100.
    #[schemars(range(min = 1, max = MOST))]
    pub limit: Option<usize>,
}

/// Selects the services, sites, ISP lines and shards for which availability is listed.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AvailabilityQuery {
    /// Lists only the availability of this kind of item, such as services or sites.
    pub kind: Option<SubjectKind>,
    /// Lists only services, sites, ISP lines and shards with this name.
    pub name: Option<String>,
    /// Lists only services, sites, ISP lines and shards whose names contain this text, ignoring case.
    pub find: Option<String>,
    /// The number of list items to skip.
    pub offset: Option<usize>,
    /// The maximum number of list items, from 1 to 1,000. The default is 100.
    #[schemars(range(min = 1, max = MOST))]
    pub limit: Option<usize>,
}

/// Reads the latest timeline entries that the client may read.
pub fn entries(query: &TimelineQuery) -> Call<TimelinePage> {
    Call::new(Method::GET, with_query(TIMELINE, query))
}

/// Reads the last incidents.
pub fn incidents(query: &IncidentQuery) -> Call<IncidentPage> {
    Call::new(Method::GET, with_query(INCIDENTS, query))
}

/// Reads an incident, with what has happened during it.
pub fn incident(number: u64) -> Call<Incident> {
    Call::new(Method::GET, format!("{INCIDENTS}/{number}"))
}

/// Reads for how long services, sites, ISP lines and shards were up.
pub fn availability(query: &AvailabilityQuery) -> Call<AvailabilityPage> {
    Call::new(Method::GET, with_query(AVAILABILITY, query))
}
