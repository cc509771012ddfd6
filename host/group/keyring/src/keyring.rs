//! Rotates the cluster key while the group runs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::documents::{Documents, LostRace as _, Stored, guarded_put, until_settled};
use portolan_consensus::{ClusterKey, Consistency, Member, MemberId, Revision, Scan, Space, Txn};
use portolan_types::now_ms;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::error::KeyringError;
use crate::rotation::{KEY, KeyPlan, Next, Rotation, RotationStep};
use crate::sealed::{SealedDocuments, Secrets};

/// How often a member compares its cluster keys with the stored list of keys that it must have. The comparison costs
/// nothing while they are the same.
const INTERVAL: Duration = Duration::from_millis(500);

/// The options of cluster key rotations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KeyOptions {
    /// How long the old key is kept after all members seal with the new one, in milliseconds. It must be longer than
    /// any request that may have sealed a secret with the old key.
    pub keep_old_ms: u64,
}

impl Default for KeyOptions {
    fn default() -> Self {
        Self { keep_old_ms: 120_000 }
    }
}

/// Manages this member's cluster key, which encrypts stored secrets, and does this member's part in key rotations.
#[derive(Clone)]
pub struct Keyring {
    pub(crate) member: Member,
    store: Documents,
    pub(crate) sealed: Vec<SealedDocuments>,
    options: KeyOptions,
    /// On the leader: since when all members are known to encrypt secrets with the new cluster key.
    switched: Arc<Mutex<Option<Instant>>>,
}

impl Keyring {
    /// Creates the keyring. `sealed` must list all kinds of documents with secrets; a secret anywhere else is lost in a
    /// rotation.
    pub fn new(member: Member, sealed: Vec<SealedDocuments>, options: KeyOptions) -> Arc<Self> {
        Arc::new(Self {
            store: Documents::new(member.clone(), Space::System),
            member,
            sealed,
            options,
            switched: Arc::default(),
        })
    }

    /// Returns a copy that reads and writes the store through another member handle.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        Self { member: member.clone(), store: self.store.through(member), ..self.clone() }
    }

    /// Runs this member's part in rotations of the cluster key, until `stop` is cancelled.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        self.answer_members();
        let follow = async {
            // Sleep until the first key rotation is requested, because most groups never rotate their key.
            let mut plan = self.member.watch(Space::System, KEY, Revision::LATEST);
            while self.member.peek(Space::System, KEY).is_none() {
                plan.changed().await;
            }
            loop {
                if let Err(error) = self.step().await {
                    // A failure here is usually caused by a leader election. The next pass of the key rotation loop
                    // tries again.
                    tracing::debug!(%error, "cannot rotate the cluster key yet");
                }
                sleep(INTERVAL).await;
            }
        };
        stop.run_until_cancelled(follow).await;
    }

    /// Starts a rotation of the cluster key that does not wait for the members in `without`. During a rotation, adds
    /// them to the members that it does not wait for.
    ///
    /// # Errors
    /// [`KeyringError::InProgress`] if a rotation is under way and `without` adds no member to skip;
    /// [`KeyringError::NotAMember`] if `without` has an id that is not in the group.
    pub async fn rotate(&self, without: &BTreeSet<MemberId>) -> Result<(), KeyringError> {
        let key = self.member.cluster_key().ok_or(KeyringError::NoKey)?;
        let members = self.member.addresses();
        if let Some(stranger) = without.iter().find(|id| !members.contains_key(*id)) {
            return Err(KeyringError::NotAMember(*stranger));
        }
        until_settled(|| async {
            let stored = self.load(Consistency::Linearizable).await?;
            let read = stored.as_ref().map_or(Revision::ZERO, |it| it.modified);
            let plan = stored.map(|it| it.document);
            let mut plan = plan.unwrap_or_else(|| KeyPlan::new(key.ids()));
            match &mut plan.rotation {
                Some(rotation) if without.is_subset(&rotation.without) => {
                    return Err(KeyringError::InProgress);
                }
                Some(rotation) => rotation.without.extend(without),
                None => {
                    plan.rotation = Some(Rotation {
                        began_ms: now_ms(),
                        step: RotationStep::Requested,
                        without: without.clone(),
                    });
                }
            }
            self.save(&plan, read).await
        })
        .await?;
        tracing::info!(?without, "the rotation of the cluster key was requested");
        Ok(())
    }

    pub(crate) async fn load(
        &self,
        consistency: Consistency,
    ) -> Result<Option<Stored<KeyPlan>>, KeyringError> {
        Ok(self.store.load(KEY, consistency).await?)
    }

    async fn save(&self, plan: &KeyPlan, read: Revision) -> Result<(), KeyringError> {
        self.store.commit(guarded_put(KEY, read, plan)).await?;
        Ok(())
    }

    /// Makes this member's cluster keys match the stored list of keys that it must have. On the leader, also continues
    /// a rotation.
    async fn step(&self) -> Result<(), KeyringError> {
        let Some(key) = self.member.cluster_key() else {
            return Ok(());
        };
        // If no list of keys is stored, the cluster key was never rotated, and there is nothing to do.
        let Some(plan) = self.load(Consistency::Stale).await? else {
            return Ok(());
        };
        let differs = key.ids() != plan.document.keys;
        if differs {
            self.follow_plan(&key).await?;
        }
        let leads = self.member.leadership().borrow().is_self;
        if leads && (differs || plan.document.rotation.is_some()) {
            return self.lead(&key).await;
        }
        *self.switched.lock() = None;
        Ok(())
    }

    /// Fetches from other members the cluster keys that are on the stored list of keys, and drops all other keys.
    async fn follow_plan(&self, key: &ClusterKey) -> Result<(), KeyringError> {
        // Read the stored list of keys linearizably, because a stale list could make this member drop a new key.
        let Some(plan) = self.load(Consistency::Linearizable).await? else {
            return Ok(());
        };
        let wanted = plan.document.keys;
        let held = key.ids();
        let mut keys = key.clone();
        for id in wanted.iter().filter(|id| !held.contains(id)) {
            if let Some(found) = self.fetch(*id).await {
                keys = keys.and(&found);
            }
        }
        // Drop no cluster key until this member has fetched all keys that the store says it must have.
        let keys = keys.only(&wanted).unwrap_or(keys);
        if keys.ids() != held {
            self.member.replace_keys(&keys)?;
            tracing::info!(keys = ?keys.ids(), "took over the cluster's keys");
        }
        Ok(())
    }

    /// Carries out the next step of a key rotation, as the leader.
    async fn lead(&self, key: &ClusterKey) -> Result<(), KeyringError> {
        let Some(stored) = self.load(Consistency::Linearizable).await? else {
            return Ok(());
        };
        let mut plan = stored.document;
        let held = self.held(key).await;
        let next = plan.next(&held);
        if !matches!(next, Next::Renew { by_all: true }) {
            *self.switched.lock() = None;
        }
        match next {
            Next::Wait => return Ok(()),
            Next::Forget => {
                tracing::error!(lost = ?plan.keys, left = ?key.ids(), "no member has a key of the cluster any more");
                plan.forget(key.ids());
            }
            // Do not generate a new cluster key yet: this member has just become the leader, and has not fetched all
            // existing keys.
            Next::Draw if key.ids() != plan.keys => return Ok(()),
            Next::Draw => {
                let new = ClusterKey::random();
                // Save the new cluster key on this member first. Its id is added to the replicated list of keys
                // afterwards. If that second write fails, the key is dropped again.
                self.member.replace_keys(&key.and(&new))?;
                new.ids().into_iter().for_each(|id| plan.spread(id));
            }
            Next::Switch => plan.switch(),
            Next::Renew { by_all } => {
                if !self.renew(key, by_all).await? {
                    return Ok(());
                }
                plan.drop_old();
            }
            Next::Finish => plan.finish(now_ms()),
        }
        self.save(&plan, stored.modified).await?;
        let step = plan.rotation.as_ref().map_or("done", |it| it.step.name());
        tracing::info!(step, keys = ?plan.keys, "the rotation of the cluster key goes on");
        Ok(())
    }

    /// Re-encrypts the secrets that older keys have sealed. Returns whether the older keys can be dropped.
    async fn renew(&self, key: &ClusterKey, by_all: bool) -> Result<bool, KeyringError> {
        // Wait for `keep_old_ms` before dropping the older keys. A running request may still store a secret that it
        // encrypted before its member switched to the new key.
        let is_settled = by_all && {
            let since = *self.switched.lock().get_or_insert_with(Instant::now);
            since.elapsed() >= Duration::from_millis(self.options.keep_old_ms)
        };
        Ok(self.seal_again(key).await? == 0 && is_settled)
    }

    /// Re-encrypts the secrets that older keys have sealed. Returns how many documents had such secrets.
    async fn seal_again(&self, key: &ClusterKey) -> Result<usize, KeyringError> {
        let mut outdated = 0;
        for documents in &self.sealed {
            let (space, scan) = (documents.space, Scan::prefix(documents.prefix));
            let page = self.member.scan(space, scan, Consistency::Linearizable);
            for (name, record) in page.await?.items {
                let mut secrets = Secrets::new(key);
                let place = (space, &*name);
                let renewed = secrets.visit_row(&self.sealed, place, &record.value);
                let Some(renewed) = renewed else { continue };
                outdated += 1;
                let txn = Txn::new().guard(space, name.clone(), record.modified);
                // Ignore a conflict with a concurrent write: the next pass of re-encryption checks the changed
                // document's secrets again.
                match self.store.commit(txn.put(space, name, renewed)).await {
                    Err(error) if !error.is_lost_race() => return Err(error.into()),
                    _ => {}
                }
            }
        }
        Ok(outdated)
    }
}
