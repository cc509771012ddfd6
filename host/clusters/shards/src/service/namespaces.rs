//! Creates, lists and deletes namespaces.

use std::sync::Arc;

use portolan_consensus::documents::{LostRace, PutDocument as _, until_settled};
use portolan_consensus::{Consistency, Revision, Space, Txn};
use portolan_types::message;
use tokio::sync::Mutex;

use super::parse_name;
use crate::error::ShardsError;
use crate::keys;
use crate::model::Namespace;
use crate::store::ClusterStore;

/// Creates, lists and deletes namespaces.
#[derive(Clone)]
pub struct Namespaces {
    pub(crate) store: ClusterStore,
    /// A lock that is held while a cluster is added to a namespace or removed from it.
    pub(crate) turn: Arc<Mutex<()>>,
}

impl Namespaces {
    /// Creates a namespace.
    ///
    /// # Errors
    /// [`ShardsError::Exists`], or an error for an invalid name.
    pub async fn create_namespace(&self, name: &str) -> Result<(), ShardsError> {
        let name = parse_name(name, "namespace")?;
        let key = keys::namespace(&name);
        if self.store.find_namespace(&name).await?.is_some() {
            return Err(ShardsError::Exists(message!("cluster-namespace", "namespace {name}")));
        }
        let txn = Txn::new().put_if(Space::Shards, &key, Revision::ZERO, &Namespace::default());
        match self.store.commit(txn).await {
            Err(error) if error.is_lost_race() => {
                Err(ShardsError::Exists(message!("cluster-namespace", "namespace {name}")))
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
        self.store.namespace(&parse_name(name, "namespace")?).await.map(drop)
    }

    /// Deletes a namespace that holds no clusters.
    ///
    /// # Errors
    /// [`ShardsError::NotFound`], [`ShardsError::NotEmpty`].
    pub async fn delete_namespace(&self, name: &str) -> Result<(), ShardsError> {
        let name = parse_name(name, "namespace")?;
        until_settled(|| async {
            let stored = self.store.namespace(&name).await?;
            if let Some(cluster) = stored.document.clusters.first() {
                return Err(ShardsError::NotEmpty(message!("cluster-namespace-still-clusters-among-delete", "namespace {name} still has {count} clusters, among them {cluster}: delete them first", count = stored.document.clusters.len())));
            }
            let key = keys::namespace(&name);
            let txn = Txn::new()
                .guard(Space::Shards, key.as_str(), stored.modified)
                .delete(Space::Shards, key);
            Ok(self.store.commit(txn).await.map(drop)?)
        })
        .await
    }

    /// Runs `attempt`, which adds a cluster to a namespace or removes one. All such changes rewrite the same list, so
    /// this member runs them one at a time, and retries after a write conflict with another member.
    pub(super) async fn change_namespace<T, A>(
        &self,
        attempt: impl Fn() -> A,
    ) -> Result<T, ShardsError>
    where
        A: Future<Output = Result<T, ShardsError>>,
    {
        let _turn = self.turn.lock().await;
        until_settled(attempt).await
    }
}
