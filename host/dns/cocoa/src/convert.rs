//! Converts a deployment to providers, sites and services: for a push, and for an operator's [`import`]. Pure.
//!
//! A push is applied to the current state, by four rules:
//! * **Everything valid is applied.** The earlier daemon does not check a push, so one invalid node must not
//!   keep out all others. The answer and the events name what was left out.
//! * **What a push does not mention stays.** A null list says nothing. A field that already agrees with the
//!   push is left alone, with everything that the contract has no field for (priorities, other lines,
//!   checks).
//! * **A push removes only what a push created**, and only if the push contains the list and it is no longer
//!   in there.
//! * **A new node without a known member or address keeps its lines to itself.** The contract contains no
//!   addresses, and the lines of sites without addresses would go to a site that has one. So a push from a
//!   deployment whose nodes still manage themselves would take the lines away from healthy nodes. Until the
//!   site has a member or an address, its lines are stored and shown, but not steered.

pub(crate) mod desired;
pub(crate) mod import;
mod listing;
mod nodes;
mod platforms;
mod services;

use self::desired::DesiredDeployment;
use crate::snapshot::DeploymentSnapshot;
use crate::wire::ClusterInfo;

/// Converts a push, based on the current state.
pub(crate) fn convert(info: &ClusterInfo, snapshot: &DeploymentSnapshot) -> DesiredDeployment {
    let mut desired = DesiredDeployment { data: snapshot.data(), ..DesiredDeployment::default() };
    desired.data.left_out.clear();
    platforms::convert(info, snapshot, &mut desired);
    if let Some(nodes) = &info.other_cocoa_syncer {
        nodes::convert(nodes, snapshot, &mut desired);
    }
    services::convert(info, snapshot, &mut desired);
    desired
}
