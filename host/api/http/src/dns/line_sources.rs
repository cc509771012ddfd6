//! The routes for line sources (data that maps IP networks to ISP lines), and for looking up a client's ISP line.

use axum::extract::{Request, State};
use portolan_access::Scope;
use portolan_api_types::line_sources::{
    ClientAddress, LOOKUP, LineImport, LineLookup, LineSourceResource, LineSourceView,
};
use portolan_api_types::resource::Resource as _;
use portolan_types::Message;

use crate::identity::Client;
use crate::json::{self, Json};
use crate::params::{Names, Params};
use crate::replies::Accepted;
use crate::resource::{ByScope, routes_without_patch};
use crate::route::{Route, route};
use crate::{ApiError, Shared};

/// The size limit of an uploaded file that maps IP networks to ISP lines. The command line parses larger files itself,
/// and uploads their networks in packed form.
const FILE_LIMIT: usize = 64 << 20;

#[inline]
pub(crate) fn routes() -> impl Iterator<Item = Route> {
    let of_one =
        |path: &str| route(format!("{}/{{name}}/{path}", LineSourceResource::PATH), Scope::Dns);
    let actions = [
        of_one("networks")
            .put(import, "Import networks")
            .also(|it| it.takes_bytes(true))
            .also(|it| it.fails(&[409])),
        of_one("download").post(download, "Download a line source now").also(|it| it.fails(&[409])),
        of_one("accept").post(accept, "Accept a held download").also(|it| it.fails(&[409])),
        of_one("discard").post(discard, "Discard a held download").also(|it| it.fails(&[409])),
        route(LOOKUP, Scope::Dns).get(lookup, "Look up the line of a client"),
    ];
    let documents = routes_without_patch::<LineSourceResource, ByScope>();
    documents.into_iter().chain(actions)
}

/// `PUT /api/v1/dns/line-sources/{name}/networks`: imports the networks from the file in the body.
async fn import(
    State(state): Shared,
    Names(name): Names,
    Params(options): Params<LineImport>,
    client: Client,
    request: Request,
) -> Result<Json<LineSourceView>, ApiError> {
    let file = json::read_exactly(request, FILE_LIMIT).await?;
    client.reserve_for_file(&file).await?;
    let imported = state.steering.line_data.import(&name, file.into(), &options);
    Ok(Json(imported.await?))
}

/// `POST /api/v1/dns/line-sources/{name}/download`: asks the leader to download this list of IP networks from its URL
/// now.
async fn download(
    State(state): Shared,
    Names(name): Names,
) -> Result<Accepted<LineSourceView>, ApiError> {
    Ok(Accepted(state.steering.line_data.request_download(&name).await?))
}

/// `POST /api/v1/dns/line-sources/{name}/accept`
async fn accept(
    State(state): Shared,
    Names(name): Names,
) -> Result<Json<LineSourceView>, ApiError> {
    Ok(Json(state.steering.line_data.accept(&name).await?))
}

/// `POST /api/v1/dns/line-sources/{name}/discard`
async fn discard(
    State(state): Shared,
    Names(name): Names,
) -> Result<Json<LineSourceView>, ApiError> {
    Ok(Json(state.steering.line_data.discard(&name).await?))
}

/// `GET /api/v1/dns/line-lookup`: the ISP line to which this member maps a client address. Works without a leader.
async fn lookup(
    State(state): Shared,
    Params(ClientAddress { address }): Params<ClientAddress>,
) -> Result<Json<LineLookup>, ApiError> {
    let (address, files) = (address.to_canonical(), state.lines.clone());
    let listed = tokio::task::spawn_blocking(move || files.map(|it| it.matches(address))).await;
    let listed = listed.map_err(|error| ApiError::internal(Message::verbatim(error)))?;
    let mut matches = listed.unwrap_or_default();
    matches.extend(state.steering.line_data.matches(address).await?);
    Ok(Json(LineLookup::new(address, matches)))
}
