//! DNS steering: `/api/v1/dns/…`. The steering crate checks the bodies and reports where they are wrong.

pub(crate) mod adoption;
pub(crate) mod changes;
pub(crate) mod dnssec;
mod grants;
pub(crate) mod line_sources;
pub(crate) mod lists;
pub(crate) mod record_sets;
pub(crate) mod resources;
pub(crate) mod services;
pub(crate) mod sites;
pub(crate) mod zone_files;
pub(crate) mod zone_rights;

use axum::extract::{Request, State};
use axum::response::NoContent;
use http::{HeaderMap, StatusCode};
use portolan_api_types::dns::{
    AccountZones, AllChanges, DnsEventList, LineMatrix, OneProvider, OneZone, ProviderTest,
    RecordsOptions, RecordsView, ServiceFilter, SteeringEvent, SurvivorZones, TestOptions,
    Verifications, ZoneHistory, ZoneList, ZonePlans, ZoneStatuses,
};
use portolan_dns::ZoneName;
use portolan_nameserver::{PLUGIN, delete_zone, served_zones};
use portolan_sites::traffic::provider_trial;
use portolan_types::message;
use portolan_types::mode::ModeChange;
use serde_json::Value;

use crate::identity::Client;
use crate::json::{self, Json};
use crate::params::{Names, Params};
use crate::preconditions::{Preconditions, revision};
use crate::replies::{Accepted, Found, Warned};
use crate::sse::{self, Follow, Journal};
use crate::streamed::Streamed;
use crate::{ApiError, Shared};

/// The size limit of a body with a zone's records. A zone of 100,000 record sets takes about ten megabytes.
const RECORDS_LIMIT: usize = 32 << 20;

/// `POST /api/v1/dns/providers/{name}/check`. It needs write access, because it uses the account's API quota.
pub(crate) async fn check_provider(
    State(state): Shared,
    Names(name): Names,
) -> Result<Json<AccountZones>, ApiError> {
    Ok(Json(state.steering.catalogue.bindings.check(&name).await?))
}

/// `POST /api/v1/dns/providers/{name}/test`
pub(crate) async fn start_provider_test(
    State(state): Shared,
    Names(name): Names,
    Params(TestOptions { zone }): Params<TestOptions>,
) -> Result<Json<ProviderTest>, ApiError> {
    let bindings = &state.steering.catalogue.bindings;
    Ok(Json(bindings.start_test(&name, zone).await?))
}

/// `GET /api/v1/dns/providers/{name}/test`
pub(crate) async fn provider_test(
    State(state): Shared,
    Names(name): Names,
) -> Result<Json<ProviderTest>, ApiError> {
    Ok(Json(state.steering.catalogue.bindings.last_test(&name).await?))
}

/// `DELETE /api/v1/dns/providers/{name}/test`: stops the provider's conformance test, which then deletes its test
/// records.
pub(crate) async fn stop_provider_test(
    State(state): Shared,
    Names(name): Names,
) -> Result<Json<ProviderTest>, ApiError> {
    Ok(Json(state.steering.catalogue.bindings.stop_test(&name).await?))
}

/// `GET /api/v1/dns/zones/{zone}/records`: returns the stored records of a zone.
pub(crate) async fn records(State(state): Shared, Names(zone): Names) -> Found<RecordsView> {
    Ok(state.steering.catalogue.records.get(&zone).await?.into())
}

/// `PUT /api/v1/dns/zones/{zone}/records`: replaces all records of a zone, with a size limit that fits large zones.
pub(crate) async fn put_records(
    State(state): Shared,
    Names(zone): Names,
    Params(options): Params<RecordsOptions>,
    conditions: Preconditions,
    request: Request,
) -> Found<RecordsView> {
    let body = json::read_collections(request, RECORDS_LIMIT, &[&["records"]]).await?;
    let (records, zone, body) = (&state.steering.catalogue.records, &zone, &body);
    let allow_empty = options.allow_empty;
    let change = |revision| async move {
        let body: Value = json::parse(body, "")?;
        let view = match options.dry_run {
            true => records.try_put(zone, body, revision, allow_empty).await,
            false => records.put(zone, body, revision, allow_empty).await,
        };
        view.map_err(ApiError::from)
    };
    let current = || revision(records.revision(zone), |it| it);
    Ok(conditions.apply(current, change).await?.into())
}

/// `GET /api/v1/dns/zones/{zone}/history`
pub(crate) async fn history(
    State(state): Shared,
    Names(zone): Names,
    Params(OneProvider { provider }): Params<OneProvider>,
) -> Result<Json<ZoneHistory>, ApiError> {
    let histories = state.steering.store.histories();
    let changes = histories.at(provider.as_deref()).of_zone(&zone).await?;
    Ok(Json(ZoneHistory { changes }))
}

/// `GET /api/v1/dns/zones`: lists the zones that the client may read.
pub(crate) async fn zones(
    State(state): Shared,
    client: Client,
) -> Result<Json<ZoneList>, ApiError> {
    let mut zones = state.steering.reconciler.zones().await?;
    zones.retain(|it| zone_rights::may_read(&client, &it.zone));
    Ok(Json(zones.into()))
}

/// `PUT /api/v1/dns/zones/{zone}/mode`
pub(crate) async fn put_mode(
    State(state): Shared,
    Names(zone): Names,
    Json(body): Json<ModeChange>,
) -> Result<Warned<NoContent>, ApiError> {
    let steering = &state.steering;
    let begins = ZoneName::parse(&zone).ok().filter(|it| steering.store.is_watched(it));
    steering.reconciler.set_mode(&zone, body.mode).await?;
    let doubt = match begins.filter(|it| !steering.store.is_watched(it)) {
        Some(zone) => provider_trial::doubt_about(steering, &zone).await,
        None => None,
    };
    Ok(Warned(NoContent, doubt))
}

/// `DELETE /api/v1/dns/zones/{zone}`: removes the zone from the embedded DNS server. Refused while a `local` provider
/// lists the zone, because the zone would be recreated at once.
pub(crate) async fn remove_zone(
    State(state): Shared,
    Names(zone): Names,
) -> Result<NoContent, ApiError> {
    let (zone, provider) = state.steering.catalogue.bindings.serving(&zone, PLUGIN).await?;
    if let Some(provider) = provider {
        let text = message!(
            "api-provider-serves-remove-zone-provider",
            "the provider {provider} serves {zone}; remove the zone from that provider first"
        );
        return Err(ApiError::new(StatusCode::CONFLICT, "conflict", text));
    }
    let served = served_zones(&state.member).await?;
    if !served.contains(&zone) {
        let text = message!(
            "api-embedded-dns-server-not-answer",
            "the embedded DNS server does not answer for {zone}"
        );
        return Err(ApiError::not_found(text));
    }
    if state.signing.get(&zone).await?.is_some() {
        let text = message!(
            "api-signed-run",
            "{zone} is signed; run `portolan dns dnssec disable {zone}`, and wait until that has ended"
        );
        return Err(ApiError::new(StatusCode::CONFLICT, "conflict", text));
    }
    let sets = delete_zone(&state.member, &zone).await?;
    portolan_steering::changes::forget_history(&state.steering.store, &zone).await?;
    tracing::info!(%zone, sets, "zone removed from the embedded DNS server");
    Ok(NoContent)
}

/// `GET /api/v1/dns/history`: the last changes in all zones.
pub(crate) async fn histories(
    State(state): Shared,
    Params(OneProvider { provider }): Params<OneProvider>,
    Params(changes::HistoryLimit { limit }): Params<changes::HistoryLimit>,
) -> Result<Json<AllChanges>, ApiError> {
    let histories = state.steering.store.histories();
    let changes = histories.at(provider.as_deref()).newest(limit).await?;
    Ok(Json(AllChanges { changes }))
}

/// `POST /api/v1/dns/apply`: sends the pending record changes to the DNS providers now, without waiting for the next
/// retry. Returns those changes.
pub(crate) async fn apply(
    State(state): Shared,
    Params(OneZone { zone, provider }): Params<OneZone>,
) -> Result<Accepted<ZonePlans>, ApiError> {
    let zones = state.steering.reconciler.apply(zone.as_deref(), provider.as_deref()).await?;
    Ok(Accepted(ZonePlans { zones }))
}

/// `GET /api/v1/dns/plan`: lists the record changes that are pending at the DNS providers. Changes nothing.
pub(crate) async fn plan(
    State(state): Shared,
    Params(OneZone { zone, provider }): Params<OneZone>,
) -> Result<Streamed<ZonePlans>, ApiError> {
    let zones = state.steering.reconciler.plans(zone.as_deref(), provider.as_deref()).await?;
    Ok(Streamed::list("zones", zones))
}

/// `GET /api/v1/dns/status`: the status of each zone that the client may read.
pub(crate) async fn status(
    State(state): Shared,
    client: Client,
    Params(OneProvider { provider }): Params<OneProvider>,
) -> Result<Json<ZoneStatuses>, ApiError> {
    let zones = state.steering.reconciler.status_at(provider.as_deref());
    let mut zones = zones.await?;
    zones.retain(|it| zone_rights::may_read(&client, &it.zone));
    Ok(Json(zones.into()))
}

/// `GET /api/v1/dns/verify`: reads the provider and asks the name servers. Changes nothing.
pub(crate) async fn verify(
    State(state): Shared,
    Params(ServiceFilter { zone, name, provider }): Params<ServiceFilter>,
) -> Result<Json<Verifications>, ApiError> {
    let verifier = &state.steering.verifier;
    let zones = verifier.verify(zone.as_deref(), name.as_deref(), provider.as_deref());
    Ok(Json(zones.await?.into()))
}

/// `GET /api/v1/dns/health`: the health of each site from each ISP line, as the answering member sees it.
pub(crate) async fn line_health(State(state): Shared) -> Result<Json<LineMatrix>, ApiError> {
    Ok(Json(state.steering.health.lines().await?.into()))
}

/// `GET /api/v1/dns/survivor`: the answering member's state of survivor mode, which keeps DNS failover working while
/// the group has no quorum. This route needs no quorum either.
pub(crate) async fn survivor(State(state): Shared) -> Json<SurvivorZones> {
    Json(state.steering.survivor.views().into())
}

/// `GET /api/v1/dns/events`: lists the events. With `?watch=true`, streams them as server-sent events, starting after
/// `Last-Event-ID` or with the oldest event kept.
pub(crate) async fn events(
    State(state): Shared,
    Params(Follow { watch }): Params<Follow>,
    headers: HeaderMap,
) -> Result<Journal<DnsEventList, SteeringEvent>, ApiError> {
    if !watch {
        let events = state.steering.store.events().list().await?;
        return Ok(Journal::list(events.into()));
    }
    let after = sse::last_event(&headers);
    let events = state.steering.store.events().follow(after).await?;
    Ok(Journal::stream(events, sse::head))
}
