//! Routes that bring a provider's existing zones and records under Portolan's management. Only the route that sets up
//! failover for a name changes records at the provider.

use axum::extract::State;
use http::StatusCode;
use portolan_access::{Scope, Target, Verb};
use portolan_adoption::{AdoptionError, ClientRight};
use portolan_api_types::adoption::{
    AccountFilter, AccountListing, AdoptionOptions, AdoptionReport, AdoptionSpec, ExistingFilter,
    ExistingSets, NameFailover, NameFailoverSpec, ProposalFilter, Proposals, ReleaseReport,
    ReleaseSpec, ServiceChoices, ServiceConversion,
};
use portolan_api_types::dns::ROOT;
use portolan_types::message;
use serde_json::json;

use crate::identity::Client;
use crate::json::Json;
use crate::params::{Names, Params};
use crate::route::{Route, route};
use crate::{ApiError, Shared};

#[inline]
pub(crate) fn routes() -> Vec<Route> {
    let at = |path: &str| route(format!("{ROOT}{path}"), Scope::Dns);
    vec![
        at("/providers/{name}/zones").get(account, "List zones of an account"),
        at("/zones/{zone}/existing").get(existing, "List existing records"),
        at("/zones/{zone}/adopt").post(adopt, "Adopt records").example(json!({"names": ["www"]})),
        at("/zones/{zone}/release")
            .post(release, "Release records")
            .example(json!({"names": ["www"]})),
        at("/zones/{zone}/proposals").get(proposals, "List proposals"),
        at("/zones/{zone}/proposals/{name}")
            .get(preview, "Get a proposal")
            .also(|it| it.fails(&[409]))
            .post(convert, "Accept a proposal")
            .example(json!({"service": "web", "check": {"type": "tcp", "port": 443}})),
        at("/failover")
            .post(fail_over, "Fail a name over")
            .also(|it| it.fails(&[404, 409, 502]))
            .example(json!({"name": "www.example.test", "servers": [{"address": "127.0.0.2"}, {"address": "127.0.0.3"}]})),
    ]
}

/// Whether the client has permission for all DNS zones. The route's own access check covers only the zone in the URL
/// path.
struct AllZones(Result<(), ApiError>);

impl AllZones {
    fn of(client: &Client, verb: Verb) -> Self {
        Self(client.may(Scope::Dns, verb, Target::All))
    }

    fn right(&self) -> ClientRight {
        self.0.as_ref().map_or(ClientRight::OneZone, |()| ClientRight::AllZones)
    }

    fn answer<T>(self, result: Result<T, AdoptionError>) -> Result<Json<T>, ApiError> {
        result.map(Json).map_err(|error| match (error, self.0) {
            (AdoptionError::Steering(error), _) => error.into(),
            (AdoptionError::BeyondZone(why), Err(refusal)) => ApiError::new(
                StatusCode::FORBIDDEN,
                "forbidden",
                message!("{why}: {sentence}", sentence = refusal.sentence()),
            ),
            (AdoptionError::BeyondZone(why), Ok(())) => ApiError::internal(why),
        })
    }
}

async fn account(
    State(state): Shared,
    Names(name): Names,
    Params(filter): Params<AccountFilter>,
) -> Result<Json<AccountListing>, ApiError> {
    Ok(Json(state.adoption.account(&name, &filter).await?))
}

async fn existing(
    State(state): Shared,
    client: Client,
    Names(zone): Names,
    Params(filter): Params<ExistingFilter>,
) -> Result<Json<ExistingSets>, ApiError> {
    let all_zones = AllZones::of(&client, Verb::Read);
    let sets = state.adoption.existing(&zone, &filter, all_zones.right()).await;
    all_zones.answer(sets)
}

async fn adopt(
    State(state): Shared,
    client: Client,
    Names(zone): Names,
    Params(AdoptionOptions { dry_run }): Params<AdoptionOptions>,
    Json(spec): Json<AdoptionSpec>,
) -> Result<Json<AdoptionReport>, ApiError> {
    let all_zones = AllZones::of(&client, Verb::Write);
    let report = state.adoption.adopt(&zone, &spec, dry_run, all_zones.right()).await;
    all_zones.answer(report)
}

async fn release(
    State(state): Shared,
    Names(zone): Names,
    Params(AdoptionOptions { dry_run }): Params<AdoptionOptions>,
    Json(spec): Json<ReleaseSpec>,
) -> Result<Json<ReleaseReport>, ApiError> {
    Ok(Json(state.adoption.release(&zone, &spec, dry_run).await?))
}

async fn proposals(
    State(state): Shared,
    client: Client,
    Names(zone): Names,
    Params(filter): Params<ProposalFilter>,
) -> Result<Json<Proposals>, ApiError> {
    let all_zones = AllZones::of(&client, Verb::Read);
    let found = state.adoption.proposals(&zone, &filter, all_zones.right()).await;
    all_zones.answer(found)
}

async fn preview(
    State(state): Shared,
    client: Client,
    Names((zone, name)): Names<(String, String)>,
) -> Result<Json<ServiceConversion>, ApiError> {
    let (all_zones, choices) = (AllZones::of(&client, Verb::Read), ServiceChoices::default());
    let preview = state.adoption.convert(&zone, &name, &choices, true, all_zones.right()).await;
    all_zones.answer(preview)
}

async fn convert(
    State(state): Shared,
    client: Client,
    Names((zone, name)): Names<(String, String)>,
    Params(AdoptionOptions { dry_run }): Params<AdoptionOptions>,
    Json(choices): Json<ServiceChoices>,
) -> Result<Json<ServiceConversion>, ApiError> {
    let all_zones = AllZones::of(&client, Verb::Write);
    let done = state.adoption.convert(&zone, &name, &choices, dry_run, all_zones.right()).await;
    all_zones.answer(done)
}

async fn fail_over(
    State(state): Shared,
    client: Client,
    Json(spec): Json<NameFailoverSpec>,
) -> Result<Json<NameFailover>, ApiError> {
    let done = Box::pin(state.adoption.fail_over(&spec)).await;
    AllZones::of(&client, Verb::Write).answer(done)
}
