//! Grants, renews and ends leases.

use portolan_consensus::documents::{decode, encode};
use portolan_consensus::{Consistency, Error as StoreError, Key, Revision, Space, State, Txn};
use portolan_types::message;

use crate::error::KvError;
use crate::kv::Kv;
use crate::lease::{GRANTED, Lease, LeaseId, lease_of};

/// How many keys of an ended lease are deleted in one transaction. This many fit into a transaction even if each key is
/// 4 KiB long.
const SWEPT_AT_ONCE: usize = 256;

impl Kv {
    /// Grants a lease.
    ///
    /// # Errors
    /// [`KvError::Invalid`] for a time that is zero or longer than a year, and any error of the store.
    pub async fn grant(&self, ttl_s: u32, holder: &str) -> Result<Lease, KvError> {
        if !(1..=Lease::MAX_TTL_S).contains(&ttl_s) {
            let message = message!(
                "kv-lease-lasts-second-year-not",
                "a lease lasts from a second to a year, not {ttl_s} s"
            );
            return Err(KvError::Invalid { at: "ttl_s", message });
        }
        let (id, holder) = (LeaseId(rand::random()), holder.to_owned());
        let lease = Lease { id, ttl_s, holder };
        let txn = Txn::new()
            .guard(Space::System, id.renewed(), Revision::ZERO)
            .put(Space::System, id.granted(), encode(&lease))
            .put(Space::System, id.renewed(), "");
        self.member.txn(txn).await?;
        Ok(lease)
    }

    /// All leases, by id.
    pub async fn leases(&self) -> Result<Vec<Lease>, KvError> {
        let state = self.member.state(Consistency::Linearizable).await?;
        let all = state.range(Space::System, GRANTED, "");
        all.map(|(key, record)| Ok(decode(&key, &record.value)?)).collect()
    }

    /// Reads one lease.
    ///
    /// # Errors
    /// [`KvError::NoLease`], and any error of the store.
    pub async fn lease(&self, id: LeaseId) -> Result<Lease, KvError> {
        let key = id.granted();
        let record = self.member.get(Space::System, &key, Consistency::Linearizable);
        let record = record.await?.ok_or(KvError::NoLease(id))?;
        Ok(decode(&key, &record.value)?)
    }

    /// The keys that are attached to a lease.
    pub async fn keys_of(&self, id: LeaseId) -> Result<Vec<Key>, KvError> {
        let state = self.member.state(Consistency::Linearizable).await?;
        let prefix = id.keys();
        let listed = state.range(Space::System, &prefix, "");
        let keys =
            listed.map(|(entry, record)| (Key::from(&entry[prefix.len()..]), record.modified));
        let keys = keys.filter(|(key, revision)| is_at(&state, Space::User, key, *revision));
        Ok(keys.map(|(key, _)| key).collect())
    }

    /// Renews a lease, which was read from this member, for its whole time to live.
    ///
    /// # Errors
    /// [`KvError::NoLease`] if the lease has ended, and any error of the store.
    pub async fn keep_alive(&self, &Lease { id, .. }: &Lease) -> Result<(), KvError> {
        let granted = self.member.peek(Space::System, &id.granted());
        let granted = granted.ok_or(KvError::NoLease(id))?;
        let txn = Txn::new().guard(Space::System, id.granted(), granted.modified).put(
            Space::System,
            id.renewed(),
            "",
        );
        match self.member.txn(txn).await {
            Err(StoreError::GuardFailed { .. }) => Err(KvError::NoLease(id)),
            renewed => Ok(renewed.map(drop)?),
        }
    }

    /// Ends a lease now, and returns when its keys are deleted. If this is interrupted, the leader completes the
    /// deletion.
    pub async fn revoke(&self, id: LeaseId) -> Result<(), KvError> {
        Ok(self.end(id, Txn::new()).await?)
    }

    /// Ends a lease if the guards of `condition` hold. This only deletes keys, so it works even when the store has
    /// reached its size limit.
    pub(crate) async fn end(&self, id: LeaseId, condition: Txn) -> Result<(), StoreError> {
        // Delete the record of the lease's grant first. From then on, the lease accepts no more keys and no keep-alive.
        let end = condition.delete(Space::System, id.granted());
        self.member.txn(end).await?;
        loop {
            let state = self.member.state(Consistency::Linearizable).await?;
            if state.get(Space::System, &id.renewed()).is_none() {
                return Ok(());
            }
            match self.member.txn(sweep(&state, id)).await {
                // Retry if one of the lease's keys was written meanwhile. Each such write detaches a key from the
                // lease, so the retries cannot go on forever.
                Ok(_) | Err(StoreError::GuardFailed { .. }) => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// Builds a transaction that deletes the next batch of an ended lease's keys. The last batch also deletes the lease's
/// renewal record. After that, nothing is left of the lease.
fn sweep(state: &State, id: LeaseId) -> Txn {
    let prefix = id.keys();
    let mut listed = state.range(Space::System, &prefix, "");
    let mut txn = Txn::new();
    for (entry, record) in listed.by_ref().take(SWEPT_AT_ONCE) {
        let key = &entry[prefix.len()..];
        for (space, key) in [(Space::User, key), (Space::System, &lease_of(key))] {
            if is_at(state, space, key, record.modified) {
                txn = txn.guard(space, key, record.modified).delete(space, key);
            }
        }
        txn = txn.delete(Space::System, entry.clone());
    }
    match listed.next() {
        Some(_) => txn,
        None => txn.delete(Space::System, id.renewed()),
    }
}

fn is_at(state: &State, space: Space, key: &str, revision: Revision) -> bool {
    state.get(space, key).is_some_and(|record| record.modified == revision)
}
