//! The stored state of a node.

use std::collections::BTreeMap;

use portolan_engine::{NodeAddr, NodeId, Probe, Role};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::evacuation::EvacuationMark;
use crate::placement::Placement;

/// A server in a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// The node's id in the cluster.
    pub id: NodeId,
    /// The address at which Portolan reaches the node.
    pub addr: NodeAddr,
    pub role: Role,
    /// When the node was added, in seconds since 1970.
    pub created_at: u64,
    /// The user to log in as; none for the default user.
    #[serde(default)]
    pub username: Option<String>,
    /// The node's password, encrypted with the cluster key, in base64. `None` if the node needs none.
    pub sealed_password: Option<String>,
    /// Whether the node needs a full copy, because it has writes that its master lacks, or lacks keys, and replication
    /// will not repair that.
    #[serde(default)]
    pub needs_resync: bool,
    /// The node's sequence number when it was last found to have writes that its master lacks.
    #[serde(default)]
    pub strayed_at: u64,
    /// Whether the node was seen with all data of its master since it last became a replica.
    #[serde(default)]
    pub has_synced: bool,
    /// The topology version at which the node last had its shard's data, or 0 if it never had.
    #[serde(default = "first_version")]
    pub synced_at: u64,
    /// The node's topology version, if it is higher than the cluster's. Such a topology came from outside Portolan.
    #[serde(default)]
    pub version_ahead: Option<u64>,
    /// The sequence number up to which this former master has the same data history as its shard. Set if the node was
    /// replaced because it restarted with less data. In a Redis or Valkey cluster, also set if it may still have been
    /// alive when it was replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_up_to: Option<u64>,
    /// Set if the master restarted while this node did not answer. Their replication logs must then still be compared,
    /// starting at this sequence number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compare_from: Option<u64>,
    /// Whether Portolan has told the node not to save its topology to disk, and must still turn saving back on. Saving
    /// is off during a migration, so that a restarted source node does not serve slots that it has sent away.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_volatile: bool,
    /// The node's site and failover priority.
    #[serde(default, skip_serializing_if = "Placement::is_empty")]
    pub placement: Placement,
    /// The site that the node's address belongs to. It is used if the operator has named no site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub found_at: Option<String>,
    /// Whether an operator or an evacuation has taken the node out of service.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_drained: bool,
    /// Why clients should avoid the node, as the leader last saw it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// Whether Portolan, and not the operator, has barred the node from the nodes' own elections.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_kept_from_elections: bool,
    /// What the evacuation of the node's site has changed, so that the site's return can undo it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evacuation: Option<EvacuationMark>,
    /// The id of the server process that was running when an operator added or imported this node. Portolan trusts that
    /// process to be the real node, not another server at its address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adopted: Option<String>,
    /// The original values of the server settings that Portolan has overwritten, by name. Each is encrypted like the
    /// node's password, or is `None` if it could not be read.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub originals: BTreeMap<String, Option<String>>,
}

/// Why clients should avoid a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Outage {
    /// The node does not answer. For a master, a majority of the voters has confirmed that.
    Down,
    /// Another server answers at the node's address.
    Stranger,
    /// The node is not ready for clients. Either it is a replica that is disconnected or lags by more than
    /// `replica_max_lag`, or it is a replica set's new master that has not taken over yet.
    Behind,
}

/// The default of `synced_at` for nodes that were stored without that field.
fn first_version() -> u64 {
    1
}

impl Node {
    /// Whether the leader has last found that the node does not answer.
    pub(crate) fn is_down(&self) -> bool {
        self.outage == Some(Outage::Down)
    }

    /// Whether an operator means this node by an id or an address.
    pub(crate) fn is_named(&self, id_or_address: &str) -> bool {
        self.id.as_str() == id_or_address
            || id_or_address.parse::<NodeAddr>().is_ok_and(|it| it == self.addr)
    }

    /// The node's site: the one that the operator has named, or else the one found from its address.
    pub fn site(&self) -> Option<&str> {
        self.placement.site.as_deref().or(self.found_at.as_deref())
    }

    /// Whether the node is at a site. Site names are compared case-insensitively.
    pub fn is_at(&self, site: &str) -> bool {
        self.site().is_some_and(|own| own.eq_ignore_ascii_case(site))
    }

    /// Drains or resumes the node on an operator's request. If the node's site is evacuated, the site's later return to
    /// service does not undo the operator's choice.
    pub fn set_drained(&mut self, is_drained: bool) {
        self.is_drained = is_drained;
        if let Some(mark) = &mut self.evacuation {
            mark.has_drained = false;
        }
    }

    /// Whether the node runs Kvrocks, and the probe comes from another process than the one that the operator added.
    pub(crate) fn was_restarted_since_added(&self, probe: &Probe) -> bool {
        probe.lineage.is_none() && self.adopted.is_some() && self.adopted != probe.process
    }

    /// Whether the node was given a later topology than this version of the stored one.
    pub fn is_ahead_of(&self, version: u64) -> bool {
        self.version_ahead > Some(version)
    }

    /// Whether the node is a replica that readers may be sent to.
    pub fn serves_reads(&self) -> bool {
        let has_data = self.has_synced && !self.needs_resync;
        self.role == Role::Slave && has_data && self.outage.is_none() && !self.is_drained
    }

    /// Whether the node was chosen as the master of a replica set, and has not taken over yet.
    pub fn is_appointed(&self) -> bool {
        self.role == Role::Master && self.outage == Some(Outage::Behind)
    }

    /// Whether the node is a drained replica. Its outage then raises no alarm.
    pub fn is_resting(&self) -> bool {
        self.is_drained && self.role == Role::Slave
    }

    /// Whether the operator has excluded the node from promotion, by draining it or giving it priority 0.
    pub fn is_barred(&self) -> bool {
        self.is_drained || self.placement.priority == Some(0)
    }

    /// Marks the node as needing a full copy of its master's data, whatever its sequence number. Until then it cannot
    /// become the master.
    pub fn require_resync(&mut self) {
        (self.needs_resync, self.strayed_at) = (true, 0);
    }

    /// Creates a node that has not been probed yet.
    pub fn new(node: NewNode, role: Role) -> Self {
        Self {
            id: node.id,
            addr: node.addr,
            role,
            created_at: node.created_at,
            username: node.username,
            sealed_password: node.sealed_password,
            needs_resync: false,
            strayed_at: 0,
            has_synced: false,
            synced_at: 0,
            version_ahead: None,
            shared_up_to: None,
            compare_from: None,
            is_volatile: false,
            placement: node.placement,
            found_at: None,
            is_drained: false,
            outage: None,
            is_kept_from_elections: false,
            evacuation: None,
            adopted: node.process,
            originals: node.originals,
        }
    }
}

/// A node to add.
#[derive(Debug, Clone)]
pub struct NewNode {
    /// The node's id.
    pub id: NodeId,
    /// The address at which Portolan reaches the node.
    pub addr: NodeAddr,
    /// The user to log in as, or `None` for the default user.
    pub username: Option<String>,
    /// The encrypted password, as in [`Node`].
    pub sealed_password: Option<String>,
    /// When the node was added, in seconds since 1970.
    pub created_at: u64,
    /// The node's sequence number. An empty server can have one above 0, because deleting its keys does not reset the
    /// number.
    pub sequence: u64,
    /// The id of the server process that is being added. It is stored as [`Node::adopted`], so that this process counts
    /// as the genuine node.
    pub process: Option<String>,
    /// The node's site and failover priority.
    pub placement: Placement,
    /// The [`Node::originals`] that it inherits from a lost node at its address.
    pub originals: BTreeMap<String, Option<String>>,
}
