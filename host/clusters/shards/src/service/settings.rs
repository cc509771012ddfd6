//! The operator's settings for a cluster and its shards. They are not sent to the nodes.

use portolan_engine::{EngineKind, NodeError};
use portolan_types::message;

use super::{Inspector, Provisioner};
use crate::error::ShardsError;
use crate::model::{Cluster, ShardTraits};
use crate::nodes::Nodes;
use crate::options::{ClusterSettings, ShardsOptions};
use crate::placement::Placement;
use crate::store::ClusterStore;

/// Changes the settings of clusters and of their nodes.
#[derive(Clone)]
pub struct Configurator {
    pub(crate) store: ClusterStore,
    pub(crate) nodes: Nodes,
    pub(crate) inspector: Inspector,
    pub(crate) provisioner: Provisioner,
}

impl Configurator {
    /// The settings in which a cluster differs from the daemon's options, and the options that result.
    pub async fn settings(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<(ClusterSettings, ShardsOptions), ShardsError> {
        let settings = self.store.find(namespace, name).await?.1.document.settings;
        let effective = self.nodes.options.with(&settings);
        Ok((settings, effective))
    }

    /// Sets the settings in which a cluster differs from the daemon's options. Returns the effective options.
    pub async fn set_settings(
        &self,
        namespace: &str,
        name: &str,
        settings: ClusterSettings,
    ) -> Result<ShardsOptions, ShardsError> {
        settings.check().map_err(|(at, message)| ShardsError::invalid(at, message))?;
        let effective = self.nodes.options.with(&settings);
        let (cluster_ref, stored) = self.store.find(namespace, name).await?;
        let Cluster { engine, mode, settings: former, .. } = stored.document;
        if settings.min_replicas_to_write.is_some() && engine == EngineKind::Kvrocks {
            return Err(ShardsError::invalid(
                "min_replicas_to_write",
                message!("cluster-only-redis-valkey", "this is only for Redis and Valkey"),
            ));
        }
        if settings.mark_data.is_some() && mode.is_sharded() {
            return Err(ShardsError::invalid(
                "mark_data",
                message!("cluster-only-replica-sets", "this is only for replica sets"),
            ));
        }
        if settings.sentinel_name != former.sentinel_name {
            if mode.is_sharded() {
                return Err(ShardsError::invalid(
                    "sentinel_name",
                    message!("cluster-only-replica-sets", "this is only for replica sets"),
                ));
            }
            self.inspector
                .check_sentinel_name(
                    &cluster_ref,
                    settings.sentinel_name.as_deref().unwrap_or(name),
                )
                .await?;
        }
        self.note(namespace, name, |cluster| {
            cluster.settings = settings.clone();
            Ok(())
        })
        .await?;
        Ok(effective)
    }

    /// Changes the balancing attributes of a shard, such as its weight, and returns them. An error stores nothing.
    pub async fn change_traits(
        &self,
        namespace: &str,
        name: &str,
        index: usize,
        change: impl Fn(&mut ShardTraits) + Send + Sync,
    ) -> Result<ShardTraits, ShardsError> {
        let change = &change;
        let cluster = self
            .note(namespace, name, |cluster| {
                let shard = cluster.shard_mut(index)?;
                change(&mut shard.traits);
                Ok(())
            })
            .await?;
        Ok(cluster.shard(index)?.traits.clone())
    }

    /// Changes the site and the priority of the node with this id or address, and returns them.
    pub async fn place_node(
        &self,
        namespace: &str,
        name: &str,
        node: &str,
        change: impl Fn(&mut Placement) + Send + Sync,
    ) -> Result<Placement, ShardsError> {
        let placed = self.note(namespace, name, |cluster| {
            let id = cluster.find_node(node)?.1.id.clone();
            cluster.change_node(&id, |node| change(&mut node.placement));
            cluster.find_node(node)?.1.placement.check()
        });
        Ok(placed.await?.find_node(node)?.1.placement.clone())
    }

    /// Accepts that a shard has lost writes. The loss is no longer listed as an open problem, and the replicas copy the
    /// master as it is.
    pub async fn accept_loss(
        &self,
        namespace: &str,
        name: &str,
        index: usize,
    ) -> Result<(), ShardsError> {
        let accepted = self.note(namespace, name, |cluster| {
            let shard = cluster.shard_mut(index)?;
            shard.accept_stray_loss();
            if let Some(loss) = &mut shard.loss {
                loss.is_accepted = true;
            }
            Ok(())
        });
        accepted.await.map(drop)
    }

    /// Records a new password for the nodes of a cluster. They share one password, because they log in to one
    /// another. With `username`, the password belongs to that user; an empty name is the default user.
    ///
    /// # Errors
    /// [`ShardsError::Conflict`] with the nodes that refuse the password. Nothing is stored then. Nodes that
    /// cannot be reached are not checked.
    pub async fn set_password(
        &self,
        namespace: &str,
        name: &str,
        username: Option<&str>,
        password: &str,
    ) -> Result<(), ShardsError> {
        let mut cluster = self.store.find(namespace, name).await?.1.document;
        self.seal_all(&mut cluster, username, password)?;
        let seen = self.nodes.probe_all(&cluster).await;
        let nodes = cluster.nodes().zip(seen);
        let refusing: Vec<String> = nodes
            .filter(|(_, seen)| matches!(seen, Err(NodeError::Password(_))))
            .map(|((_, node), _)| node.addr.to_string())
            .collect();
        if !refusing.is_empty() {
            return Err(ShardsError::Conflict(message!(
                "cluster-password-refused-set-every-node",
                "this password is refused by {refusing}: set it on every node first (CONFIG SET requirepass and \
                 masterauth)",
                refusing = refusing.join(", ")
            )));
        }
        self.note(namespace, name, |cluster| self.seal_all(cluster, username, password))
            .await
            .map(drop)
    }

    fn seal_all(
        &self,
        cluster: &mut Cluster,
        username: Option<&str>,
        password: &str,
    ) -> Result<(), ShardsError> {
        let nodes = cluster.shards.iter_mut().flat_map(|shard| &mut shard.nodes);
        for node in nodes {
            node.sealed_password = self.nodes.secrets.seal(&node.id, password)?;
            if let Some(username) = username {
                node.username = Some(username.to_owned()).filter(|name| !name.is_empty());
            }
        }
        Ok(())
    }

    /// Changes a stored cluster without sending anything to its nodes, and returns it.
    pub(crate) async fn note(
        &self,
        namespace: &str,
        name: &str,
        change: impl Fn(&mut Cluster) -> Result<(), ShardsError> + Send + Sync,
    ) -> Result<Cluster, ShardsError> {
        let (_, _, cluster) = self.provisioner.commit_change(namespace, name, change).await?;
        Ok(cluster)
    }
}
