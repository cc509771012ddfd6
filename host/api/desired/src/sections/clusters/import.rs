//! The field `import` of a cluster: the nodes from which a missing cluster is imported.

use portolan_access::{Scope, Target, Verb};
use portolan_dns::InvalidField;
use portolan_shards::{ImportRequest, NewNodes, PushReport, ShardsError, TlsSettings};
use portolan_types::mode::Mode;
use portolan_types::{ErrorKind, ToMessage as _, message};
use schemars::JsonSchema;
use secrecy::ExposeSecret as _;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::DesiredError;
use crate::fields::Fields;
use crate::section::{EntryChange, SectionEntry};
use crate::state::Context;

/// The path of the import password in a cluster's entry.
pub(super) const PASSWORD: &str = "import.password";
/// The maximum number of seed nodes for an import. Each unreachable node costs a timeout.
const MOST_SEEDS: usize = 16;

/// The addresses and credentials of running nodes, from which an existing cluster is imported.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Seeds {
    /// Some or all of the cluster's nodes, as `host:port`. They are used only if the group does not have the cluster
    /// yet.
    nodes: Vec<String>,
    /// The user name, if it is not the default user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    username: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    password: Option<String>,
}

impl From<NewNodes> for Seeds {
    fn from(mut from: NewNodes) -> Self {
        let given = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        from.nodes.truncate(MOST_SEEDS);
        Self { username: given(&from.username), password: given(&from.password), nodes: from.nodes }
    }
}

/// For an existing cluster, ignores the file's `nodes` and keeps the stored credentials that the file omits.
pub(super) fn inherit(wanted: &mut Fields, stored: &Fields) {
    let mut seeds = stored.get("import").and_then(Value::as_object).cloned().unwrap_or_default();
    if let Some(Value::Object(mut given)) = wanted.remove("import") {
        given.remove("nodes");
        seeds.extend(given);
    }
    if !seeds.is_empty() {
        wanted.insert("import".to_owned(), seeds.into());
    }
}

fn password(entry: &SectionEntry) -> Option<&str> {
    entry.secrets.get(PASSWORD).map(|it| it.expose_secret())
}

/// Whether the daemon may contact the seed nodes of a cluster that is to be imported. The request must contain all
/// secrets, which a preview may lack. The client must also have the right to import the cluster, because it could
/// otherwise make the daemon connect to any address.
pub(super) fn may_ask(context: &Context<'_>, change: &EntryChange) -> bool {
    change.missing_secrets().is_empty()
        && context.may(Scope::Shards, Verb::Write, Target::One(&change.name))
}

/// Imports a cluster that the group lacks, with its namespace. No node changes its role, its slots or its data.
pub(super) async fn run(
    context: &Context<'_>,
    (namespace, name): (&str, &str),
    (seeds, entry): (Seeds, &SectionEntry),
    tls: Option<TlsSettings>,
    mode: Mode,
) -> Result<PushReport, DesiredError> {
    if seeds.nodes.len() > MOST_SEEDS {
        let reason = message!(
            "apply-too-many-seeds",
            "has more than {MOST_SEEDS} nodes; a few of them are enough"
        );
        return Err(InvalidField::new("import.nodes", reason).into());
    }
    let shards = &context.state.shards;
    let is_new_namespace = match shards.namespaces.create_namespace(namespace).await {
        Ok(()) => true,
        Err(ShardsError::Exists(_)) => false,
        Err(error) => return Err(error.into()),
    };
    let nodes = NewNodes {
        nodes: seeds.nodes,
        username: seeds.username.unwrap_or_default(),
        password: password(entry).unwrap_or_default().to_owned().into(),
        ..NewNodes::default()
    };
    let request = ImportRequest { nodes, tls, sentinel: None, mode };
    let imported = match context.is_rehearsal {
        true => Box::pin(shards.provisioner.rehearse_import(namespace, name, request)).await,
        false => Box::pin(shards.provisioner.import_cluster(namespace, name, request)).await,
    };
    if imported.is_err() && is_new_namespace {
        // Delete the namespace that was created for the failed import. Ignore a failure to delete it: the import's
        // error is the one to report, and the namespace may have gained another cluster meanwhile.
        let _ = shards.namespaces.delete_namespace(namespace).await;
    }
    imported.map_err(|error| match error.kind() {
        ErrorKind::Store => error.into(),
        _ => {
            let why = error.to_message();
            let reason = message!(
                "apply-cannot-import-cluster",
                "the group lacks this cluster, and cannot import it: {why}"
            );
            InvalidField::new("import", reason).into()
        }
    })
}

/// Stores new credentials for an existing cluster, if its nodes accept them. Does nothing in a dry run.
pub(super) async fn set_login(
    context: &Context<'_>,
    (namespace, name): (&str, &str),
    seeds: &Seeds,
    [before, after]: [&SectionEntry; 2],
) -> Result<(), DesiredError> {
    if !context.is_rehearsal {
        let password = password(after).or(password(before)).unwrap_or_default();
        let configurator = &context.state.shards.configurator;
        configurator.set_password(namespace, name, seeds.username.as_deref(), password).await?;
    }
    Ok(())
}
