//! A node as the store has it.

use std::collections::BTreeMap;

use portolan_engine::{NodeAddr, NodeId, Probe, Role};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::evacuation::EvacuationMark;
use crate::placement::Placement;

/// A server in a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// Its id in the cluster.
    pub id: NodeId,
    /// Its address.
    pub addr: NodeAddr,
    pub role: Role,
    /// When it was added, in seconds since 1970.
    pub created_at: u64,
    /// The user to log in as; none for the default user.
    #[serde(default)]
    pub username: Option<String>,
    /// Its password, sealed with the cluster key, in base64; none if it needs none.
    pub sealed_password: Option<String>,
    /// Whether its data differs from its master's in a way that replication does not mend: it has writes of its own, or lacks keys.
    #[serde(default)]
    pub needs_resync: bool,
    /// Its sequence number when such writes were last found.
    #[serde(default)]
    pub strayed_at: u64,
    /// Whether it was seen with all data of its master since it last became a replica.
    #[serde(default)]
    pub has_synced: bool,
    /// The version at which it last had its shard's data; 0 if it never had.
    #[serde(default = "first_version")]
    pub synced_at: u64,
    /// The version of its topology, if it is higher than the cluster's: then it came from outside Portolan.
    #[serde(default)]
    pub version_ahead: Option<u64>,
    /// Where its history left the shard's, if it was replaced as the master because it came back with less data. In
    /// a cluster whose nodes gossip: if it was replaced while it may have been alive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_up_to: Option<u64>,
    /// From which sequence number its log is still to be compared with that of its master, which was restarted while
    /// this node did not answer. From feature level 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compare_from: Option<u64>,
    /// Whether a migration keeps it from persisting its topology, although its operator has it do that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_volatile: bool,
    /// Its site and its priority.
    #[serde(default, skip_serializing_if = "Placement::is_empty")]
    pub placement: Placement,
    /// The site that has its address, if its operator has named none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub found_at: Option<String>,
    /// Whether an operator or an evacuation has taken it out of service.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_drained: bool,
    /// Why clients should avoid it, as the leader has last seen it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// Whether Portolan, and not its operator, keeps it out of the nodes' own elections.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_kept_from_elections: bool,
    /// What the evacuation of its site has taken from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evacuation: Option<EvacuationMark>,
    /// The process that an operator has named as this node, by adding or adopting it. From feature level 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adopted: Option<String>,
    /// The values that Portolan has replaced in the node's settings, by name, each sealed like the password. A value is none
    /// if it could not be read. From feature level 4.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub originals: BTreeMap<String, Option<String>>,
}

/// Why clients should avoid a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Outage {
    /// It does not answer. For a master, a majority of the voters says so.
    Down,
    /// Another server answers at its address.
    Stranger,
    /// It is a replica that is not linked to its master, or lags by more than `replica_max_lag`. Or it was chosen as
    /// the master of a replica set, and has not taken over yet.
    Behind,
}

/// The value for nodes that were stored before this field existed.
fn first_version() -> u64 {
    1
}

impl Node {
    /// The site where it stands.
    pub fn site(&self) -> Option<&str> {
        self.placement.site.as_deref().or(self.found_at.as_deref())
    }

    /// Whether it stands at a site. Names of sites are compared without regard to case.
    pub fn is_at(&self, site: &str) -> bool {
        self.site().is_some_and(|own| own.eq_ignore_ascii_case(site))
    }

    /// Drains or resumes it. The return of its site leaves it so.
    pub fn set_drained(&mut self, is_drained: bool) {
        self.is_drained = is_drained;
        if let Some(mark) = &mut self.evacuation {
            mark.has_drained = false;
        }
    }

    /// Whether it is a Kvrocks node, and another process answers than the one that an operator has added.
    pub(crate) fn was_restarted_since_added(&self, probe: &Probe) -> bool {
        probe.lineage.is_none() && self.adopted.is_some() && self.adopted != probe.process
    }

    /// Whether it is a replica that readers may be sent to.
    pub fn serves_reads(&self) -> bool {
        let has_data = self.has_synced && !self.needs_resync;
        self.role == Role::Slave && has_data && self.outage.is_none() && !self.is_drained
    }

    /// Whether it was chosen as the master of a replica set, and has not taken over yet.
    pub fn is_appointed(&self) -> bool {
        self.role == Role::Master && self.outage == Some(Outage::Behind)
    }

    /// Whether it is a drained replica, whose outage is no alarm.
    pub fn is_resting(&self) -> bool {
        self.is_drained && self.role == Role::Slave
    }

    /// Whether its operator has told Portolan not to make it a master.
    pub fn is_barred(&self) -> bool {
        self.is_drained || self.placement.priority == Some(0)
    }

    /// Keeps it from becoming the master until it has a full copy of its master's data, whatever its sequence number.
    pub fn require_resync(&mut self) {
        (self.needs_resync, self.strayed_at) = (true, 0);
    }

    /// A node of which nothing is known yet.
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
            originals: BTreeMap::new(),
        }
    }
}

/// A node to add.
#[derive(Debug, Clone)]
pub struct NewNode {
    /// The node's id.
    pub id: NodeId,
    /// Its address.
    pub addr: NodeAddr,
    /// None for the default user.
    pub username: Option<String>,
    /// As in [`Node`].
    pub sealed_password: Option<String>,
    /// In seconds since 1970.
    pub created_at: u64,
    /// Its sequence number: more than 0 if it was emptied and is not new.
    pub sequence: u64,
    /// See [`Node::adopted`].
    pub process: Option<String>,
    /// Its site and its priority.
    pub placement: Placement,
}
