//! The history of what people changed in a zone, and reverts.

use http::Method;
use portolan_dns::ZoneName;
pub use portolan_steering::changes::{
    ChangeAction, ChangeCounts, ChangeDiff, ChangeFilter, ChangeKind, ChangeList, ChangeSummary,
    DeltaView, DiffWindow, RevertOutcome, RevertPreview, RevertQuery, RevertSpec, Via,
};

use crate::Call;
use crate::dns::zone_path;
use crate::resource::with_query;

/// Reads a page of the history of a zone.
pub fn list(zone: &ZoneName, filter: &ChangeFilter) -> Call<ChangeList> {
    let path = zone_path(zone) + "/changes";
    Call::new(Method::GET, with_query(&path, filter))
}

/// Reads one entry of a zone's history, with a page of its changes.
pub fn diff(zone: &ZoneName, id: u64, window: DiffWindow) -> Call<ChangeDiff> {
    let path = format!("{}/changes/{id}", zone_path(zone));
    Call::new(Method::GET, with_query(&path, &window))
}

/// Builds the API call that shows what reverting a zone to an earlier state would change.
pub fn preview(zone: &ZoneName, query: &RevertQuery) -> Call<RevertPreview> {
    let path = zone_path(zone) + "/revert";
    Call::new(Method::GET, with_query(&path, query))
}

/// Reverts a zone, making the changes that a preview has shown.
pub fn revert(zone: &ZoneName, spec: &RevertSpec) -> Call<RevertOutcome> {
    Call::new(Method::POST, zone_path(zone) + "/revert").with(spec)
}
