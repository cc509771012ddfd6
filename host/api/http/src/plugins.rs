//! Plugins, and which versions of them the group trusts: `/api/v1/plugins`.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::{Request, State};
use axum::response::{IntoResponse, NoContent, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::join_all;
use http::{HeaderMap, HeaderName, StatusCode};
use portolan_access::MemoryUse;
use portolan_api_types::plugins::{Acceptance, PluginList, PluginView};
use portolan_api_types::resource::Force;
use portolan_plugins::{Accepted, Digest, Log};
use portolan_sandbox::{Package, PluginState, PluginStatus};
use portolan_troubles::{PluginFact, Reports, differing_from, short_digest};
use portolan_types::{InvalidValue, Message, message};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::guard::Note;
use crate::identity::Client;
use crate::json::{self, Json};
use crate::openapi::{Operation, Reply};
use crate::params::{Names, Params};
use crate::{ApiError, ApiState, Shared};

/// The header with the signature file of an uploaded component, in base64.
const SIGNATURE: HeaderName = HeaderName::from_static("portolan-signature");

/// The number of a digest's characters that `portolan plugin list` shows.
const SHORT_DIGEST: usize = 12;

/// `?after=` continues the log from the `next` of an earlier response.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct After {
    after: String,
}

/// `?digest=` selects a version by its digest or a prefix of it. It may be omitted if only one version waits to be
/// accepted.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Choice {
    digest: String,
    force: bool,
}

/// `GET /api/v1/plugins`
pub(crate) async fn list(State(state): Shared) -> Json<PluginList> {
    let (plugins, reports) = tokio::join!(state.plugins.list(), state.monitor.reports());
    let users = state.plugins.all_users().await.ok();
    let views = plugins.into_iter().map(|it| view(&state, &reports, users.as_ref(), it));
    Json(PluginList { plugins: join_all(views).await })
}

/// `GET /api/v1/plugins/{name}`: shows a plugin, preferring its running version.
pub(crate) async fn one(
    State(state): Shared,
    Names(name): Names,
) -> Result<Json<PluginView>, ApiError> {
    let mut plugins = state.plugins.list().await;
    plugins.retain(|plugin| plugin.name == name);
    plugins.sort_by_key(|plugin| plugin.state != PluginState::Ready);
    let plugin = plugins.into_iter().next().ok_or_else(|| unknown(&name))?;
    let reports = state.monitor.reports().await;
    let users = state.plugins.all_users().await.ok();
    Ok(Json(view(&state, &reports, users.as_ref(), plugin).await))
}

/// `GET /api/v1/plugins/{name}/log`: the plugin's latest log lines from all members.
pub(crate) async fn log(
    State(state): Shared,
    Names(name): Names,
    Params(After { after }): Params<After>,
) -> Result<Json<Log>, ApiError> {
    let after = after.parse().map_err(|InvalidValue(text)| ApiError::invalid(text).at("after"))?;
    let log = state.plugins.log(&name, after).await;
    if log.lines.is_empty() && state.plugins.list().await.iter().all(|it| it.name != name) {
        return Err(unknown(&name));
    }
    Ok(Json(log))
}

fn unknown(name: &str) -> ApiError {
    ApiError::not_found(message!(
        "api-member-no-plugin-get-v1",
        "this member has no plugin {name}; `portolan plugin list` shows its plugins"
    ))
}

async fn view(
    state: &ApiState,
    reports: &Reports,
    users: Option<&BTreeMap<String, Vec<Message>>>,
    status: PluginStatus,
) -> PluginView {
    let trusted = state.plugins.record(&status.name);
    let is_this = |digest: &Digest| status.digest.as_ref() == Some(&digest.to_string());
    let accepted = trusted.filter(|trusted| is_this(&trusted.digest));
    let held = state.plugins.held(&status).await;
    PluginView {
        accepted: accepted.map(|trusted| Acceptance {
            by: trusted.by,
            at_ms: trusted.at_ms,
            previous: trusted.previous,
        }),
        elsewhere: match held {
            // `elsewhere` lists the members that run another version of the plugin. It applies only to the running
            // version, so leave it empty for a version that awaits approval (`held` is set).
            Some(_) => Vec::new(),
            None => differing_from(&status, reports),
        },
        users: users.map(|all| all.get(&status.name).cloned().unwrap_or_default()),
        held,
        status,
    }
}

/// `PUT /api/v1/plugins/{name}`: installs the WebAssembly component in the body. Its signature is in the header
/// `portolan-signature`.
pub(crate) async fn install(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Params(Force { force }): Params<Force>,
    request: Request,
) -> Result<AcceptedReply, ApiError> {
    state.plugins.check_mode()?;
    let signature = signature(request.headers())?;
    let received = json::read_exactly(request, state.plugins.component_bytes()).await?;
    // Count the uploaded bytes as the handler's working memory instead of as a request body. This frees the memory
    // budget for bodies, so that other requests can be received while the plugin compiles.
    client.reserve(received.len()).await?;
    client.memory.iter().for_each(|it| it.release(MemoryUse::Body));
    let package = Package { component: received.into(), signature };
    let by = client.identity.name();
    let accepted = state.plugins.install(&name, package, by, force).await?;
    Ok(AcceptedReply(accepted))
}

pub(crate) fn describe_install(operation: &mut Operation<'_>) {
    operation.takes_bytes(true);
    let text = "The signature file of the component, in base64.";
    operation.header("portolan-signature", "^[A-Za-z0-9+/=]+$", text);
}

fn signature(headers: &HeaderMap) -> Result<Option<String>, ApiError> {
    let Some(value) = headers.get(SIGNATURE) else {
        return Ok(None);
    };
    let text = STANDARD.decode(value).ok();
    let text = text.and_then(|text| String::from_utf8(text).ok());
    let wrong = "the header portolan-signature has no signature file in base64";
    text.ok_or_else(|| ApiError::invalid(wrong)).map(Some)
}

/// `POST /api/v1/plugins/{name}/accept`
pub(crate) async fn accept(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Params(Choice { digest, force }): Params<Choice>,
) -> Result<AcceptedReply, ApiError> {
    state.plugins.check_mode()?;
    // Also accept the digest of the plugin version that already runs. An operator sends it to stay on that version, and
    // not update to the one bundled with Portolan.
    let running = state.plugins.record(&name).map(|it| it.digest);
    let running =
        running.filter(|it| digest.len() >= SHORT_DIGEST && it.to_string().starts_with(&digest));
    let digest = match digest.parse::<Digest>().ok().or(running) {
        Some(digest) => digest,
        None => chosen(&name, &held_versions(&state, &name).await, &digest)?,
    };
    let by = client.identity.name();
    let accepted = state.plugins.accept(&name, digest, by, force).await?;
    Ok(AcceptedReply(accepted))
}

/// `POST /api/v1/plugins/{name}/rollback`: returns to the plugin's previous version.
pub(crate) async fn roll_back(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Params(Force { force }): Params<Force>,
) -> Result<AcceptedReply, ApiError> {
    let by = client.identity.name();
    let accepted = state.plugins.roll_back(&name, by, force).await?;
    Ok(AcceptedReply(accepted))
}

/// `DELETE /api/v1/plugins/{name}`: uninstalls a plugin.
pub(crate) async fn remove(
    State(state): Shared,
    Names(name): Names,
) -> Result<NoContent, ApiError> {
    state.plugins.remove(&name).await?;
    Ok(NoContent)
}

/// The response that names a plugin's newly accepted version. The version is also noted in the audit.
pub(crate) struct AcceptedReply(Accepted);

impl Reply for AcceptedReply {
    fn describe(operation: &mut Operation<'_>) {
        operation.answers::<Accepted>(200);
    }
}

impl IntoResponse for AcceptedReply {
    fn into_response(self) -> Response {
        let accepted = &self.0;
        let mut response = json::answer(StatusCode::OK, accepted);
        let (version, digest) = (&accepted.version, accepted.digest.to_string());
        let note = Note(format!("version {version} ({})", short_digest(&digest)));
        response.extensions_mut().insert(note);
        response
    }
}

/// The digests of a plugin's versions that wait to be accepted on any member.
async fn held_versions(state: &ApiState, name: &str) -> BTreeSet<String> {
    let (own, reports) = tokio::join!(state.plugins.list(), state.monitor.reports());
    let own = own.into_iter().map(PluginFact::from);
    let others = reports.into_values().flatten();
    let all = own.chain(others.flat_map(|report| report.plugins));
    all.filter_map(|plugin| plugin.held_as(name)).collect()
}

/// Among the plugin versions that wait to be accepted, picks the one whose digest starts with `beginning`. Fails if
/// none or several match.
fn chosen(name: &str, held: &BTreeSet<String>, beginning: &str) -> Result<Digest, ApiError> {
    let fitting = held.iter().filter(|digest| digest.starts_with(beginning));
    match fitting.collect::<Vec<_>>()[..] {
        [digest] => digest.parse().map_err(ApiError::invalid),
        [] => Err(ApiError::not_found(message!(
            "api-no-version-plugin-waits-accepted",
            "no version of the plugin {name} waits to be accepted, or none with this digest; `portolan plugin \
             list` shows all"
        ))),
        ref several => {
            let several: Vec<&str> = several.iter().map(|digest| short_digest(digest)).collect();
            let text = message!(
                "api-several-versions-plugin-wait-accepted",
                "several versions of the plugin {name} wait to be accepted: name one with `--digest` \
                 (`?digest=`): {several}",
                several = several.join(", ")
            );
            Err(ApiError::new(StatusCode::CONFLICT, "ambiguous", text))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_chosen_by_digest_prefix_or_as_the_only_one() {
        let [a, b] = [b"a", b"b"].map(|component| Digest::of(component));
        let choose = |digests: &[Digest], beginning: &str| {
            let held: BTreeSet<String> = digests.iter().map(ToString::to_string).collect();
            chosen("powerdns", &held, beginning).map_err(|error| error.code)
        };
        assert_eq!(choose(&[a], ""), Ok(a));
        assert_eq!(choose(&[a, b], &b.to_string()[..12]), Ok(b));
        assert_eq!(choose(&[a, b], ""), Err("ambiguous"));
        assert_eq!(choose(&[], ""), Err("not_found"));
        assert_eq!(choose(&[a], "x"), Err("not_found"));
    }
}
