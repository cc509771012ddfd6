//! This member's role towards the nodes of CocoaSyncer, an earlier DNS failover tool. It differs from the Raft role,
//! because a lone member always leads its own Raft group.

use portolan_consensus::Consistency;
use portolan_steering::{Steering, SteeringError};

use crate::snapshot::DeploymentSnapshot;

/// This member's role towards the nodes that run CocoaSyncer (an earlier DNS failover tool whose API Portolan also
/// serves).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeploymentRole {
    /// No deployment of CocoaSyncer, the earlier DNS failover tool, has sent its list of nodes yet. This member will
    /// accept a configuration from one.
    Waiting,
    /// The member has joined a deployment of CocoaSyncer, an earlier DNS failover tool. It accepts the configurations
    /// that the deployment sends.
    Follower,
    /// This member is the Raft leader of a group with several members. It acts like a leader in CocoaSyncer (an earlier
    /// DNS failover tool), so it refuses configurations that are pushed to it.
    Leader,
}

impl DeploymentRole {
    pub(crate) fn of(steering: &Steering, snapshot: &DeploymentSnapshot) -> Self {
        let (member, data) = (steering.member(), snapshot.data());
        let mut sites = snapshot.all_sites();
        let own = sites.find(|site| site.member == Some(member.id()));
        // In CocoaSyncer (an earlier DNS failover tool), only followers accept pushed configurations. So a member that
        // is listed as one of its nodes stays a follower there, even as Raft leader. Otherwise, winning a Raft election
        // would make it refuse those configurations.
        let is_node = own.is_some_and(|site| data.node(&site.code).is_some());
        let leads_others = member.leadership().borrow().is_self && snapshot.members.len() > 1;
        if leads_others && !is_node {
            Self::Leader
        } else if data.nodes.is_empty() {
            Self::Waiting
        } else {
            Self::Follower
        }
    }
}

/// This member's role among the nodes of CocoaSyncer, an earlier DNS failover tool whose API Portolan also serves. Read
/// from the member's local state.
pub async fn role(steering: &Steering) -> Result<DeploymentRole, SteeringError> {
    let snapshot = DeploymentSnapshot::load(steering, Consistency::Stale).await?;
    Ok(DeploymentRole::of(steering, &snapshot))
}
