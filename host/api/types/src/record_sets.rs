//! The record sets of a zone, one at a time.

use http::Method;
use portolan_dns::ZoneName;
pub use portolan_steering::{
    EditCounts, EditSpec, EditsSpec, KeySpec, RecordSetPage, RecordSetView, SetAddress, SetFilter,
    SetPatch, SetSource, SetSpec,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::Call;
use crate::dns::{ROOT, zone_path};
use crate::resource::{segment, with_query};

/// The query of a request about one record set.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetQuery {
    /// The record set's ISP line; `default` if omitted.
    pub line: Option<String>,
    /// The set identifier, for providers that allow several record sets with the same name, type and line.
    pub set_id: Option<String>,
}

/// The query of a request that pauses or resumes a record set.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SwitchQuery {
    /// The record set's ISP line; `default` if omitted.
    pub line: Option<String>,
    /// The set identifier, for providers that allow several record sets with the same name, type and line.
    pub set_id: Option<String>,
    /// Pauses or resumes only this value of the set. If omitted, all values are affected.
    pub value: Option<String>,
}

/// The query of a request with several edits.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct EditsQuery {
    /// `?dry_run=true` validates the request and returns its result, but changes nothing.
    pub dry_run: bool,
}

/// Reads one page of a zone's record sets.
pub fn list(zone: &ZoneName, filter: &SetFilter) -> Call<RecordSetPage> {
    let mut query = json!(filter);
    // Send `paused` as a string, because `with_query` would omit the boolean `false`.
    query["paused"] = json!(filter.paused.map(|paused| paused.to_string()));
    let path = zone_path(zone) + "/record-sets";
    Call::new(Method::GET, with_query(&path, &query))
}

/// Reads one record set, with its `ETag`.
pub fn get(set: &SetAddress) -> Call<RecordSetView> {
    Call::new(Method::GET, path(set, "", None))
}

/// Changes parts of a record set, or creates it.
pub fn patch(set: &SetAddress, patch: &SetPatch) -> Call<RecordSetView> {
    Call::new(Method::PATCH, path(set, "", None)).with(patch)
}

/// Deletes a record set.
pub fn delete(set: &SetAddress) -> Call<()> {
    Call::new(Method::DELETE, path(set, "", None))
}

/// Stops serving a record set, or one of its values.
pub fn pause(set: &SetAddress, value: Option<String>) -> Call<RecordSetView> {
    Call::new(Method::POST, path(set, "/pause", value))
}

/// Serves a record set again, or one of its values.
pub fn resume(set: &SetAddress, value: Option<String>) -> Call<RecordSetView> {
    Call::new(Method::POST, path(set, "/resume", value))
}

fn path(set: &SetAddress, action: &str, value: Option<String>) -> String {
    let [zone, name, rtype] = [&set.zone, &set.name, &set.rtype].map(|part| segment(part));
    let given = |text: &String| (!text.is_empty()).then(|| text.clone());
    let query = SwitchQuery { line: given(&set.line), set_id: given(&set.set_id), value };
    let path = format!("{ROOT}/zones/{zone}/record-sets/{name}/{rtype}{action}");
    with_query(&path, &query)
}
