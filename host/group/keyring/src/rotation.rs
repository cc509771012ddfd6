//! The steps of a cluster key rotation.
//!
//! | step | all members hold | which ends when |
//! |---|---|---|
//! | `requested` | the old key | the leader has drawn a new key |
//! | `spreading` | the old key, then the new one | every member has both |
//! | `renewing` | the new key, then the old one | all members seal with the new key, and nothing needs the old one |
//! | `dropping` | the new key | no member has the old one |
//!
//! These steps ensure that a member always has the key for any secret or signature that it sees. If the rotation did
//! not wait for an absent member, that member gets the keys when it returns. The store holds only the ids of the keys,
//! never the keys.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::documents::Document;
use portolan_consensus::{KeyId, MemberId};
use portolan_types::Message;
use serde::{Deserialize, Serialize};

/// The store key, in the space `system`, of the list of cluster keys that members must have. If it does not exist, the
/// group still has the key that it was founded with.
pub(crate) const KEY: &str = "cluster-key";

/// The stored list of the cluster keys that all members must hold, with the state of a key rotation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyPlan {
    /// The ids of the keys, in the order of [`portolan_consensus::ClusterKey::ids`]. The first one seals new secrets.
    pub(crate) keys: Vec<KeyId>,
    /// The rotation in progress.
    pub(crate) rotation: Option<Rotation>,
    /// When the last rotation ended. Milliseconds since 1970.
    pub(crate) rotated_ms: Option<u64>,
}

impl Document for KeyPlan {}

/// A rotation of the cluster key that is in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rotation {
    /// When the rotation was requested. Milliseconds since 1970.
    pub(crate) began_ms: u64,
    pub(crate) step: RotationStep,
    /// The members that the rotation does not wait for.
    pub(crate) without: BTreeSet<MemberId>,
}

/// The step that a key rotation has reached. The module's documentation describes the steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RotationStep {
    Requested,
    Spreading,
    Renewing,
    Dropping,
}

impl RotationStep {
    /// The step's name in the API and the log.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Requested => "requested",
            Self::Spreading => "spreading",
            Self::Renewing => "renewing",
            Self::Dropping => "dropping",
        }
    }
}

/// The keys that each member holds, or why that is not known.
pub(crate) type MemberKeys = BTreeMap<MemberId, Result<Vec<KeyId>, Message>>;

/// What the leader does next in a rotation of the cluster key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    /// Do nothing: the members are still fetching the keys, or no rotation is in progress.
    Wait,
    /// Remove a lost encryption key from the list of keys that every member needs, because no member has it any more.
    Forget,
    /// Generate the new cluster key, which will replace the old one in encrypting secrets.
    Draw,
    /// Have the members encrypt new secrets with the new cluster key.
    Switch,
    /// Re-encrypt the secrets that were encrypted with the old cluster key. `by_all` says whether all members already
    /// encrypt with the new key.
    Renew { by_all: bool },
    /// The rotation of the cluster key is complete.
    Finish,
}

impl KeyPlan {
    /// The list of required cluster keys for a group that has not rotated its key yet.
    pub(crate) fn new(keys: Vec<KeyId>) -> Self {
        Self { keys, rotation: None, rotated_ms: None }
    }

    /// Whether a rotation of the cluster key waits for the member `id`.
    pub(crate) fn awaits(&self, id: MemberId) -> bool {
        let rotation = self.rotation.as_ref();
        rotation.is_none_or(|rotation| !rotation.without.contains(&id))
    }

    /// Decides the next step of a key rotation, given the cluster keys that each member holds.
    pub(crate) fn next(&self, held: &MemberKeys) -> Next {
        let awaited = held.iter().filter(|(id, _)| self.awaits(**id));
        let awaited: Vec<_> = awaited.map(|(_, keys)| keys).collect();
        let is_lost = |id: &KeyId| !held.values().flatten().any(|keys| keys.contains(id));
        if awaited.iter().all(|keys| keys.is_ok()) && self.keys.iter().any(is_lost) {
            return Next::Forget;
        }
        let mut awaited = awaited.iter();
        let all_follow = awaited.all(|keys| matches!(keys, Ok(keys) if *keys == self.keys));
        match self.rotation.as_ref().map(|rotation| rotation.step) {
            None => Next::Wait,
            Some(RotationStep::Requested) => Next::Draw,
            Some(RotationStep::Renewing) => Next::Renew { by_all: all_follow },
            Some(_) if !all_follow => Next::Wait,
            Some(RotationStep::Spreading) => Next::Switch,
            Some(RotationStep::Dropping) => Next::Finish,
        }
    }

    /// Adds a new cluster key to the list of keys that members must hold. Members fetch it, but do not encrypt with it
    /// yet.
    pub(crate) fn spread(&mut self, new: KeyId) {
        self.keys.push(new);
        self.go_to(RotationStep::Spreading);
    }

    /// Moves the new cluster key to the front of the list of keys, so that members encrypt with it.
    pub(crate) fn switch(&mut self) {
        self.keys.rotate_right(1);
        self.go_to(RotationStep::Renewing);
    }

    /// Removes the old cluster keys from the list of keys that members must hold, so that members drop them.
    pub(crate) fn drop_old(&mut self) {
        self.keys.truncate(1);
        self.go_to(RotationStep::Dropping);
    }

    /// After a cluster key was lost, makes the remaining keys (`left`) the list that members must hold. A key rotation
    /// in progress starts again.
    pub(crate) fn forget(&mut self, left: Vec<KeyId>) {
        self.keys = left;
        self.go_to(RotationStep::Requested);
    }

    pub(crate) fn finish(&mut self, now_ms: u64) {
        self.rotation = None;
        self.rotated_ms = Some(now_ms);
    }

    fn go_to(&mut self, step: RotationStep) {
        if let Some(rotation) = &mut self.rotation {
            rotation.step = step;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: KeyId = KeyId::from_bytes([1; KeyId::BYTES]);
    const NEW: KeyId = KeyId::from_bytes([2; KeyId::BYTES]);

    fn requested(without: impl Into<BTreeSet<MemberId>>) -> KeyPlan {
        let mut plan = KeyPlan::new(vec![OLD]);
        plan.rotation =
            Some(Rotation { began_ms: 1, step: RotationStep::Requested, without: without.into() });
        plan
    }

    fn held(keys: [&[KeyId]; 3]) -> MemberKeys {
        let keys = keys.into_iter().map(|keys| match keys {
            [] => Err("no answer".into()),
            keys => Ok(keys.to_vec()),
        });
        (1..).zip(keys).collect()
    }

    #[test]
    fn each_step_ends_when_all_members_have_taken_it() {
        let mut plan = requested([]);
        assert_eq!(plan.next(&held([&[OLD]; 3])), Next::Draw);
        plan.spread(NEW);
        let (old, new) = ([OLD, NEW], [NEW, OLD]);
        assert_eq!(plan.next(&held([&old, &[OLD], &old])), Next::Wait);
        assert_eq!(plan.next(&held([&old, &[], &old])), Next::Wait);
        assert_eq!(plan.next(&held([&old; 3])), Next::Switch);
        plan.switch();
        let renew = |by_all| Next::Renew { by_all };
        assert_eq!(plan.next(&held([&new, &old, &new])), renew(false));
        assert_eq!(plan.next(&held([&new; 3])), renew(true));
        plan.drop_old();
        assert_eq!(plan.next(&held([&[NEW], &new, &[NEW]])), Next::Wait);
        assert_eq!(plan.next(&held([&[NEW]; 3])), Next::Finish);
        plan.finish(7);
        assert_eq!((&plan.keys[..], plan.rotated_ms), (&[NEW][..], Some(7)));
        assert_eq!(plan.next(&held([&[NEW]; 3])), Next::Wait);
    }

    #[test]
    fn a_member_that_is_left_out_is_not_waited_for() {
        let mut plan = requested([2]);
        plan.spread(NEW);
        let both = [OLD, NEW];
        for away in [&[][..], &[OLD]] {
            assert_eq!(plan.next(&held([&both, away, &both])), Next::Switch);
        }
    }

    #[test]
    fn a_key_that_nobody_has_is_forgotten_once_everybody_has_answered() {
        let mut plan = requested([]);
        plan.spread(NEW);
        assert_eq!(plan.next(&held([&[OLD], &[], &[OLD]])), Next::Wait);
        assert_eq!(plan.next(&held([&[OLD]; 3])), Next::Forget);
        plan.forget(vec![OLD]);
        assert_eq!(plan, requested([]));
    }
}
