//! Creates, lists and deletes namespaces.

use portolan_consensus::documents::{LostRace, Stored, until_settled};
use portolan_consensus::{Consistency, Revision, Space, Txn};

use super::parse_name;
use crate::error::ShardsError;
use crate::keys;
use crate::model::Namespace;
use crate::names::Name;
use crate::shards::Shards;
use crate::store::ShardsTxn;

/// How often a change of a namespace's clusters may lose against one at another member.
const MAX_RACES: usize = 1_000;

impl Shards {
    /// Creates a namespace.
    ///
    /// # Errors
    /// [`ShardsError::Exists`], or an error for an invalid name.
    pub async fn create_namespace(&self, name: &str) -> Result<(), ShardsError> {
        let name = parse_name(name, "namespace")?;
        let key = keys::namespace(&name);
        if self.find_namespace(&name).await?.is_some() {
            return Err(ShardsError::Exists(format!("namespace {name}")));
        }
        let txn = Txn::new().put_guarded(&key, Revision::ZERO, &Namespace::default());
        match self.store.commit(txn).await {
            Err(error) if error.is_lost_race() => {
                Err(ShardsError::Exists(format!("namespace {name}")))
            }
            result => Ok(result.map(drop)?),
        }
    }

    /// The names of the namespaces, in order.
    pub async fn namespaces(&self) -> Result<Vec<String>, ShardsError> {
        let group = &self.store.group;
        let names = group.names(keys::NAMESPACES, Consistency::Linearizable);
        Ok(names.await?)
    }

    /// Checks that a namespace exists.
    pub async fn check_namespace(&self, name: &str) -> Result<(), ShardsError> {
        self.namespace(&parse_name(name, "namespace")?).await.map(drop)
    }

    /// Deletes a namespace that holds no clusters.
    ///
    /// # Errors
    /// [`ShardsError::NotFound`], [`ShardsError::NotEmpty`].
    pub async fn delete_namespace(&self, name: &str) -> Result<(), ShardsError> {
        let name = parse_name(name, "namespace")?;
        until_settled(|| async {
            let stored = self.namespace(&name).await?;
            if let Some(cluster) = stored.document.clusters.first() {
                return Err(ShardsError::NotEmpty(format!(
                    "namespace {name} still has {} clusters, among them {cluster}: delete them first",
                    stored.document.clusters.len()
                )));
            }
            let key = keys::namespace(&name);
            let txn = Txn::new()
                .guard(Space::Shards, key.as_str(), stored.modified)
                .delete(Space::Shards, key);
            Ok(self.store.commit(txn).await.map(drop)?)
        })
        .await
    }

    /// Adds a cluster to a namespace or removes one. All such changes rewrite the same list, although they are
    /// unrelated. So those of this member take turns, and one that loses against another member's tries again.
    pub(super) async fn change_namespace<T, A>(
        &self,
        attempt: impl Fn() -> A,
    ) -> Result<T, ShardsError>
    where
        A: Future<Output = Result<T, ShardsError>>,
    {
        let _turn = self.namespace_lock.lock().await;
        for _ in 0..MAX_RACES {
            match attempt().await {
                Err(error) if error.is_lost_race() => {}
                settled => return settled,
            }
        }
        attempt().await
    }

    pub(super) async fn namespace(&self, name: &Name) -> Result<Stored<Namespace>, ShardsError> {
        self.find_namespace(name)
            .await?
            .ok_or_else(|| ShardsError::NotFound(format!("namespace {name}")))
    }

    async fn find_namespace(&self, name: &Name) -> Result<Option<Stored<Namespace>>, ShardsError> {
        let key = keys::namespace(name);
        Ok(self.store.load(&key, Consistency::Linearizable).await?)
    }
}
