//! Clusters, shards and nodes as the API shows them: with the fields of kvrocks-controller, and more.

mod tls;

use portolan_engine::SlotSet;
use portolan_engine::{
    ClusterMode, ClusterState, EngineKind, NodeAddr, NodeError, NodeId, Probe, Role, SlotRange,
};
use portolan_types::{Message, ToMessage as _, message};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use zeroize::Zeroizing;

pub use self::tls::{CertificateUsage, CertificateView, TlsView};
use crate::error::ShardsError;
use crate::model::{Cluster, Loss, Node, Outage, Shard, ShardTraits};
use crate::moves::Job;
use crate::nodes::cannot_copy;
use crate::probed::ProbedShard;
use crate::secrets::NodeSecrets;

/// A database cluster, as API responses show it.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ClusterView {
    /// The name of the cluster.
    pub name: String,
    /// The version of the cluster's topology.
    pub version: u64,
    /// The kind of server that the nodes run.
    pub engine: EngineKind,
    /// Whether the nodes run in cluster mode or form a replica set.
    #[serde(default, skip_serializing_if = "ClusterMode::is_sharded")]
    pub mode: ClusterMode,
    /// Whether Portolan only watches the cluster and changes nothing on its nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub watched: bool,
    /// How the nodes are reached over TLS. Left out for plaintext connections.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsView>,
    /// The site that failovers prefer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home_site: Option<String>,
    /// The shards. The API addresses them by their index in this list.
    pub shards: Vec<ShardView>,
    /// Warnings about node settings that risk data loss. Present only if the state of the nodes was requested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Message>,
}

/// A shard.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ShardView {
    /// The shard's nodes, in the order in which they were added.
    pub nodes: Vec<NodeView>,
    /// The slots that the shard owns, or null if it owns none.
    pub slot_ranges: Option<Vec<SlotRange>>,
    /// The index of the shard to which this shard's slots are migrating, or -1 for none.
    pub target_shard_index: i64,
    /// The slots that are migrating away. For Redis and Valkey, the lowest of them that has not moved yet.
    pub migrating_slot: MovingSlots,
    /// The slots that are migrating here. For Redis and Valkey, the lowest of them that has not moved yet.
    pub import_slot: MovingSlots,
    /// All slots of the running migration, if the shard is its source or its target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moving_slots: Option<SlotRange>,
    /// The shard's id. Unlike its index, it stays the same when earlier shards are deleted.
    pub id: u64,
    /// The attributes that the operator has given the shard for balancing policies.
    #[serde(flatten)]
    pub traits: ShardTraits,
    /// The acknowledged writes that the shard's master has lost. Shown until an operator accepts the loss.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<Loss>,
    /// Why the shard accepts no writes although its master answers. Present only if the state of the nodes was
    /// requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unwritable: Option<Message>,
    /// Acknowledged writes of a former master that the shard lacks, and what to do about them. Present until an operator
    /// accepts the loss.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stray_loss: Option<Message>,
    /// The keys that the master has in the slots of other shards, and what to do about them. Present only if the state of the
    /// nodes was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hidden_keys: Option<Message>,
    /// Why the shard's master is not replaced although it is down. Present only if the state of the nodes was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover_refusal: Option<Message>,
    /// The slots that the shard's master marks as migrating or importing although no migration is moving them. Present
    /// only if the state of the nodes was requested.
    #[serde(default, skip_serializing_if = "SlotSet::is_empty")]
    pub open_slots: SlotSet,
}

/// The slots that are being migrated. In JSON this is -1 for none, a number for a single slot, or a string for a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, JsonSchema)]
#[schemars(with = "serde_json::Value", extend("type" = ["integer", "string"]))]
pub struct MovingSlots(pub Option<SlotRange>);

impl Serialize for MovingSlots {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            None => serializer.serialize_i64(-1),
            Some(slots) if slots.count() == 1 => serializer.serialize_i64(slots.first().into()),
            Some(slots) => slots.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for MovingSlots {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(match Value::deserialize(deserializer)? {
            Value::String(range) => range.parse().ok(),
            slot => slot.to_string().parse().ok(),
        }))
    }
}

/// A node.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct NodeView {
    /// The node's id.
    pub id: NodeId,
    /// The node's address.
    pub addr: NodeAddr,
    /// The role that the node has in the stored topology.
    pub role: Role,
    /// The node's password. Empty unless passwords were requested.
    #[schemars(with = "String")]
    pub password: Zeroizing<String>,
    /// The password with which the node logs in to its master. It always equals `password`.
    #[schemars(with = "String")]
    pub master_auth: Zeroizing<String>,
    /// When the node was added, in seconds since 1970.
    pub created_at: u64,
    /// Whether the node needs a full copy, because it may have writes that its master lacks, or lacks keys. Until then
    /// it never becomes the master.
    pub needs_resync: bool,
    /// The node's topology version, if it is higher than the cluster's. Such a topology came from outside Portolan.
    pub version_ahead: Option<u64>,
    /// The node's site.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The node's priority in failovers. The lowest is preferred, and a node with 0 is never promoted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<u32>,
    /// Whether the node is out of service for maintenance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drained: bool,
    /// Why clients are not sent to the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// Whether the server at the node's address has data of unknown origin, and is left alone until an operator accepts
    /// it as this node. Present only if the node's state was requested.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_adoption: bool,
    /// What would keep the node from taking part in a failover, with the remedy. Present only if the node's state was
    /// requested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failover_blockers: Vec<Message>,
    /// The node's current state, if that was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<NodeStatus>,
}

/// The current state of a node, as the answering member sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "state", rename_all = "lowercase")]
pub enum NodeStatus {
    /// The node works normally.
    Up(NodeReport),
    /// The node is a replica whose data is old or missing: it is not linked to its master, or was never seen with all
    /// data.
    Behind(NodeReport),
    /// The node is loading its data from disk.
    Loading,
    /// The node answers with an error, or is a master that refuses writes.
    Refusing {
        /// The error that the node reports.
        reason: Message,
    },
    /// The node does not answer, or another server answers at its address.
    Down {
        /// Why the node counts as down.
        reason: Message,
    },
}

/// What a node reports about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Report")]
pub struct NodeReport {
    /// The role that the node reports.
    pub role: Role,
    /// The node's topology version, if its kind of server has versions.
    pub version: Option<u64>,
    /// The sequence number or replication offset of the node's data.
    pub sequence: u64,
    /// An identifier of the server process, which changes with each restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// The replication link of a replica.
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub replication: Option<Replication>,
}

/// The replication link between a replica and its master.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Replication {
    /// Whether the link is up.
    pub link: LinkState,
    /// How far the replica is behind its master, in writes (Kvrocks) or bytes (Redis, Valkey). Absent while the master
    /// does not report its own position.
    pub lag: Option<u64>,
    /// Seconds since the replica last heard from its master.
    pub last_contact_s: Option<u64>,
}

/// The state of a replication link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "Link")]
pub enum LinkState {
    /// The replica has the master's data and receives each write.
    Up,
    /// The replica does not receive writes.
    Down,
}

impl NodeStatus {
    /// Derives a node's status from its probe. `master` is the sequence number of the shard's master.
    pub(crate) fn of(node: &Node, seen: Result<Probe, NodeError>, master: Option<u64>) -> Self {
        let probe = match seen {
            Ok(probe) => probe,
            Err(NodeError::Loading) => return Self::Loading,
            Err(error) => {
                let reason = error.to_message();
                return match error.is_absence() {
                    true => Self::Down { reason },
                    false => Self::Refusing { reason },
                };
            }
        };
        if let (Role::Master, Some(error)) = (probe.role, probe.write_refusal) {
            let reason = error.reason;
            return Self::Refusing { reason };
        }
        let replication = (probe.role == Role::Slave).then(|| Replication {
            link: match probe.is_linked {
                true => LinkState::Up,
                false => LinkState::Down,
            },
            lag: master.map(|master| master.saturating_sub(probe.sequence)),
            last_contact_s: probe.last_contact_s,
        });
        let report = NodeReport {
            role: probe.role,
            version: match probe.cluster_state {
                ClusterState::At(version) => Some(version),
                ClusterState::Outside | ClusterState::Gossip => None,
            },
            sequence: probe.sequence,
            process: probe.process,
            replication,
        };
        let has_data = probe.role == Role::Master || probe.is_linked && node.has_synced;
        match has_data {
            true => Self::Up(report),
            false => Self::Behind(report),
        }
    }
}

/// The key material with which passwords are decrypted for an API response, or `None` if the response hides passwords.
type Reveal<'a> = Option<&'a NodeSecrets>;

impl ClusterView {
    /// Builds the API representation of a cluster. `moving` are the running migrations, and `reveals` includes the
    /// passwords.
    pub(crate) fn of<'a>(
        name: &str,
        cluster: &Cluster,
        moving: impl IntoIterator<Item = &'a Job>,
        secrets: &NodeSecrets,
        reveals: bool,
    ) -> Result<Self, ShardsError> {
        let reveal = reveals.then_some(secrets);
        // TLS settings that cannot be decrypted do not fail the request: the error shows in the state of each node.
        let tls = secrets.tls(cluster.sealed_tls.as_ref()).transpose();
        let shards = cluster.shards.iter();
        let mut view = Self {
            name: name.to_owned(),
            version: cluster.version,
            engine: cluster.engine,
            mode: cluster.mode,
            watched: cluster.is_watched,
            tls: tls.map(|tls| tls.as_ref().map(TlsView::of).unwrap_or_default()),
            home_site: cluster.settings.home_site.clone(),
            shards: shards
                .enumerate()
                .map(|(index, shard)| ShardView::of(index, shard, reveal))
                .collect::<Result<_, _>>()?,
            warnings: vec![],
        };
        // A shard that takes part in several migrations names the lowest slots.
        let mut moving = Vec::from_iter(moving);
        moving.sort_by_key(|job| std::cmp::Reverse(job.slots));
        for (job, (from, to)) in
            moving.into_iter().filter_map(|job| Some((job, job.ends(cluster)?)))
        {
            let slots = MovingSlots(match cluster.uses_gossip() {
                true => {
                    cluster.remaining_slots(job.slots, to).iter().next().and_then(SlotRange::single)
                }
                false => Some(job.slots),
            });
            for end in [from, to] {
                view.shards[end].moving_slots = Some(job.slots);
            }
            view.shards[from].migrating_slot = slots;
            view.shards[from].target_shard_index = i64::try_from(to).unwrap_or(-1);
            view.shards[to].import_slot = slots;
        }
        Ok(view)
    }
}

impl ShardView {
    /// The slots of the running migration, if the shard is its source.
    pub fn leaving(&self) -> Option<SlotRange> {
        self.migrating_slot.0.map(|named| self.moving_slots.unwrap_or(named))
    }

    /// The slots of the running migration, if the shard is its target.
    pub fn arriving(&self) -> Option<SlotRange> {
        self.import_slot.0.map(|named| self.moving_slots.unwrap_or(named))
    }

    fn of(index: usize, shard: &Shard, reveal: Reveal) -> Result<Self, ShardsError> {
        let nodes = shard.nodes.iter();
        Ok(Self {
            nodes: nodes.map(|node| NodeView::of(node, reveal)).collect::<Result<_, _>>()?,
            slot_ranges: (!shard.slots.is_empty()).then(|| shard.slots.ranges().to_vec()),
            target_shard_index: -1,
            migrating_slot: MovingSlots(None),
            import_slot: MovingSlots(None),
            moving_slots: None,
            id: shard.id,
            traits: shard.traits.clone(),
            loss: shard.loss.clone().filter(|loss| !loss.is_accepted),
            stray_loss: shard.stray_loss_advice(index),
            hidden_keys: None,
            unwritable: None,
            failover_refusal: None,
            open_slots: SlotSet::default(),
        })
    }

    /// The slots that the shard serves, in ascending order.
    pub fn slots(&self) -> &[SlotRange] {
        self.slot_ranges.as_deref().unwrap_or_default()
    }

    /// How many slots the shard serves.
    pub fn slot_count(&self) -> u16 {
        self.slots().iter().map(|range| range.count()).sum()
    }

    /// Adds the current state of the shard's nodes to this API representation of the shard.
    pub(crate) fn add_status(&mut self, shard: ProbedShard<'_>) {
        let master = shard.master().and_then(|(node, seen)| Some((node, seen.as_ref().ok()?)));
        let sequence = master.map(|(_, probe)| probe.sequence);
        for (view, (node, seen)) in self.nodes.iter_mut().zip(shard.nodes()) {
            let is_astray = node.role == Role::Slave
                && !shard.cluster.mode.is_sharded()
                && !seen.as_ref().is_ok_and(|probe| shard.shard.is_followed_by(probe));
            view.awaits_adoption = seen.as_ref().is_err_and(|error| error.doubt().is_some());
            if let (Role::Slave, Ok(probe), Some((_, theirs))) = (node.role, seen, master) {
                view.failover_blockers.extend(cannot_copy(probe, theirs));
            }
            view.status = Some(match NodeStatus::of(node, seen.clone(), sequence) {
                NodeStatus::Up(report) if is_astray => NodeStatus::Behind(report),
                status => status,
            });
        }
        let serving = master.filter(|_| !shard.shard.slots.is_empty());
        self.unwritable = serving.zip(shard.write_obstacle()).map(|((node, _), state)| {
            message!("cluster-its-master-addr-state", "its master {addr} {state}", addr = node.addr)
        });
    }
}

impl ProbedShard<'_> {
    /// Why the shard's master accepts no writes although it answers.
    pub(crate) fn write_obstacle(self) -> Option<Message> {
        let probe = self.master()?.1.as_ref().ok()?;
        Some(match &probe.write_refusal {
            _ if probe.cluster_state == ClusterState::Outside && self.cluster.mode.is_sharded() => {
                message!("cluster-has-no-topology", "has no topology")
            }
            _ if probe.is_fenced && !self.shard.is_handing_over() => {
                message!("cluster-is-fenced", "is fenced")
            }
            _ if probe.role == Role::Slave => {
                message!("cluster-is-still-replica", "is still a replica")
            }
            _ if probe.is_cluster_down => {
                message!(
                    "cluster-answers-clusterdown-not-reach-masters",
                    "answers CLUSTERDOWN: it does not reach the masters of all slots"
                )
            }
            Some(error) => {
                message!("cluster-refuses-them", "refuses them: {reason}", reason = error.reason)
            }
            None => return None,
        })
    }
}

impl NodeView {
    fn of(node: &Node, reveal: Reveal) -> Result<Self, ShardsError> {
        let password = match reveal {
            Some(passwords) => passwords.open(node)?.unwrap_or_default(),
            None => Zeroizing::default(),
        };
        Ok(Self {
            id: node.id.clone(),
            addr: node.addr.clone(),
            role: node.role,
            master_auth: password.clone(),
            password,
            created_at: node.created_at,
            needs_resync: node.needs_resync,
            version_ahead: node.version_ahead,
            site: node.placement.site.clone(),
            priority: node.placement.priority,
            drained: node.is_drained,
            outage: node.outage,
            awaits_adoption: false,
            failover_blockers: vec![],
            status: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::samples::cluster;

    #[test]
    fn a_replica_that_does_not_hear_from_its_master_is_not_up() {
        let says = |role, is_linked| {
            Ok(Probe {
                is_linked,
                last_contact_s: is_linked.then_some(1),
                ..Probe::new(ClusterState::Gossip, role, 90)
            })
        };
        let mut node = cluster(1, 2).shards[0].nodes[1].clone();
        let state_of = |node: &Node, seen| {
            let status = NodeStatus::of(node, seen, Some(100));
            serde_json::to_value(status).unwrap()
        };
        let state = |seen| state_of(&node, seen);
        let linked = state(says(Role::Slave, true));
        assert_eq!(linked["state"], "up");
        assert_eq!(
            (&linked["link"], &linked["lag"], &linked["last_contact_s"]),
            (&"up".into(), &10.into(), &1.into())
        );
        let cut_off = state(says(Role::Slave, false));
        assert_eq!((&cut_off["state"], &cut_off["link"]), (&"behind".into(), &"down".into()));
        let master = state(says(Role::Master, false));
        assert_eq!(master["state"], "up");
        assert!(master.get("link").is_none(), "{master}");

        let words = "BUSY running a script".to_owned();
        let busy = state(Err(NodeError::Refused(Message::verbatim(words))));
        assert_eq!(busy["state"], "refusing");
        assert!(busy["reason"].as_str().unwrap().contains("BUSY"), "{busy}");
        for gone in [NodeError::unreachable("x".into()), NodeError::stranger("x".into())] {
            assert_eq!(state(Err(gone))["state"], "down");
        }
        node.has_synced = false;
        let new = state_of(&node, says(Role::Slave, true));
        assert_eq!(new["state"], "behind", "nobody has seen its data");
    }
}
