//! The timeline, incidents and availability. Each member answers from its local copy, so these routes work without a
//! leader.

use std::collections::btree_map::Entry::{Occupied, Vacant};
use std::collections::{BTreeMap, BTreeSet};

use axum::extract::State;
use axum::response::sse::Event;
use http::HeaderMap;
use portolan_access::{Identity, Scope, Target, Verb};
use portolan_api_types::timeline::{
    AVAILABILITY, AvailabilityQuery, INCIDENTS, IncidentQuery, LONGEST_TEXT, MOST, TIMELINE,
    TimelineQuery,
};
use portolan_steering::changes::parse_time;
use portolan_timeline::{
    AvailabilityFilter, AvailabilityPage, Entry, EntryFilter, EntryKind, Incident, IncidentPage,
    Subject, SubjectKind, Timeline, TimelinePage,
};
use portolan_types::{message, now_ms};

use crate::computed::computed;
use crate::identity::Client;
use crate::json::Json;
use crate::params::{Names, Params};
use crate::route::{Route, route};
use crate::sse::{self, Journal};
use crate::{ApiError, Shared};

const USUAL: usize = 100;

#[inline]
pub(crate) fn routes() -> Vec<Route> {
    vec![
        // Routes with the scope `Own` admit any authenticated client. Their handlers leave out what the client may not
        // read.
        route(TIMELINE, Scope::Own).get(entries, "Read the timeline"),
        route(INCIDENTS, Scope::Status).get(incidents, "List incidents"),
        route(format!("{INCIDENTS}/{{number}}"), Scope::Status).get(incident, "Get an incident"),
        route(AVAILABILITY, Scope::Own).get(availability, "List availability"),
    ]
}

/// Lists timeline entries. With `watch`, streams them as server-sent events, starting after `Last-Event-ID` or with the
/// oldest match.
async fn entries(
    State(state): Shared,
    client: Client,
    Params(query): Params<TimelineQuery>,
    headers: HeaderMap,
) -> Result<Journal<TimelinePage, Entry>, ApiError> {
    let limit = checked_limit(query.limit)?;
    let time = |field: &str, text: Option<String>| {
        let at_ms =
            given(field, text)?.map(|it| parse_time(&it, query.time_zone.as_deref(), now_ms()));
        at_ms.transpose().map_err(|error| ApiError::invalid(error.0).at(field))
    };
    let filter = EntryFilter {
        since_ms: time("since", query.since)?.unwrap_or(0),
        until_ms: time("until", query.until)?.unwrap_or(u64::MAX),
        kinds: kinds(&given("kind", query.kind)?.unwrap_or_default())?,
        subject: given("subject", query.subject)?,
        may_read: Box::new(move |entry| may_read_entry(&client.identity, entry)),
    };
    let before = given("before", query.before)?;
    if before.as_ref().is_some_and(|it| !it.bytes().all(|it| it.is_ascii_digit() || it == b'-')) {
        let text = message!("timeline-not-a-page", "is not the `earlier` of a page");
        return Err(ApiError::invalid(text).at("before"));
    }
    let timeline = Timeline::of(&state.member).await?;
    if query.watch == Some(true) {
        let after = sse::last_event(&headers).unwrap_or(0);
        let entries = timeline.follow(state.member.clone(), filter, after);
        return Ok(Journal::stream(entries, |it| {
            Event::default().id(it.number.to_string()).event(it.kind.to_string())
        }));
    }
    let page = computed(move || Ok(timeline.entries(&filter, before.as_deref(), limit))).await?;
    Ok(Journal::list(page))
}

async fn incidents(
    State(state): Shared,
    Params(query): Params<IncidentQuery>,
) -> Result<Json<IncidentPage>, ApiError> {
    check_int64("before", query.before)?;
    let service = given("service", query.service)?;
    let (limit, timeline) = (checked_limit(query.limit)?, Timeline::of(&state.member).await?);
    computed(move || {
        Ok(Json(timeline.incidents(
            query.before,
            query.open == Some(true),
            service.as_deref(),
            limit,
        )))
    })
    .await
}

async fn incident(
    State(state): Shared,
    Names(number): Names<u64>,
) -> Result<Json<Incident>, ApiError> {
    let incident = Timeline::of(&state.member).await?.incident(number);
    let missing = || {
        message!("timeline-no-incident", "there is no incident {number}, or it is no longer kept")
    };
    incident.map(Json).ok_or_else(|| ApiError::not_found(missing()))
}

async fn availability(
    State(state): Shared,
    client: Client,
    Params(query): Params<AvailabilityQuery>,
) -> Result<Json<AvailabilityPage>, ApiError> {
    check_int64("offset", query.offset)?;
    let (name, find) = (given("name", query.name)?, given("find", query.find)?);
    // Read the status monitor before the timeline. No events are recorded while the group has no leader. The monitor
    // reports such a gap only until the timeline has stored it. With this order, at least one of the two reads shows
    // the gap.
    let unobserved_ms = state.monitor.unobserved_ms();
    let (limit, timeline) = (checked_limit(query.limit)?, Timeline::of(&state.member).await?);
    let page = computed(move || {
        let filter = AvailabilityFilter {
            kind: query.kind,
            find: find.as_deref().unwrap_or_default(),
            name: name.as_deref(),
            offset: query.offset.unwrap_or(0),
            limit,
            may_read: &|subject| may_read_subject(&client.identity, subject),
        };
        Ok(timeline.availability(&filter, unobserved_ms))
    });
    let (mut page, snapshot) = (page.await?, state.steering.store.snapshot());
    let mut clusters = BTreeMap::new();
    for subject in &mut page.subjects {
        let service =
            snapshot.services.get(&subject.name).filter(|_| subject.kind == SubjectKind::Service);
        subject.domain = service.and_then(|it| Some(it.document.domain().ok()?.to_string()));
        if let (Some(recovery), Some(_)) = (&mut subject.recovery, service) {
            let owners =
                snapshot.owners.get(&subject.name).into_iter().flat_map(|it| it.document.each());
            let sites = BTreeSet::from_iter(owners.flat_map(|(.., owner)| &owner.sites));
            recovery.sites = sites.into_iter().map(ToString::to_string).collect();
        }
        subject.watched = match (subject.kind, subject.name.split_once(' ')) {
            (SubjectKind::Service, _) => {
                service.is_some_and(|it| snapshot.is_watched(&it.document.zone))
            }
            (SubjectKind::Shard, Some((cluster, _))) => match clusters.entry(cluster.to_owned()) {
                Occupied(known) => *known.get(),
                Vacant(new) => *new.insert(state.shards.inventory.is_watched(cluster).await),
            },
            _ => false,
        };
    }
    Ok(Json(page))
}

/// Whether a client may read a timeline entry. It needs the right to read what the entry is about, such as a zone or a
/// cluster.
fn may_read_entry(identity: &Identity, entry: &Entry) -> bool {
    let name = entry.subject.split(' ').next().unwrap_or_default();
    let (scope, target) = match entry.kind {
        EntryKind::Record if entry.event == Entry::RECORDS_SENT => (Scope::Dns, Target::One(name)),
        EntryKind::Site | EntryKind::Line | EntryKind::Record | EntryKind::Webhook => {
            (Scope::Dns, Target::All)
        }
        EntryKind::Database if name.contains('/') => (Scope::Shards, Target::One(name)),
        // This entry names no cluster, so reading it needs the right to read sites. It is about a database that a
        // plugin moves between sites, or about a site with a cluster's nodes.
        EntryKind::Database => (Scope::Sites, Target::All),
        EntryKind::Member => (Scope::Members, Target::All),
        EntryKind::Plan => (Scope::Sites, Target::All),
        EntryKind::Plugin => (Scope::Plugins, Target::All),
        EntryKind::Incident => (Scope::Status, Target::All),
        EntryKind::Change | EntryKind::Later(_) => (Scope::Audit, Target::All),
    };
    identity.may(scope, Verb::Read, target).is_ok()
}

fn may_read_subject(identity: &Identity, Subject(kind, name): &Subject) -> bool {
    let may = |scope, target| identity.may(scope, Verb::Read, target).is_ok();
    may(Scope::Status, Target::All)
        || match (kind, name.rsplit_once('/')) {
            (SubjectKind::Shard, Some((cluster, _))) => may(Scope::Shards, Target::One(cluster)),
            _ => may(Scope::Dns, Target::All),
        }
}

/// Trims a query parameter and checks its length. An empty one counts as absent, because HTML forms send empty fields.
fn given(field: &str, text: Option<String>) -> Result<Option<String>, ApiError> {
    match text.as_deref().map(str::trim) {
        None | Some("") => Ok(None),
        Some(text) if text.len() <= LONGEST_TEXT => Ok(Some(text.to_owned())),
        Some(_) => Err(ApiError::invalid(message!(
            "timeline-text-too-long",
            "has more than {LONGEST_TEXT} bytes"
        ))
        .at(field)),
    }
}

fn checked_limit(limit: Option<usize>) -> Result<usize, ApiError> {
    match limit.unwrap_or(USUAL) {
        limit @ 1..=MOST => Ok(limit),
        limit => {
            let text = message!(
                "adopt-is-not-between-and",
                "{limit} is not between 1 and {MAX_LIMIT}",
                MAX_LIMIT = MOST
            );
            Err(ApiError::invalid(text).at("limit"))
        }
    }
}

/// Rejects a number that does not fit `int64`, the limit that the OpenAPI document states.
fn check_int64(field: &str, number: Option<impl TryInto<i64>>) -> Result<(), ApiError> {
    match number.is_some_and(|it| it.try_into().is_err()) {
        true => Err(ApiError::invalid(message!(
            "timeline-too-large",
            "is larger than a signed integer of 64 bits"
        ))
        .at(field)),
        false => Ok(()),
    }
}

fn kinds(text: &str) -> Result<Vec<EntryKind>, ApiError> {
    let read = |kind: &str| {
        EntryKind::ALL.into_iter().find(|it| it.to_string().eq_ignore_ascii_case(kind)).ok_or_else(
            || {
                let known = EntryKind::ALL.map(|it| it.to_string()).join(", ");
                let text = message!(
                    "webhook-there-is-no-kind-there",
                    "there is no kind `{kind}`; there are {known}"
                );
                ApiError::invalid(text).at("kind")
            },
        )
    };
    text.split(',').map(str::trim).filter(|it| !it.is_empty()).map(read).collect()
}
