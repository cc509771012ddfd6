//! This member's role in a CocoaSyncer deployment. It differs from the Raft role: a single member always leads its Raft
//! group.

use portolan_consensus::Consistency;
use portolan_steering::{Steering, SteeringError};

use crate::snapshot::DeploymentSnapshot;

/// This member's role towards the nodes of a CocoaSyncer deployment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeploymentRole {
    /// No CocoaSyncer deployment has sent its list of nodes yet. The member accepts a configuration from one.
    Waiting,
    /// The member has joined a CocoaSyncer deployment, and accepts the configurations that it sends.
    Follower,
    /// This member is the Raft leader of a group with several members, and acts as a CocoaSyncer leader. As in
    /// CocoaSyncer, a leader refuses configurations that are pushed to it.
    Leader,
}

impl DeploymentRole {
    pub(crate) fn of(steering: &Steering, snapshot: &DeploymentSnapshot) -> Self {
        let (member, data) = (steering.member(), snapshot.data());
        let mut sites = snapshot.all_sites();
        let own = sites.find(|site| site.member == Some(member.id()));
        // A member that is listed as a CocoaSyncer node stays a CocoaSyncer follower even if it is the Raft leader.
        // Otherwise, winning a Raft election would make it refuse the configurations that CocoaSyncer pushes.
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

/// This member's role in a CocoaSyncer deployment, read from its local state.
pub async fn role(steering: &Steering) -> Result<DeploymentRole, SteeringError> {
    let snapshot = DeploymentSnapshot::load(steering, Consistency::Stale).await?;
    Ok(DeploymentRole::of(steering, &snapshot))
}
