//! `portolan cluster import`.

use std::path::PathBuf;

use clap::Args;
use portolan_api_types::clusters::{self as api, ImportBody};
use portolan_engine::NodeAddr;
use portolan_shards::{ClusterRef, SentinelSource};
use portolan_types::mode::Mode;
use secrecy::ExposeSecret as _;

use super::node_tls::NodeTlsFlags;
use super::output::done;
use super::password::{PasswordSource, read_password};
use super::placement::PlacementFlags;
use crate::{ClientError, Run, Session};

/// The variable that gives the password of the Sentinels from which a cluster is imported.
pub const SENTINEL_PASSWORD_VARIABLE: &str = "PORTOLAN_SENTINEL_PASSWORD";

/// A running cluster, and where to find its nodes.
#[derive(Debug, Args)]
pub struct ImportCluster {
    /// The cluster; its namespace is created if it is missing
    #[arg(value_name = "NS/NAME")]
    cluster: ClusterRef,
    /// One or more of the cluster's nodes
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    #[arg(required_unless_present = "sentinel")]
    nodes: Vec<NodeAddr>,
    /// A Sentinel to ask for the nodes
    #[arg(long, value_name = "HOST:PORT")]
    sentinel: Option<NodeAddr>,
    /// The master name under which the Sentinel monitors the nodes [default: the cluster's name]
    #[arg(long, value_name = "NAME", requires = "sentinel")]
    master_name: Option<String>,
    /// The user name for the Sentinel [default: the default user]
    #[arg(long, value_name = "NAME", requires = "sentinel")]
    sentinel_username: Option<String>,
    /// The file with the Sentinel's password [default: the variable PORTOLAN_SENTINEL_PASSWORD, or none]
    #[arg(long, value_name = "FILE", requires = "sentinel")]
    sentinel_password_file: Option<PathBuf>,
    /// Only watch the cluster and change nothing, or manage it [default: manage]
    #[arg(long, value_name = "watch|manage")]
    mode: Option<Mode>,
    #[command(flatten)]
    placement: PlacementFlags,
    #[command(flatten)]
    password: PasswordSource,
    #[command(flatten)]
    tls: NodeTlsFlags,
}

impl ImportCluster {
    fn sentinel(&self) -> Result<Option<SentinelSource>, ClientError> {
        let Some(addr) = &self.sentinel else {
            return Ok(None);
        };
        let file = self.sentinel_password_file.as_deref();
        let password = read_password(file, SENTINEL_PASSWORD_VARIABLE)?;
        Ok(Some(SentinelSource {
            addr: addr.to_string(),
            master_name: self.master_name.clone(),
            username: self.sentinel_username.clone().unwrap_or_default(),
            password: password.expose_secret().to_owned().into(),
        }))
    }
}

impl Run for ImportCluster {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let nodes = self.password.for_nodes(&self.nodes)?;
        let body = ImportBody {
            name: String::new(),
            nodes: nodes.nodes,
            username: nodes.username,
            password: nodes.password,
            sentinel: self.sentinel()?,
            mode: self.mode,
            tls: self.tls.read()?,
            placement: self.placement.by_address()?,
        };
        let sentence = match self.mode {
            Some(Mode::Watch) => format!("cluster {} is watched", self.cluster),
            _ => format!("cluster {} is imported", self.cluster),
        };
        let import = done(session, api::import_cluster(&self.cluster, &body), sentence);
        super::namespace::within(session, &self.cluster.namespace, import).await
    }
}
