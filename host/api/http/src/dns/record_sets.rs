//! The record sets of a zone, one at a time: `/api/v1/dns/zones/{zone}/record-sets`.

use axum::extract::{Request, State};
use axum::response::NoContent;
use portolan_access::Scope;
use portolan_api_types::dns::ROOT;
use portolan_api_types::record_sets::{
    EditCounts, EditsQuery, RecordSetPage, RecordSetView, SetAddress, SetFilter, SetPatch,
    SetQuery, SetSpec, SwitchQuery,
};
use portolan_consensus::Revision;
use portolan_steering::{EditOptions, SteeringError, ZoneStatus};
use serde_json::{Value, json};

use super::RECORDS_LIMIT;
use crate::json::{self, Json};
use crate::params::{Names, Params};
use crate::preconditions::{Preconditions, revision};
use crate::replies::{Document, Found};
use crate::resource::Unparsed;
use crate::route::{Route, route};
use crate::{ApiError, ApiState, Shared};

/// The path parameters that identify a record set: its zone, name and type.
type SetPath = (String, String, String);

#[inline]
pub(crate) fn routes() -> Vec<Route> {
    let at = |path: &str| route(format!("{ROOT}/zones/{{zone}}/record-sets{path}"), Scope::Dns);
    vec![
        at("").get(list, "List record sets"),
        at("/{name}/{type}")
            .get(get, "Get a record set")
            .put(put, "Put a record set")
            .example(json!({"ttl": 300, "values": ["192.0.2.25"]}))
            .patch(patch, "Patch a record set")
            .example(json!({"add": ["192.0.2.26"]}))
            .delete(delete, "Delete a record set"),
        at("/{name}/{type}/pause").post(pause, "Pause a record set"),
        at("/{name}/{type}/resume").post(resume, "Resume a record set"),
    ]
}

impl From<RecordSetView> for Document<RecordSetView> {
    fn from(set: RecordSetView) -> Self {
        let tag = set.tag();
        Self(set, tag)
    }
}

fn address((zone, name, rtype): SetPath, query: SetQuery) -> SetAddress {
    SetAddress {
        zone,
        name,
        rtype,
        line: query.line.unwrap_or_default(),
        set_id: query.set_id.unwrap_or_default(),
    }
}

fn add_trouble(set: &mut RecordSetView, status: Option<&ZoneStatus>) {
    let mut troubles = status.into_iter().flat_map(|it| &it.troubles);
    let trouble = troubles.find(|it| set.is(&it.key));
    set.trouble = trouble.map(|it| it.reason.clone());
}

async fn list(
    State(state): Shared,
    Names(zone): Names,
    Params(filter): Params<SetFilter>,
) -> Result<Json<RecordSetPage>, ApiError> {
    let mut page = state.steering.catalogue.records.list(&zone, &filter).await?;
    page.status = state.steering.reconciler.status_of(&page.zone).await?;
    for set in &mut page.sets {
        add_trouble(set, page.status.as_ref());
    }
    Ok(Json(page))
}

async fn get(
    State(state): Shared,
    Names(path): Names<SetPath>,
    Params(query): Params<SetQuery>,
) -> Found<RecordSetView> {
    let address = address(path, query);
    let mut set = state.steering.catalogue.records.get_set(&address).await?;
    let (zone, _) = address.parse().map_err(SteeringError::from)?;
    let status = state.steering.reconciler.status_of(&zone).await?;
    add_trouble(&mut set, status.as_ref());
    Ok(set.into())
}

/// The current `ETag` of a record set, or `None` if the set does not exist.
async fn current(state: &ApiState, address: &SetAddress) -> Result<Option<Revision>, ApiError> {
    let records = &state.steering.catalogue.records;
    revision(records.get_set(address), |set| set.tag()).await
}

async fn put(
    State(state): Shared,
    Names(path): Names<SetPath>,
    Params(query): Params<SetQuery>,
    conditions: Preconditions,
    Unparsed(body, _): Unparsed<SetSpec>,
) -> Found<RecordSetView> {
    let (records, address) = (&state.steering.catalogue.records, address(path, query));
    let change = |tag| records.put_set(&address, body.clone(), tag);
    Ok(conditions.apply(|| current(&state, &address), change).await?.into())
}

async fn patch(
    State(state): Shared,
    Names(path): Names<SetPath>,
    Params(query): Params<SetQuery>,
    conditions: Preconditions,
    Unparsed(body, _): Unparsed<SetPatch>,
) -> Found<RecordSetView> {
    let (records, address) = (&state.steering.catalogue.records, address(path, query));
    let change = |tag| records.patch_set(&address, body.clone(), tag);
    // Evaluate the preconditions even if the set does not exist, because a patch can create it.
    let conditions = conditions.even_if_absent();
    Ok(conditions.apply(|| current(&state, &address), change).await?.into())
}

async fn delete(
    State(state): Shared,
    Names(path): Names<SetPath>,
    Params(query): Params<SetQuery>,
    conditions: Preconditions,
) -> Result<NoContent, ApiError> {
    let (records, address) = (&state.steering.catalogue.records, address(path, query));
    let change = |tag| records.delete_set(&address, tag);
    conditions.apply(|| current(&state, &address), change).await?;
    Ok(NoContent)
}

async fn pause(
    State(state): Shared,
    Names(path): Names<SetPath>,
    Params(query): Params<SwitchQuery>,
    conditions: Preconditions,
) -> Found<RecordSetView> {
    switch(&state, path, query, conditions, false).await
}

async fn resume(
    State(state): Shared,
    Names(path): Names<SetPath>,
    Params(query): Params<SwitchQuery>,
    conditions: Preconditions,
) -> Found<RecordSetView> {
    switch(&state, path, query, conditions, true).await
}

async fn switch(
    state: &ApiState,
    path: SetPath,
    SwitchQuery { line, set_id, value }: SwitchQuery,
    conditions: Preconditions,
    enabled: bool,
) -> Found<RecordSetView> {
    let address = address(path, SetQuery { line, set_id });
    let records = &state.steering.catalogue.records;
    let change = |tag| records.switch_set(&address, enabled, value.clone(), tag);
    Ok(conditions.apply(|| current(state, &address), change).await?.into())
}

/// `PATCH /api/v1/dns/zones/{zone}/records`: edits several record sets. Preconditions such as `If-Match` refer to the
/// whole zone.
pub(crate) async fn edit(
    State(state): Shared,
    Names(zone): Names,
    Params(EditsQuery { dry_run }): Params<EditsQuery>,
    conditions: Preconditions,
    request: Request,
) -> Found<EditCounts> {
    let body = json::read_collections(request, RECORDS_LIMIT, &[&["edits"]]).await?;
    let (records, zone, body) = (&state.steering.catalogue.records, &zone, &body);
    let change = |revision| async move {
        let body: Value = json::parse(body, "")?;
        let edited = records.patch(zone, body, EditOptions { revision, dry_run });
        edited.await.map_err(ApiError::from)
    };
    let current = || revision(records.revision(zone), |it| it);
    let (counts, revision) = conditions.apply(current, change).await?;
    Ok(Document(counts, revision))
}
