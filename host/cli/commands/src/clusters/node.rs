//! `portolan node`.

use clap::Subcommand;
use portolan_api_types::clusters::{self as api, NodeBody, NodeChangeBody};
use portolan_engine::{NodeAddr, Role};
use portolan_shards::ClusterRef;
use serde::Deserialize as _;
use serde_json::Value;

use super::listing::{ClusterFilter, each, print_all, with_field};
use super::output::{done, show_any};
use super::password::PasswordSource;
use super::placement::PlacementChanges;
use super::release::ReleaseNode;
use super::words::{self, role_name};
use crate::maintenance::{DrainNode, ResumeNode};
use crate::table::{json_text, or_empty, table};
use crate::{ClientError, Run, Session, resource};

/// The subcommands of `portolan node`.
#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// Show the nodes of all clusters, or of some
    List {
        #[command(flatten)]
        filter: ClusterFilter,
        /// List only the nodes of the shard with this index, from 0
        shard: Option<usize>,
    },
    /// Show a node in full, with its statistics and its events
    Show {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        /// The node
        #[arg(value_name = "NODE_ID|HOST:PORT")]
        node: String,
    },
    /// Add an empty node to a shard
    Add {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        /// The shard's index in the cluster, from 0
        shard: usize,
        /// The node's address
        #[arg(value_name = "HOST:PORT")]
        addr: NodeAddr,
        /// The node's role
        #[arg(
            long,
            default_value = "replica",
            value_name = "master|replica",
            value_parser = words::role(),
            hide_possible_values = true
        )]
        role: Role,
        /// The site that the node is in
        #[arg(long)]
        site: Option<String>,
        /// The node's failover priority: lower is preferred, and 0 is never promoted [default: the server's own]
        #[arg(long, value_name = "N")]
        priority: Option<u32>,
        #[command(flatten)]
        password: PasswordSource,
    },
    /// Change the site or the priority of a node
    Set {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        /// The node
        #[arg(value_name = "NODE_ID|HOST:PORT")]
        node: String,
        #[command(flatten)]
        changes: PlacementChanges,
    },
    /// Accept an unrecognized server at a node's address as that node; if it becomes a replica, it loses its current
    /// data
    Adopt {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        /// The node
        #[arg(value_name = "NODE_ID|HOST:PORT")]
        node: String,
        /// Keep this server's data, as after a restore: it becomes the master, and the shard's other nodes lose theirs
        #[arg(long)]
        keep_data: bool,
    },
    /// Take a node out of service for maintenance; a master hands over first
    Drain(DrainNode),
    /// Put a drained node back into service, once it has caught up
    Resume(ResumeNode),
    /// Remove a replica from its shard and from the cluster; Kvrocks keeps its data, Redis and Valkey delete
    /// it
    Delete {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        /// The shard's index in the cluster, from 0
        shard: usize,
        /// The node
        #[arg(value_name = "NODE_ID|HOST:PORT")]
        node: String,
    },
    /// Undo Portolan's blocking of writes and pausing of replication on a server, without a daemon; a replica then
    /// syncs from its master
    Release(ReleaseNode),
    /// Change the address of a node that has moved
    Move {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        /// The node
        #[arg(value_name = "NODE_ID|HOST:PORT")]
        node: String,
        /// The node's new address
        #[arg(value_name = "HOST:PORT")]
        addr: NodeAddr,
    },
}

impl Run for NodeCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List { filter, shard } => list(session, &filter, shard).await,
            Self::Show { cluster, node } => {
                let reply = session.api.call(api::node(&cluster, &node)).await?;
                resource::show_fields(session, &reply.json()["data"]["node"])
            }
            Self::Add { cluster, shard, addr, role, site, priority, password } => {
                let login = password.for_nodes(&[])?;
                let body = NodeBody {
                    addr: addr.to_string(),
                    role,
                    username: login.username,
                    password: login.password,
                    site,
                    priority,
                };
                let sentence = format!("node {addr} is in shard {shard} of {cluster}");
                done(session, api::create_node(&cluster, shard, &body), sentence).await
            }
            Self::Set { cluster, node, changes } => {
                let call = api::change_node(&cluster, &node, &changes.into());
                done(session, call, format!("node {node} is changed")).await
            }
            Self::Adopt { cluster, node, keep_data } => {
                let sentence = match keep_data {
                    true => format!("node {node} is the master, and the other nodes copy its data"),
                    false => format!("node {node} is adopted"),
                };
                done(session, api::adopt_node(&cluster, &node, keep_data), sentence).await
            }
            Self::Release(release) => release.run(session).await,
            Self::Drain(drain) => drain.run(session).await,
            Self::Resume(resume) => resume.run(session).await,
            Self::Delete { cluster, shard, node } => {
                let sentence = format!("node {node} is no longer in {cluster}");
                done(session, api::delete_node(&cluster, shard, &node), sentence).await
            }
            Self::Move { cluster, node, addr } => {
                let body =
                    NodeChangeBody { addr: Some(addr.to_string()), ..NodeChangeBody::default() };
                let call = api::change_node(&cluster, &node, &body);
                done(session, call, format!("node {node} is at {addr}")).await
            }
        }
    }
}

async fn list(
    session: &Session,
    filter: &ClusterFilter,
    shard: Option<usize>,
) -> Result<(), ClientError> {
    if let (Some(cluster), Some(shard)) = (filter.one(), shard) {
        return show_any(session, api::nodes(cluster, shard), |data| {
            let nodes = data["nodes"].as_array().cloned().unwrap_or_default();
            node_table(&[(String::new(), nodes)], session.width())
        })
        .await;
    }
    let mut all = filter.gather(session, api::shards, "shards").await?;
    for (_, items) in &mut all {
        *items = nodes(items);
        items.retain(|node| shard.is_none_or(|shard| node["shard"] == shard));
    }
    print_all(session, "nodes", all, |all| node_table(&all, session.width()))
}

fn node_table(all: &[(String, Vec<Value>)], width: Option<u16>) -> String {
    let rows = each(all).map(|(cluster, _, node)| {
        let cell = |field: &str| json_text(&node[field]);
        [
            cluster.clone(),
            cell("shard"),
            Role::deserialize(&node["role"])
                .map_or_else(|_| cell("role"), |it| role_name(it).to_owned()),
            cell("addr"),
            cell("id"),
            cell("site"),
            cell("priority"),
            or_empty((node["drained"] == true).then_some("yes")),
        ]
    });
    let header = ["CLUSTER", "SHARD", "ROLE", "ADDRESS", "NODE", "SITE", "PRIORITY", "DRAINED"];
    table(header, rows, width)
}

/// The nodes of a cluster, each with the index of its `shard`.
fn nodes(shards: &[Value]) -> Vec<Value> {
    let nodes = shards.iter().enumerate().flat_map(|(index, shard)| {
        let nodes = shard["nodes"].as_array().into_iter().flatten();
        nodes.map(move |node| with_field(node.clone(), "shard", index.into()))
    });
    nodes.collect()
}
