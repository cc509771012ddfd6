//! The way into a group over a network that others listen to.
//!
//! An operator prints an *invitation* on a member, and starts the new daemon with it. The invitation names
//! the group's certificate authority, so the new daemon knows whom it talks to before it shows the secret in
//! it ([`joining`]). The group accepts each secret once ([`accepting`]).
//!
//! The KV contract adds members the other way round: a *standby* is started first, and the group calls it.
//! There, the standby prints a code that names its own certificate, with a secret that proves that the call
//! comes from the operator's group ([`standby`]).
//!
//! Either way the new member gets an [`Admission`] over HTTPS.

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

/// Where a group accepts invitations.
pub const JOIN_PATH: &str = "/api/v1/members/join";
/// Where a standby accepts its group.
pub const WELCOME_PATH: &str = "/api/v1/members/welcome";

/// Invites daemons to the group, and lets them in. [`Member::invitations`] returns it.
#[derive(Clone, Copy)]
pub struct Invitations<'a> {
    pub(crate) member: &'a Member,
    pub(crate) core: &'a Core,
}

/// The request of a daemon that was invited. The daemon and the group may be of different releases, so unknown
/// fields are ignored, here and in the answer.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Application {
    /// The invitation's secret.
    secret: Secret,
    /// Known to this daemon alone: after a lost answer it may ask again, and nobody else.
    joiner: Secret,
    /// The id that it wants; none for the next free one.
    #[serde(default)]
    id: Option<MemberId>,
    /// `host:port` where it is reached.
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
