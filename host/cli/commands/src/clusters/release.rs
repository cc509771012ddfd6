//! `portolan node release`, which talks directly to a database server and needs no Portolan daemon.

use clap::Args;
use portolan_engine::{NodeAccess, NodeAddr, NodeTls, release_abandoned};
use serde_json::json;

use super::node_tls::NodeTlsFlags;
use super::password::PasswordSource;
use crate::{ClientError, Run, Session};

/// The flags of `portolan node release`: a server's address, password and TLS settings.
#[derive(Debug, Args)]
pub struct ReleaseNode {
    /// The server's address
    #[arg(value_name = "HOST:PORT")]
    addr: NodeAddr,
    /// The master to reattach a Kvrocks replica to, if Portolan has paused its replication
    #[arg(long, value_name = "HOST:PORT")]
    master: Option<NodeAddr>,
    #[command(flatten)]
    password: PasswordSource,
    #[command(flatten)]
    tls: NodeTlsFlags,
}

impl Run for ReleaseNode {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let tls = self.tls.read()?.as_ref().map(NodeTls::new).transpose();
        let node = NodeAccess {
            password: Some(self.password.for_nodes(&[])?.password).filter(|it| !it.is_empty()),
            username: self.password.username,
            tls: tls.map_err(|it| ClientError::Usage(format!("{}: {}", it.field, it.reason)))?,
            ..NodeAccess::new(self.addr)
        };
        let released = release_abandoned(&node, self.master.as_ref()).await;
        released.map_err(|error| ClientError::Failed(format!("{} {error}", node.addr)))?;
        match session.json() {
            true => session.show_json(&json!({"released": node.addr})),
            false => session.print_text(format!("node {} is released", node.addr).into()),
        }
    }
}
