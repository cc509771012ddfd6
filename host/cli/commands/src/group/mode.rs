//! `portolan group preview` and `portolan group set --mode`: whether Portolan only watches or manages all clusters,
//! zones, site resources and hooks.

use std::fmt;

use portolan_api_types::clusters as api;
use portolan_api_types::dns::{self, OneZone};
use portolan_api_types::resource::Resource;
use portolan_api_types::sites::{HookResource, SiteResources};
use portolan_dns::ZoneName;
use portolan_shards::ClusterRef;
use portolan_types::mode::Mode;
use serde_json::{Map, Value, json};

use crate::clusters::{self, all_clusters};
use crate::dns::plan_text::plans_text;
use crate::terminal::for_display;
use crate::{ClientError, Session, resource};

/// Something that Portolan either watches or manages: a cluster, a zone, a site resource or a hook.
enum Subject {
    Cluster(ClusterRef),
    Zone(ZoneName),
    Resource(String),
    Hook(String),
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster(name) => write!(f, "cluster {name}"),
            Self::Zone(name) => write!(f, "zone {name}"),
            Self::Resource(name) => write!(f, "resource {name}"),
            Self::Hook(name) => write!(f, "hook {name}"),
        }
    }
}

pub(super) async fn set(session: &Session, mode: Mode) -> Result<(), ClientError> {
    let (mut changed, mut failures) = (Map::new(), vec![]);
    for (subject, _) in subjects(session).await? {
        match subject.set(session, mode).await {
            Err(error) => failures.push(format!("{subject} keeps its mode: {error}")),
            Ok(()) if session.json() => changed.extend([(subject.to_string(), json!(mode))]),
            Ok(()) => session.line(&format!("{subject} has the mode {mode}"))?,
        }
    }
    conclude(session, changed, &failures)
}

pub(super) async fn preview(session: &Session) -> Result<(), ClientError> {
    let (mut previews, mut failures) = (Map::new(), vec![]);
    for (subject, _) in subjects(session).await?.iter().filter(|(_, mode)| *mode == Mode::Watch) {
        match subject.preview(session).await {
            Ok(preview) => previews.extend([(subject.to_string(), preview)]),
            Err(error) => failures.push(format!("{subject}: {error}")),
        }
    }
    if previews.is_empty() && failures.is_empty() {
        session.note("Portolan manages everything already");
    }
    conclude(session, previews, &failures)
}

/// Ends a command that ran for many clusters, zones, resources and hooks. Fails with all their errors, if any;
/// otherwise prints the results if `--json` is set.
fn conclude(
    session: &Session,
    results: Map<String, Value>,
    failures: &[String],
) -> Result<(), ClientError> {
    match failures {
        [] if session.json() => session.show_json(&results.into()),
        [] => Ok(()),
        _ => Err(ClientError::Failed(failures.join("; "))),
    }
}

async fn subjects(session: &Session) -> Result<Vec<(Subject, Mode)>, ClientError> {
    let mut all = vec![];
    for cluster in all_clusters(session).await? {
        let mode = session.fetch(api::preview(&cluster)).await?.data.mode;
        all.push((Subject::Cluster(cluster), mode));
    }
    let zones = session.fetch(dns::zones()).await?.zones.into_iter();
    all.extend(zones.map(|it| (Subject::Zone(it.zone), Mode::of(it.watched))));
    let resources =
        session.fetch(SiteResources::list()).await?.resources.into_iter().map(|it| it.resource);
    all.extend(resources.map(|it| (Subject::Resource(it.name), it.mode.unwrap_or_default())));
    let hooks = session.fetch(HookResource::list()).await?.hooks.into_iter();
    all.extend(hooks.map(|it| (Subject::Hook(it.name), it.mode.unwrap_or_default())));
    Ok(all)
}

impl Subject {
    async fn set(&self, session: &Session, mode: Mode) -> Result<(), ClientError> {
        match self {
            Self::Cluster(cluster) => {
                let reply = session.api.call(api::put_mode(cluster, mode)).await?;
                for warning in clusters::warnings(reply.json()) {
                    session.note(&format!("warning: {self}: {warning}"));
                }
                Ok(())
            }
            Self::Zone(zone) => {
                if let Some(warning) = session.api.call(dns::put_mode(zone, mode)).await?.warning()
                {
                    session.note(&format!("warning: {self}: {warning}"));
                }
                Ok(())
            }
            Self::Resource(name) => {
                set_field::<SiteResources>(session, name, "/resource", mode).await
            }
            Self::Hook(name) => set_field::<HookResource>(session, name, "", mode).await,
        }
    }

    /// Returns what Portolan would change if it managed this item instead of only watching it. Also prints that, unless
    /// `--json` is set.
    async fn preview(&self, session: &Session) -> Result<Value, ClientError> {
        let (data, text) = match self {
            Self::Cluster(cluster) => {
                let reply = session.api.call(api::preview(cluster)).await?;
                (
                    reply.json()["data"].clone(),
                    clusters::preview(cluster, &reply.map(for_display).read()?.data).into(),
                )
            }
            Self::Zone(zone) => {
                let reply = session
                    .api
                    .call(dns::plan(&OneZone { zone: Some(zone.to_string()), provider: None }))
                    .await?;
                (
                    reply.json().clone(),
                    plans_text(&reply.map(for_display).read()?.zones, console::colors_enabled()),
                )
            }
            Self::Resource(_) => (
                json!({}),
                format!(
                    "Site plans, `site resource move` and the --on-loss rule may move the {self}."
                )
                .into(),
            ),
            Self::Hook(_) => {
                (json!({}), format!("Portolan calls the {self} when it is due.").into())
            }
        };
        if !session.json() {
            session.print_text(text)?;
        }
        Ok(data)
    }
}

/// Sets the `mode` field (watch or manage) of an object of the API. `at` is the JSON pointer to the object's definition
/// within the API's answer.
async fn set_field<R: Resource>(
    session: &Session,
    name: &str,
    at: &str,
    mode: Mode,
) -> Result<(), ClientError> {
    let present = session.api.call(R::get(name)).await?;
    let mut fields =
        present.json().pointer(at).and_then(Value::as_object).cloned().unwrap_or_default();
    fields.insert("mode".to_owned(), json!(mode));
    let put = R::put(name, &fields.into(), R::PutOptions::default());
    session.api.call(put.only_if(resource::unchanged(&present))).await?;
    Ok(())
}
