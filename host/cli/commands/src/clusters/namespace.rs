//! `portolan namespace`.

use clap::Subcommand;
use portolan_api_types::clusters as api;
use portolan_shards::Name;
use serde_json::json;

use super::output::{done, show};
use crate::{ClientError, Run, Session, resource};

/// The subcommands of `portolan namespace`.
#[derive(Debug, Subcommand)]
pub enum NamespaceCommand {
    /// List all namespaces
    List,
    /// Show a namespace and its clusters
    Show {
        /// The namespace
        name: Name,
    },
    /// Create a namespace
    Create {
        /// The namespace
        name: Name,
    },
    /// Delete a namespace without clusters
    Delete {
        /// The namespace
        name: Name,
    },
}

impl Run for NamespaceCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List => show(session, api::namespaces(), |all| all.namespaces.join("\n")).await,
            Self::Show { name } => {
                let clusters = session.fetch(api::clusters(&name)).await?.data.clusters;
                resource::show_fields(session, &json!({"name": name, "clusters": clusters}))
            }
            Self::Create { name } => {
                let sentence = format!("namespace {name} is created");
                done(session, api::create_namespace(&name), sentence).await
            }
            Self::Delete { name } => {
                let sentence = format!("namespace {name} is deleted");
                done(session, api::delete_namespace(&name), sentence).await
            }
        }
    }
}

/// Runs a command that adds a cluster, in a namespace that is created if it is missing. A command that is refused leaves no
/// namespace behind.
pub(super) async fn within(
    session: &Session,
    namespace: &Name,
    add: impl Future<Output = Result<(), ClientError>>,
) -> Result<(), ClientError> {
    let listed = session.api.call(api::clusters(namespace)).await;
    if listed.err().and_then(|error| error.status()) != Some(404) {
        return add.await;
    }
    let is_own = match session.api.call(api::create_namespace(namespace)).await {
        Err(error) if error.status() == Some(409) => false,
        created => created.map(|_| true)?,
    };
    let added = add.await;
    if added.is_err() && is_own {
        // The addition failed, so remove the namespace that was created for it. Ignore errors: the server refuses if
        // the namespace does contain a cluster.
        let _ = session.api.call(api::delete_namespace(namespace)).await;
    }
    added
}
