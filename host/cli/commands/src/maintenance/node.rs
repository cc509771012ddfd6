//! `portolan node drain` and `portolan node resume`.

use std::time::Duration;

use clap::Args;
use portolan_api_types::client::Reply;
use portolan_api_types::clusters::{self as api, Envelope, ResumeNodeBody};
use portolan_shards::ClusterRef;

use crate::maintenance::wait::{parse_timeout, until};
use crate::session::{ClientError, Session};

/// How long one resume request waits for the node to catch up. Each request adds an audit entry.
const WAIT_PER_REQUEST: Duration = Duration::from_secs(5);

/// A node to take out of service.
#[derive(Debug, Args)]
pub struct DrainNode {
    /// The cluster
    #[arg(value_name = "NS/NAME")]
    cluster: ClusterRef,
    /// The node
    #[arg(value_name = "NODE_ID|HOST:PORT")]
    node: String,
    /// Drain a master even if it cannot hand over; it stays the master then
    #[arg(long)]
    force: bool,
}

impl DrainNode {
    /// Runs the command, and prints the result.
    pub async fn run(self, session: &Session) -> Result<(), ClientError> {
        let call = api::drain_node(&self.cluster, &self.node, self.force);
        let data = session.api.call(call).await?.map(|it| it["data"].clone());
        session.confirm(&data, &format!("node {} is drained", self.node))
    }
}

/// A node to put back into service.
#[derive(Debug, Args)]
pub struct ResumeNode {
    /// The cluster
    #[arg(value_name = "NS/NAME")]
    cluster: ClusterRef,
    /// The node
    #[arg(value_name = "NODE_ID|HOST:PORT")]
    node: String,
    /// How long to wait for the node to catch up
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = parse_timeout)]
    timeout: Duration,
    /// Resume the node at once, even if it is down or behind
    #[arg(long, conflicts_with = "timeout")]
    force: bool,
}

impl ResumeNode {
    /// Runs the command, and prints the result.
    pub async fn run(self, session: &Session) -> Result<(), ClientError> {
        let Self { cluster, node, timeout, force } = self;
        // The first request does not wait, so that a wrong server address is reported at once.
        let at_once = ResumeNodeBody { timeout_ms: 0, force };
        let reply = match session.api.call(api::resume_node(&cluster, &node, &at_once)).await {
            Err(error) if error.status() == Some(503) && !force => {
                resume(session, &cluster, &node, timeout).await?
            }
            reply => reply?,
        };
        let data = reply.map(|it| it["data"].clone());
        session.confirm(&data, &format!("node {node} is in service"))
    }
}

/// Resumes a node once it has caught up.
pub(crate) async fn resume(
    session: &Session,
    cluster: &ClusterRef,
    node: &str,
    timeout: Duration,
) -> Result<Reply<Envelope>, ClientError> {
    let body = ResumeNodeBody {
        timeout_ms: timeout.min(WAIT_PER_REQUEST).as_millis() as u64,
        force: false,
    };
    let call = || api::resume_node(cluster, node, &body);
    until(session, timeout, async || Ok(session.api.call(call()).await?)).await
}
