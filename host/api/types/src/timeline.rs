//! What has happened, to whom, and for how long: the timeline, incidents and availability.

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

/// The most items of a page.
pub const MOST: usize = 1_000;
/// The most bytes of a name or another text in a query.
pub const LONGEST_TEXT: usize = 300;

/// Which entries of the timeline are wanted.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TimelineQuery {
    /// Only those from this time on, such as `2h ago`, `yesterday 18:00` or `2026-03-01T14:30:05Z`.
    pub since: Option<String>,
    /// Only those before this time.
    pub until: Option<String>,
    /// The time zone of a time that names none. The default is UTC.
    pub time_zone: Option<String>,
    /// Only those that are about this name or mention it: a site, a service, a zone, a cluster, a node or a client.
    pub subject: Option<String>,
    /// Only those of these kinds, separated by commas: `incident`, `site`, `line`, `record`, `database`, `member`, `plan`,
    /// `plugin`, `webhook`, `change`.
    pub kind: Option<String>,
    /// The `earlier` of a page, for the page before it.
    pub before: Option<String>,
    /// At most this many, from 1 to 1,000. The default is 100.
    #[schemars(range(min = 1, max = MOST))]
    pub limit: Option<usize>,
    /// Whether to send each entry as it is recorded.
    pub watch: Option<bool>,
}

/// Which incidents are wanted.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct IncidentQuery {
    /// Whether to leave out those that have ended.
    pub open: Option<bool>,
    /// Only those that concern the service with this name.
    pub service: Option<String>,
    /// Only those with a lower number.
    pub before: Option<u64>,
    /// At most this many, from 1 to 1,000. The default is 100.
    #[schemars(range(min = 1, max = MOST))]
    pub limit: Option<usize>,
}

/// Whose availability is wanted.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AvailabilityQuery {
    /// Only those of this kind.
    pub kind: Option<SubjectKind>,
    /// Only those with this name.
    pub name: Option<String>,
    /// Only those whose names contain this, in any case.
    pub find: Option<String>,
    /// How many to skip.
    pub offset: Option<usize>,
    /// At most this many, from 1 to 1,000. The default is 100.
    #[schemars(range(min = 1, max = MOST))]
    pub limit: Option<usize>,
}

/// Reads the last entries that the client may read.
pub fn entries(query: &TimelineQuery) -> Call<TimelinePage> {
    Call::new(Method::GET, with_query(TIMELINE, query))
}

/// Reads the last incidents.
pub fn incidents(query: &IncidentQuery) -> Call<IncidentPage> {
    Call::new(Method::GET, with_query(INCIDENTS, query))
}

/// Reads an incident with its steps.
pub fn incident(number: u64) -> Call<Incident> {
    Call::new(Method::GET, format!("{INCIDENTS}/{number}"))
}

/// Reads for how long services, sites, lines and shards were up.
pub fn availability(query: &AvailabilityQuery) -> Call<AvailabilityPage> {
    Call::new(Method::GET, with_query(AVAILABILITY, query))
}
