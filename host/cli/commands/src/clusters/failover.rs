//! `portolan failover`.

use clap::Args;
use portolan_api_types::clusters::{self as api, FailoverBody};
use portolan_shards::ClusterRef;

use super::output::show;
use crate::table::or_empty;
use crate::{ClientError, Run, Session};

/// The master to replace, and the replica to promote.
#[derive(Debug, Args)]
pub struct Failover {
    /// The cluster
    #[arg(value_name = "NS/NAME")]
    cluster: ClusterRef,
    /// The shard's index in the cluster, from 0
    shard: usize,
    /// The replica to promote [default: the one with the most recent data]
    #[arg(long = "to", value_name = "NODE_ID|HOST:PORT")]
    preferred_node_id: Option<String>,
    /// Replace the master even if it does not answer; writes that the replica does not have are lost
    #[arg(long)]
    force: bool,
}

impl Run for Failover {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let Self { cluster, shard, .. } = &self;
        let body = FailoverBody {
            preferred_node_id: or_empty(self.preferred_node_id.as_ref()),
            force: self.force,
            options: None,
        };
        show(session, api::failover(cluster, *shard, &body), |new| {
            let master = new.new_master_id;
            format!("node {master} is the master of shard {shard} of {cluster}")
        })
        .await
    }
}
