//! `portolan cluster`.

use clap::Subcommand;
use portolan_api_types::clusters::{self as api, PasswordBody};
use portolan_shards::{ClusterRef, Name};
use secrecy::ExposeSecret as _;
use serde_json::json;

use super::automatic::BalancingCommand;
use super::create::CreateCluster;
use super::import::ImportCluster;
use super::listing::ClusterFilter;
use super::load;
use super::node_tls::SetTls;
use super::output::{done, show};
use super::overview::{overview, preview};
use super::password::PasswordSource;
use super::settings::{self, Changes};
use crate::maintenance::Roll;
use crate::signals::Signals;
use crate::{ClientError, Run, Session};

/// The subcommands of `portolan cluster`.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// List all clusters
    List {
        /// List only the clusters of this namespace, without the namespace prefix
        namespace: Option<Name>,
    },
    /// Show a cluster's shards, nodes and slots, and what each shard holds
    Show {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        /// Show the nodes' passwords, too
        #[arg(long)]
        secrets: bool,
        /// Ask the nodes for their current state
        #[arg(long)]
        status: bool,
        /// Show the cluster's own and effective settings instead of its topology
        #[arg(long, conflicts_with_all = ["secrets", "status"])]
        settings: bool,
        /// Measure the slots, and name the biggest and hottest keys; this scans the keys
        #[arg(long, conflicts_with_all = ["secrets", "status", "settings"])]
        load: bool,
    },
    /// Create a sharded cluster or a replica set from empty nodes
    Create(CreateCluster),
    /// Take over a running cluster or replica set, with the topology that its nodes report
    Import(ImportCluster),
    /// Show what Portolan changes at the servers once it manages a cluster; changes nothing
    Preview {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
    },
    /// Forget a cluster; its nodes keep their roles and data, and get their settings back
    Delete {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
    },
    /// Send the topology to all nodes again
    Sync {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        /// Overwrite a node's topology even if its version is higher
        #[arg(long, conflicts_with = "adopt")]
        force: bool,
        /// Adopt the topology that the nodes report, instead of sending Portolan's
        #[arg(long)]
        adopt: bool,
    },
    /// Change a cluster's settings; those that are not given stay the same
    Set {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        #[command(flatten)]
        changes: Changes,
    },
    /// Store a new password, after it was changed on every node
    SetPassword {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        #[command(flatten)]
        password: PasswordSource,
    },
    /// Replace all of the TLS settings with which the members reach the nodes
    SetTls(SetTls),
    /// Restart one node after another with your command, replicas first
    Roll(Roll),
    /// Show or change whether a cluster balances itself
    #[command(subcommand)]
    Balancing(BalancingCommand),
}

impl Run for ClusterCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List { namespace: None } => {
                let all = ClusterFilter::ALL.clusters(session).await?;
                let names = Vec::from_iter(all.iter().map(ToString::to_string));
                match session.json() {
                    true => session.show_json(&json!({"clusters": names})),
                    false => session.print_text(names.join("\n").into()),
                }
            }
            Self::List { namespace: Some(namespace) } => {
                let call = api::clusters(&namespace);
                show(session, call, |all| all.clusters.join("\n")).await
            }
            Self::Show { cluster, settings: true, .. } => {
                settings::print(session, api::settings(&cluster)).await
            }
            Self::Show { cluster, load: true, .. } => load::measure(session, &cluster).await,
            Self::Show { cluster, secrets, status, .. } => {
                // The topology is worth showing even if the figures cannot be read.
                let usage = match session.json() {
                    true => None,
                    false => session.fetch(api::usage(&cluster)).await.ok(),
                };
                let usage = usage.map(|it| it.data.load.shards).unwrap_or_default();
                let (call, width) = (api::cluster(&cluster, secrets, status), session.width());
                show(session, call, |it| overview(&cluster, &it.cluster, &usage, width)).await
            }
            Self::Create(create) => create.run(session).await,
            Self::Import(import) => import.run(session).await,
            Self::Preview { cluster } => {
                show(session, api::preview(&cluster), |it| preview(&cluster, &it)).await
            }
            Self::Delete { cluster } => {
                let call = api::delete_cluster(&cluster);
                done(session, call, format!("cluster {cluster} is deleted")).await
            }
            Self::Sync { cluster, force, adopt } => {
                let sentence = format!("cluster {cluster} and its nodes were synced");
                done(session, api::sync(&cluster, force, adopt), sentence).await
            }
            Self::Set { cluster, changes } => settings::change(session, &cluster, &changes).await,
            Self::SetPassword { cluster, password } => {
                let body = PasswordBody {
                    password: password.read_given()?.expose_secret().to_owned().into(),
                    username: password.username,
                };
                let sentence = format!("cluster {cluster} has another password");
                done(session, api::put_password(&cluster, &body), sentence).await
            }
            Self::SetTls(set) => set.run(session).await,
            Self::Roll(roll) => roll.run(session, Signals::new()?.next()).await,
            Self::Balancing(command) => command.run(session).await,
        }
    }
}
