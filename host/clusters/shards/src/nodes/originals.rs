//! Stores the original values of a node's settings before Portolan overwrites them, and restores them later.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use portolan_engine::{MIGRATE_TYPE, NodeError, NodeId};
use portolan_types::{ToMessage as _, message};

use super::Nodes;
use crate::error::ShardsError;
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;
use crate::sealed::{original_context, original_name};

type Originals = BTreeMap<String, Option<String>>;

impl Node {
    /// The settings that Portolan is about to overwrite on the node, and whose original values are not stored yet.
    fn unrecorded_settings(&self, cluster: &Cluster) -> Vec<&'static str> {
        let mut names = cluster.replaced_settings();
        names.retain(|name| !self.originals.contains_key(*name));
        names
    }

    /// Whether the node's next topology overwrites or restores a setting.
    pub(crate) fn has_setting_to_change(&self, cluster: &Cluster) -> bool {
        let lacks_some =
            !self.originals.is_empty() && !self.unrecorded_settings(cluster).is_empty();
        lacks_some || self.has_setting_to_restore(cluster)
    }

    /// Whether the store holds the original value of a setting that Portolan no longer needs to override.
    fn has_setting_to_restore(&self, cluster: &Cluster) -> bool {
        self.originals.keys().any(|name| !kept_settings(cluster).contains(&name.as_str()))
    }
}

/// The settings that stay replaced for as long as Portolan manages a node.
fn kept_settings(cluster: &Cluster) -> Vec<&'static str> {
    cluster.replaced_settings().into_iter().chain([MIGRATE_TYPE.0]).collect()
}

impl Nodes {
    /// Stores the original settings of `node` unless they are stored already. Those of all other nodes that answer are
    /// stored in the same write.
    pub(super) async fn record_originals(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        node: &Node,
    ) -> Result<(), ShardsError> {
        if node.unrecorded_settings(cluster).is_empty() {
            return Ok(());
        }
        let _turn = self.recording.lock().await;
        let now = self.store.cluster(cluster_ref).await?.document;
        let due =
            now.nodes().map(|(_, it)| it).filter(|it| !it.unrecorded_settings(cluster).is_empty());
        let due = Vec::from_iter(due.filter(|it| it.id == node.id || it.outage.is_none()));
        if !due.iter().any(|it| it.id == node.id) {
            return Ok(());
        }
        let mut found: Vec<(&NodeId, Originals)> = vec![];
        for (other, read) in
            due.iter().zip(join_all(due.iter().map(|it| self.read_originals(cluster, it))).await)
        {
            match read {
                Ok(originals) => found.push((&other.id, originals)),
                Err(error) if other.id == node.id => return Err(error),
                Err(_) => {}
            }
        }
        let recorded = self.store.update(cluster_ref, |cluster| {
            for (id, originals) in &found {
                cluster.change_node(id, |node| {
                    // Keep any original settings that are already stored. Another member may have stored them first and
                    // then changed the node's settings, so the values just read from the node may not be the originals.
                    let first = std::mem::replace(&mut node.originals, originals.clone());
                    node.originals.extend(first);
                });
            }
            Ok(vec![])
        });
        recorded.await.map(drop)
    }

    /// Stores the operator's `migrate-type`, before a migration replaces it at its Kvrocks source.
    pub(crate) async fn record_migrate_type(
        &self,
        cluster_ref: &ClusterRef,
        source: &Node,
    ) -> Result<(), ShardsError> {
        let (name, value) = MIGRATE_TYPE;
        if source.originals.contains_key(name) {
            return Ok(());
        }
        let sealed = self.secrets.seal_in(&original_context(&source.id, name), value)?;
        let recorded = self.store.update(cluster_ref, |cluster| {
            cluster.change_node(&source.id, |node| {
                node.originals.insert(name.to_owned(), Some(sealed.clone()));
            });
            Ok(vec![])
        });
        recorded.await.map(drop)
    }

    async fn read_originals(
        &self,
        cluster: &Cluster,
        node: &Node,
    ) -> Result<Originals, ShardsError> {
        let names = node.unrecorded_settings(cluster);
        // Releases before 0.4.0 overwrote a node's settings without recording the original values. So on a node with no
        // recorded originals, the current values may be ones that Portolan set.
        let may_be_replaced = node.adopted.is_none() && node.originals.is_empty();
        let asked = async {
            self.probe(cluster, node).await?;
            let (engine, access) = self.reach(cluster, node)?;
            self.in_time(cluster, engine.original_settings(&access, &names, may_be_replaced)).await
        };
        let values = asked.await.map_err(ShardsError::node(&node.addr))?;
        let sealed = names.iter().map(|name| {
            let context = original_context(&node.id, name);
            let sealed = values.get(*name).map(|value| self.secrets.seal_in(&context, value));
            Ok(((*name).to_owned(), sealed.transpose()?))
        });
        sealed.collect()
    }

    /// The original settings of a lost node, for the server `heir` at its address. That server may have kept a configuration file
    /// with Portolan's values.
    pub(crate) fn inherited_originals(
        &self,
        lost: &Node,
        heir: &NodeId,
    ) -> Result<Originals, ShardsError> {
        let values = self.originals(lost, &[]).map_err(ShardsError::node(&lost.addr))?;
        let sealed = values.into_iter().map(|(name, value)| {
            let sealed = self.secrets.seal_in(&original_context(heir, &name), &value)?;
            Ok((name, Some(sealed)))
        });
        sealed.collect()
    }

    /// Restores the original settings that the cluster no longer needs to override on a node, and removes them from the
    /// store.
    pub(super) async fn restore_unneeded(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        node: &Node,
    ) -> Result<(), ShardsError> {
        if !node.has_setting_to_restore(cluster) {
            return Ok(());
        }
        let needed = kept_settings(cluster);
        self.restore_originals(cluster, node, &needed)
            .await
            .map_err(ShardsError::node(&node.addr))?;
        let removed = self.store.update(cluster_ref, |cluster| {
            let needed = kept_settings(cluster);
            cluster.change_node(&node.id, |node| {
                node.originals.retain(|name, _| needed.contains(&name.as_str()))
            });
            Ok(vec![])
        });
        removed.await.map(drop)
    }

    /// Restores a node's original settings, except those named in `except`.
    pub(super) async fn restore_originals(
        &self,
        cluster: &Cluster,
        node: &Node,
        except: &[&str],
    ) -> Result<(), NodeError> {
        let values = self.originals(node, except)?;
        match values.is_empty() {
            true => Ok(()),
            false => self.door(cluster).restore_settings(node, &values).await,
        }
    }

    /// The stored original values of a node's settings, except those named in `except`.
    pub(super) fn originals(
        &self,
        node: &Node,
        except: &[&str],
    ) -> Result<BTreeMap<String, String>, NodeError> {
        let mut values = BTreeMap::new();
        for (name, sealed) in
            node.originals.iter().filter(|(name, _)| !except.contains(&name.as_str()))
        {
            let Some(sealed) = sealed else { continue };
            let describe =
                |reason| message!("{setting}: {reason}", setting = original_name(&node.addr, name));
            let value = self.secrets.unseal(sealed, &original_context(&node.id, name), describe);
            let value = value.map_err(|error| NodeError::Password(error.to_message()))?;
            values.insert(name.clone(), value.to_string());
        }
        Ok(values)
    }
}
