//! The flags for TLS between the members and a cluster's nodes, and `portolan cluster set-tls`.

use std::path::PathBuf;

use clap::Args;
use portolan_api_types::clusters as api;
use portolan_shards::{ClusterRef, TlsSettings};

use super::output::done;
use crate::pem_files::{certificates, private_key};
use crate::{ClientError, Run, Session};

/// The TLS flags for the connections from Portolan's members to a cluster's database nodes.
#[derive(Debug, Args)]
pub(super) struct NodeTlsFlags {
    /// Connect to the nodes over TLS; implied by the other TLS flags
    #[arg(long)]
    node_tls: bool,
    /// The CA certificates that verify the nodes, in PEM [default: those that each member's system trusts]
    #[arg(long, value_name = "FILE")]
    node_ca_file: Option<PathBuf>,
    /// The name in the nodes' certificates [default: each node's host]
    #[arg(long, value_name = "NAME")]
    node_server_name: Option<String>,
    /// A client certificate to present to the nodes, in PEM; the file may also contain its key
    #[arg(long, value_name = "FILE")]
    client_certificate_file: Option<PathBuf>,
    /// The private key of the client certificate, in PEM
    #[arg(long, value_name = "FILE", requires = "client_certificate_file")]
    client_key_file: Option<PathBuf>,
}

impl NodeTlsFlags {
    /// Reads the files that the TLS flags name. None if no TLS flag is given.
    pub(super) fn read(self) -> Result<Option<TlsSettings>, ClientError> {
        let certificate_file = self.client_certificate_file.as_deref();
        let key_file = self.client_key_file.as_deref().or(certificate_file);
        let tls = TlsSettings {
            ca: self.node_ca_file.as_deref().map(certificates).transpose()?,
            server_name: self.node_server_name,
            certificate: certificate_file.map(certificates).transpose()?,
            key: key_file.map(private_key).transpose()?.map(Into::into),
        };
        let is_implied = tls.ca.is_some() || tls.server_name.is_some() || tls.key.is_some();
        Ok((self.node_tls || is_implied).then_some(tls))
    }
}

/// The flags of `portolan cluster set-tls`.
#[derive(Debug, Args)]
pub struct SetTls {
    /// The cluster
    #[arg(value_name = "NS/NAME")]
    cluster: ClusterRef,
    #[command(flatten)]
    tls: NodeTlsFlags,
    /// Connect to the nodes without TLS
    #[arg(long, conflicts_with = "NodeTlsFlags")]
    off: bool,
    /// Store the TLS settings even if a node cannot be reached with them
    #[arg(long)]
    force: bool,
}

impl Run for SetTls {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let (cluster, tls) = (self.cluster, self.tls.read()?);
        if tls.is_none() && !self.off {
            let text = "say how the nodes are reached: with --node-ca-file, --node-tls or --off";
            return Err(ClientError::Usage(text.to_owned()));
        }
        let way = if self.off { "in clear" } else { "over TLS" };
        let call = api::set_tls(&cluster, tls.as_ref(), self.force);
        done(session, call, format!("the nodes of {cluster} are reached {way}")).await
    }
}
