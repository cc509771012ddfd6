//! Converts a CocoaSyncer deployment to providers, sites and services, either when the deployment pushes its
//! configuration or for an operator's [`import`]. Does no I/O.
//!
//! A push (a configuration that CocoaSyncer sends) is applied to the current state, by four rules:
//! * **Everything valid is applied.** CocoaSyncer does not validate a push, so one invalid node must not block all
//!   others. The answer and the events name what was left out.
//! * **Whatever a push does not mention is kept.** A null list changes nothing. A field that already agrees with the
//!   push is left alone, including the settings that CocoaSyncer has no field for (priorities, other lines, checks).
//! * **A push removes only resources that a push created**, and only if it contains their list and they are missing
//!   from it.
//! * **The lines of a new node are only stored and shown until its site has a member or an address.** A push contains
//!   no addresses, and Portolan gives the lines of a site without addresses to another site. Acting on them earlier
//!   would take lines away from healthy nodes that still manage their own records.

pub(crate) mod desired;
pub(crate) mod import;
mod listing;
mod nodes;
mod platforms;
mod services;

use self::desired::DesiredDeployment;
use crate::snapshot::DeploymentSnapshot;
use crate::wire::ClusterInfo;

/// Converts a configuration that CocoaSyncer has pushed to the desired providers, sites and services, based on the
/// current state.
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
