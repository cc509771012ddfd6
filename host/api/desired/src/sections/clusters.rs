//! The section for clusters: their settings, and where to import a missing cluster from. Nodes and slots are not part
//! of the desired state.

mod import;
mod placement;
mod tls;

use portolan_access::Scope;
use portolan_dns::InvalidField;
use portolan_shards::{Automatic, ClusterRef, ClusterSettings, PushReport, ShardsError};
use portolan_types::mode::Mode;
use portolan_types::{Message, ToMessage as _, message};
use schemars::{JsonSchema, SchemaGenerator};
use serde::Deserialize;
use serde_json::{Value, json};

use self::import::Seeds;
use self::placement::Placements;
pub(crate) use self::tls::TLS_KEY;
use crate::error::DesiredError;
use crate::fields::{Fields, defaults_of, keep_stored, parse_with, without};
use crate::schema::{entry_schema, secret};
use crate::section::{
    Entries, EntryChange, Rights, Section, SectionEntry, SectionFuture, SectionInfo,
};
use crate::state::Context;

pub(super) struct Clusters;

static INFO: SectionInfo = SectionInfo {
    scope: Scope::Shards,
    rights: Rights::ByName,
    secrets: &[TLS_KEY, import::PASSWORD],
    is_settings: true,
    ..SectionInfo::new("clusters", "cluster")
};

/// A cluster, named `namespace/cluster`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct ClusterEntry {
    /// Where the cluster's nodes run. If the group does not have the cluster yet, it imports it from these nodes.
    #[schemars(with = "Option<Value>")]
    import: Option<Seeds>,
    /// Whether Portolan manages the cluster or only watches it. If omitted, the mode is not changed.
    mode: Option<Mode>,
    /// The cluster's settings that override the defaults in the members' options.
    settings: ClusterSettings,
    /// How the cluster's slots are balanced automatically. If omitted, automatic balancing is off.
    balancing: Option<Automatic>,
    /// The site and priority of each node, by address. Nodes that are not listed get neither. If omitted, no placement
    /// is changed.
    placement: Option<Placements>,
    tls: Option<Value>,
}

fn normal(cluster: &ClusterEntry) -> Fields {
    let settings = without(&cluster.settings, &json!(ClusterSettings::default()));
    let balancing = cluster.balancing.as_ref().map(|it| {
        let defaults = defaults_of::<Automatic>(&json!({"policy": it.policy}));
        without(it, &defaults)
    });
    let placement = cluster.placement.as_ref().map(placement::normal);
    without(
        &json!({"import": cluster.import, "mode": cluster.mode, "settings": settings, "balancing": balancing, "placement": placement, "tls": cluster.tls}),
        &json!({"import": null, "mode": null, "settings": {}, "balancing": null, "placement": null, "tls": null}),
    )
}

/// Prefixes the path of a validation error with `field`. Other errors are returned unchanged.
fn within(field: &str, error: impl Into<DesiredError>) -> DesiredError {
    match error.into().into_refusal() {
        Ok(refusal) => refusal.within(field).into(),
        Err(other) => other,
    }
}

impl Section for Clusters {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        let mut schema = entry_schema::<ClusterEntry>(generator, &[]);
        schema["properties"]["balancing"]["x-plugin"] = "policy".into();
        schema["properties"]["tls"] = tls::schema(generator);
        let mut seeds = entry_schema::<Seeds>(generator, &[]);
        seeds["properties"]["password"] = secret();
        schema["properties"]["import"]["anyOf"] = json!([{"type": "null"}, seeds]);
        schema
    }

    fn name(&self, written: &str) -> Result<String, Message> {
        let cluster = written.parse::<ClusterRef>();
        Ok(cluster.map_err(|error| error.to_message())?.to_string())
    }

    fn normalize(&self, _name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        given.retain(|_, value| !value.is_null());
        let mut cluster: ClusterEntry = parse_with(given, &Value::Null)?;
        cluster.tls = cluster.tls.as_ref().map(tls::normal).transpose()?;
        Ok(normal(&cluster))
    }

    /// Keeps the stored `import`, `placement`, `tls` and `mode` where a file omits them, because they are set when a
    /// cluster is created, outside of files. In particular, omitting `tls` must not cause passwords to be sent in clear
    /// text.
    fn inherit(&self, wanted: &mut Fields, stored: &Fields) {
        import::inherit(wanted, stored);
        for (field, none) in
            [("placement", json!({})), ("tls", json!(false)), ("mode", json!(Mode::Manage))]
        {
            keep_stored(wanted, stored, field, &none);
        }
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let (shards, mut entries) = (&context.state.shards, Entries::new());
            for namespace in shards.namespaces.namespaces().await? {
                for name in shards.inventory.clusters(&namespace).await? {
                    let (settings, _) = shards.configurator.settings(&namespace, &name).await?;
                    let balancing = shards.balancer.automatic(&namespace, &name).await?;
                    let view = shards.inventory.cluster(&namespace, &name, false).await?;
                    let tls = shards.configurator.tls_settings(&namespace, &name).await?;
                    let cluster = ClusterEntry {
                        import: Some(shards.provisioner.seeds(&namespace, &name).await?.into()),
                        settings,
                        mode: view.watched.then_some(Mode::Watch),
                        balancing,
                        placement: Some(placement::of(&view)).filter(|it| !it.is_empty()),
                        tls: tls.map(|it| tls::normal(&json!(it))).transpose()?,
                    };
                    let entry = SectionEntry::stored(&INFO, normal(&cluster), None);
                    entries.insert(format!("{namespace}/{name}"), entry);
                }
            }
            Ok(entries)
        })
    }

    fn write<'a>(
        &'a self,
        context: &'a Context<'a>,
        change: &'a EntryChange,
    ) -> SectionFuture<'a, ()> {
        Box::pin(async move {
            let shards = &context.state.shards;
            let (namespace, name) = change.name.split_once('/').unwrap_or_default();
            // If the desired state omits the cluster, do nothing: an apply never deletes a cluster, even with
            // `--prune`.
            let Some(after) = &change.after else { return Ok(()) };
            let mut cluster: ClusterEntry = parse_with(&after.fields, &Value::Null)?;
            let Some(seeds) = cluster.import.take() else {
                let reason = message!(
                    "apply-cluster-without-import",
                    "the group has no such cluster, and the files do not say where its nodes are; add `import` with their \
                     `nodes`, or run `portolan cluster import` or `portolan cluster create` first"
                );
                return Err(InvalidField::new("", reason).into());
            };
            let nothing = SectionEntry::default();
            let before = change.before.as_ref().unwrap_or(&nothing);
            let differs = |field: &str| before.fields.get(field) != after.fields.get(field);
            let has_new = |secret: &str| change.secrets.iter().any(|it| it == secret);
            let mode = cluster.mode.unwrap_or_default();
            let note = |report: Option<PushReport>| {
                let advice = report.into_iter().flat_map(|it| [it.warnings, it.notes]).flatten();
                context.notes.lock().extend(advice.map(|it| format!("{}: {it}", change.name)));
            };
            // The order matters, because Portolan must not manage the nodes while their credentials are being replaced.
            // So a switch to watch-only mode comes before the change of credentials, and a switch to managed mode comes
            // after it.
            let switches = change.before.is_some() && differs("mode") && !context.is_rehearsal;
            if switches && mode == Mode::Watch {
                note(shards.provisioner.set_mode(namespace, name, mode).await?);
            }
            if change.before.is_none() {
                if !import::may_ask(context, change) {
                    return Ok(());
                }
                let tls = tls::wanted(before, after, false)?;
                note(Some(
                    import::run(context, (namespace, name), (seeds, after), tls, mode).await?,
                ));
            } else if differs("import") || has_new(import::PASSWORD) {
                import::set_login(context, (namespace, name), &seeds, [before, after]).await?;
            }
            // Change TLS before the other settings, because the nodes may refuse the new TLS settings. Skip this in a
            // dry run, which does not contact the nodes.
            if change.before.is_some() && (differs("tls") || has_new(TLS_KEY)) {
                let tls = tls::wanted(before, after, context.is_rehearsal)?;
                let set = shards.configurator.set_tls(namespace, name, tls, context.is_rehearsal);
                set.await.map_err(|error| match error {
                    ShardsError::Invalid { .. } => within("tls.", error),
                    other => other.into(),
                })?;
            }
            if differs("placement") {
                let wanted = cluster.placement.unwrap_or_default();
                placement::write(shards, namespace, name, &wanted).await?;
            }
            if differs("settings") {
                let set = shards.configurator.set_settings(namespace, name, cluster.settings).await;
                set.map_err(|error| within("settings.", error))?;
            }
            if differs("balancing") {
                let set = shards.balancer.set_automatic(namespace, name, cluster.balancing).await;
                set.map_err(|error| within("balancing.", error))?;
            }
            if switches && mode == Mode::Manage {
                note(shards.provisioner.set_mode(namespace, name, mode).await?);
            }
            Ok(())
        })
    }
}
