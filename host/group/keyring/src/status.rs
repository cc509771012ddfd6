//! The state of the cluster key, for operators.

use std::borrow::Cow;

use portolan_consensus::{Consistency, KeyId, MemberId, Scan};
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::KeyringError;
use crate::keyring::Keyring;
use crate::rotation::{KeyPlan, MemberKeys};
use crate::sealed::Secrets;

/// The status of the group's encryption keys: their ids, and how many stored secrets they encrypt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeyStatus {
    /// The keys that members hold. The first one seals new secrets.
    pub keys: Vec<KeyId>,
    /// The number of secrets in the store.
    pub secrets: usize,
    /// How many of the secrets an older key has sealed.
    pub outdated: usize,
    /// Descriptions of the secrets that no key can decrypt. They have to be set again.
    pub locked: Vec<Message>,
    /// The rotation in progress.
    pub rotation: Option<RotationStatus>,
    /// When the last rotation ended, in milliseconds since 1970.
    pub rotated_ms: Option<u64>,
}

/// A rotation in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RotationStatus {
    /// The current step of the rotation: `requested`, `spreading`, `renewing` or `dropping`.
    pub step: Cow<'static, str>,
    /// When the rotation was requested, in milliseconds since 1970.
    pub began_ms: u64,
    /// The members that the rotation is waiting for.
    pub awaited: Vec<Awaited>,
    /// The members that the rotation does not wait for.
    pub without: Vec<MemberId>,
}

/// A member that has not completed the current step of a key rotation yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Awaited {
    /// The member that the key rotation is waiting for.
    pub member: MemberId,
    /// Why the member has not completed the current step of the cluster key's rotation.
    pub reason: Message,
}

impl Keyring {
    /// The keys, the secrets that they seal, and the progress of a rotation.
    ///
    /// # Errors
    /// If the group has no leader, or this member has no cluster key.
    pub async fn status(&self) -> Result<KeyStatus, KeyringError> {
        let key = self.member.cluster_key().ok_or(KeyringError::NoKey)?;
        let plan = self.load(Consistency::Linearizable).await?;
        let plan = plan.map_or_else(|| KeyPlan::new(key.ids()), |it| it.document);
        let rotation = match plan.rotation {
            Some(_) => rotation_status(&plan, &self.held(&key).await),
            None => None,
        };
        let mut secrets = Secrets::new(&key);
        for documents in &self.sealed {
            let (space, scan) = (documents.space, Scan::prefix(documents.prefix));
            // A local read is current enough, because the stored list of cluster keys was just read linearizably.
            let page = self.member.scan(space, scan, Consistency::Stale).await?;
            for (name, record) in page.items {
                secrets.visit_row(&self.sealed, (space, &*name), &record.value);
            }
        }
        Ok(KeyStatus {
            keys: plan.keys,
            secrets: secrets.total,
            outdated: secrets.outdated,
            locked: secrets.locked,
            rotation,
            rotated_ms: plan.rotated_ms,
        })
    }
}

fn rotation_status(plan: &KeyPlan, held: &MemberKeys) -> Option<RotationStatus> {
    let rotation = plan.rotation.as_ref()?;
    let awaited = held.iter().filter(|(id, _)| plan.awaits(**id));
    let awaited = awaited.filter_map(|(member, keys)| {
        let reason = match keys {
            Ok(keys) if *keys == plan.keys => return None,
            Ok(_) => message!("key-not-taken-over-keys-yet", "it has not taken over the keys yet"),
            Err(reason) => reason.clone(),
        };
        Some(Awaited { member: *member, reason })
    });
    Some(RotationStatus {
        step: rotation.step.name().into(),
        began_ms: rotation.began_ms,
        awaited: awaited.collect(),
        without: rotation.without.iter().copied().collect(),
    })
}
