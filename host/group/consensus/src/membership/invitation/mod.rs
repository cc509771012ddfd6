//! Joining a group securely over an untrusted network.
//!
//! An operator prints an *invitation* on a member, and starts the new daemon with it. The invitation names the group's
//! certificate authority, so the new daemon authenticates the group before it sends the invitation's secret
//! ([`joining`]). The group accepts each secret once ([`accepting`]).
//!
//! `POST /add-learner` adds members the other way round: a *standby* is started first, and the group calls it. The
//! standby prints a code with the fingerprint of its own certificate, and with a secret by which the operator's group
//! authenticates its call ([`standby`]).
//!
//! Both an invited daemon and a standby get an [`Admission`] over HTTPS.

mod accepting;
mod code;
mod https;
mod joining;
mod secret;
mod standby;

use portolan_store::{ClusterId, Incarnation, MemberId};
use portolan_types::{Message, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::certificates::authorities::Authorities;
use crate::certificates::clocks;
use crate::member::{Core, Member};
pub(crate) use accepting::{ending_by, invited_members};
pub use code::{BadCode, Invitation, StandbyCode};
pub(crate) use joining::join;
use secret::Secret;
pub use standby::Welcoming;
pub(crate) use standby::offer;

/// The HTTP path at which a group accepts invited daemons.
pub const JOIN_PATH: &str = "/api/v1/members/join";
/// The HTTP path at which a standby (a daemon that waits to be added to a group) receives the group's request that adds
/// it.
pub const WELCOME_PATH: &str = "/api/v1/members/welcome";

/// Invites daemons to the group, and admits them. [`Member::invitations`] returns it.
#[derive(Clone, Copy)]
pub struct Invitations<'a> {
    pub(crate) member: &'a Member,
    pub(crate) core: &'a Core,
}

/// The request of an invited daemon to join the group. The daemon and the group may run different releases, so unknown
/// fields are ignored in the request and in its answer.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Application {
    /// The invitation's secret.
    secret: Secret,
    /// A secret that only the joining daemon knows. It lets that daemon, and no other, repeat the request after a lost
    /// answer.
    joiner: Secret,
    /// The member id that the daemon asks for; null for the next free id.
    #[serde(default)]
    id: Option<MemberId>,
    /// The `host:port` at which the other members reach the daemon.
    address: String,
    incarnation: Incarnation,
}

/// What a new member needs to know of its group.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Admission {
    id: MemberId,
    cluster: ClusterId,
    /// The cluster key, as in `cluster.key`.
    #[schemars(with = "String")]
    key: Zeroizing<String>,
    #[schemars(with = "serde_json::Map<String, serde_json::Value>")]
    authorities: Authorities,
    /// Whether the member stays a learner.
    learner: bool,
    /// The group's time, in milliseconds since 1970.
    #[serde(default)]
    clock_ms: Option<u64>,
}

impl Admission {
    /// The new member's id.
    pub fn id(&self) -> MemberId {
        self.id
    }

    /// Checks that the group would accept a certificate that this machine issues now.
    fn check_clock(&self) -> Result<(), Message> {
        let theirs = self.clock_ms;
        theirs.map_or(Ok(()), |theirs| clocks::compare(now_ms(), theirs))
    }
}
