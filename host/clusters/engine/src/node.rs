//! A node: how to reach it, and what it reports.

use std::time::Duration;

use portolan_types::{Message, ToMessage, message};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::names::{NodeAddr, NodeId};
use crate::release::Release;
use crate::slots::SlotSet;
use crate::tls::NodeTls;
use crate::topology::Role;

/// The length of `DEL k` in the replication stream of Redis and Valkey.
pub const SHORTEST_WRITE: u64 = 20;
/// The length of a `PING` there.
pub const PING_BYTES: u64 = 14;

/// The address and credentials of a node.
#[derive(Clone, PartialEq, Eq)]
pub struct NodeAccess {
    /// Its address.
    pub addr: NodeAddr,
    /// The user name, if it is not the default user.
    pub username: Option<String>,
    /// The password; none if the node needs none.
    pub password: Option<Zeroizing<String>>,
    /// None for a connection in clear.
    pub tls: Option<NodeTls>,
    /// If set, commands go only to the server with this [`Probe::process`]. With any other, they fail as unreachable.
    pub process: Option<String>,
    /// Whether to leave out the harmless writes by which a probe tests a server.
    pub is_read_only: bool,
}

impl NodeAccess {
    /// Access to another node of the same cluster: all nodes of a cluster share their users.
    pub(crate) fn to(&self, addr: &NodeAddr) -> Self {
        Self { addr: addr.clone(), process: None, ..self.clone() }
    }

    /// Whether one connection can serve both.
    pub(crate) fn has_login_of(&self, other: &Self) -> bool {
        (&self.username, &self.password, &self.tls)
            == (&other.username, &other.password, &other.tls)
    }
}

/// Why a request to a node failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum NodeError {
    /// No connection, or no answer in time.
    #[error("cannot be reached: {0}")]
    #[message("node-cannot-be-reached", reason)]
    Unreachable(Message),
    /// The node expects another password.
    #[error("refuses the password: {0}")]
    #[message("node-refuses-password", reason)]
    Password(Message),
    /// The node and Portolan do not agree on TLS. It is alive, and may serve its clients.
    #[error("fails at TLS: {0}")]
    #[message("node-fails-at-tls", reason)]
    Tls(Message),
    /// Another server answers at its address, or the node came back without its data.
    #[error("is not the node that it was: {0}")]
    #[message("node-is-not-that-it-was", reason)]
    Stranger(Message),
    /// The node is alive and reads its data from disk.
    #[error("is still loading its data")]
    #[message("node-still-loading-data")]
    Loading,
    /// The server is not of a kind that this engine manages.
    #[error("{0}")]
    WrongServer(Message),
    /// The node replied with an error.
    #[error("answered: {0}")]
    #[message("node-answered", reason)]
    Refused(Message),
    /// The node's release, or one of its settings, rules this request out.
    #[error("{0}")]
    Unsupported(Message),
    /// The node's answer does not have the expected format.
    #[error("sent an invalid reply: {0}")]
    #[message("node-sent-invalid-reply", reason)]
    InvalidReply(Message),
}

impl NodeError {
    /// The error of a node that has not answered within this time.
    pub fn timed_out(patience: Duration) -> Self {
        let ms = patience.as_millis();
        Self::Unreachable(message!("dial-no-answer-within-ms", "no answer within {ms} ms"))
    }

    /// Whether this error means that the expected node is absent. Any other answer shows that it is alive.
    pub fn is_absence(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::Stranger(_))
    }

    /// Whether the node is alive and serves nobody, for a time that nobody knows: it loads its data, or runs a script.
    pub fn is_stuck(&self) -> bool {
        match self {
            Self::Refused(reason) => reason.starts_with("BUSY "),
            other => *other == Self::Loading,
        }
    }

    /// Whether a master that answers so has to be replaced, if that lasts.
    pub fn is_outage(&self) -> bool {
        self.is_absence() || self.is_stuck()
    }
}

/// Whether a node can join a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inspection {
    /// The id that it has already; none if it accepts the id that it is given.
    pub id: Option<NodeId>,
    /// Whether it already belongs to a cluster.
    pub in_cluster: bool,
    /// Whether it has no keys.
    pub is_empty: bool,
}

/// What a node knows of its cluster's topology.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterState {
    /// It is in no cluster.
    Outside,
    /// It has the topology of this version.
    At(u64),
    /// It has what the nodes have told one another, which carries no version.
    Gossip,
}

/// The current state of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probe {
    /// Its id; none if it was never in a cluster.
    pub id: Option<NodeId>,
    /// What it knows of the topology.
    pub cluster_state: ClusterState,
    /// Its role, as it reports it.
    pub role: Role,
    /// Whether it is a replica that has copied its master's data and receives each write.
    pub is_linked: bool,
    /// Seconds since a replica last heard from its master.
    pub last_contact_s: Option<u64>,
    /// The position of its data in the replication history; grows with each write.
    pub sequence: u64,
    /// A lower sequence number, if all that its history has since then is known to be pings and messages.
    pub last_write: Option<u64>,
    /// Names its process: another name means that it was restarted.
    pub process: Option<String>,
    /// The release of Redis or Valkey.
    pub release: Option<Release>,
    /// Where its data comes from, if its kind of server says so.
    pub lineage: Option<Lineage>,
    /// Why it refuses writes; for a replica, why it might as a master.
    pub write_refusal: Option<WriteRefusal>,
    /// Whether it answers clients with `CLUSTERDOWN` although it has a topology.
    pub is_cluster_down: bool,
    /// Whether it gossips, and knows no other node.
    pub is_alone: bool,
    /// Whether its operator has given it the priority 0, so that it is not chosen as a master.
    pub is_barred: bool,
    /// Whether it is a replica that is kept from its master: see [`hold`](crate::EngineCommands::hold).
    pub is_held: bool,
    /// Whether a replica waits for a copy that it withholds: see [`withhold`](crate::EngineCommands::withhold).
    pub is_withholding: bool,
    /// False for a replica with `replica-announced no`.
    pub is_announced: bool,
    /// The priority that a replica has in its own settings.
    pub priority: Option<u32>,
    /// Outside cluster mode: the address of a replica's master.
    pub follows: Option<NodeAddr>,
    /// Outside cluster mode: the addresses that its replicas have announced to it.
    pub replicas: Vec<NodeAddr>,
    /// Outside cluster mode: whether Portolan keeps it from taking writes.
    pub is_fenced: bool,
    /// Outside cluster mode: how many Sentinels watch it.
    pub sentinels: u32,
}

impl Probe {
    /// Whether the node is a master that no fence keeps from taking writes.
    pub fn is_unfenced_master(&self) -> bool {
        self.role == Role::Master && !self.is_fenced
    }

    /// A healthy node without an id, of which nothing else is known.
    pub fn new(cluster_state: ClusterState, role: Role, sequence: u64) -> Self {
        Self {
            id: None,
            cluster_state,
            role,
            is_linked: role == Role::Slave,
            last_contact_s: None,
            sequence,
            last_write: None,
            process: None,
            release: None,
            lineage: None,
            write_refusal: None,
            is_cluster_down: false,
            is_alone: false,
            is_barred: false,
            is_held: false,
            is_withholding: false,
            is_announced: true,
            priority: None,
            follows: None,
            replicas: vec![],
            is_fenced: false,
            sentinels: 0,
        }
    }

    /// The sequence number that a replica needs in order to have all of its writes.
    pub fn written(&self) -> u64 {
        self.last_write.unwrap_or(self.sequence)
    }

    /// Whether both sequence numbers count the same history. Kvrocks names no history, and gets the benefit of the doubt.
    pub fn shares_history_with(&self, other: &Self) -> bool {
        let both = self.lineage.as_ref().zip(other.lineage.as_ref());
        both.is_none_or(|(ours, theirs)| ours.id == theirs.id)
    }

    /// Whether this replica has all writes of its master. Its offset says nothing until it has copied a restarted master.
    pub fn has_caught_up_with(&self, master: &Self) -> bool {
        self.shares_history_with(master) && self.sequence >= master.sequence
    }
}

/// What a process of Redis or Valkey has done since it has loaded its data. Kvrocks in a replica set counts only its writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SinceStart {
    /// How many commands that write it has carried out.
    pub writes: u64,
    /// How many of those commands may have removed a key.
    pub removals: u64,
    /// How many of those commands may have changed several keys.
    pub wide_writes: u64,
    /// How many messages it has published. They reach replicas, and no file.
    pub messages: u64,
    /// How many keys have expired or were evicted.
    pub dropped_keys: u64,
    /// Whether a replica has synchronised with it.
    pub was_followed: bool,
}

/// The replication history of a Redis or Valkey node. Sequence numbers can be compared only within one history, and
/// a master starts a new one whenever it starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// The id of the history.
    pub id: String,
    /// The history that this one continues, and up to which sequence number the node has that.
    pub parent: Option<(String, u64)>,
    /// The number of its keys.
    pub keys: u64,
    /// How many of them have a time to live.
    pub expiring: u64,
    /// Whether it appends each write to a file. That file does not name its history.
    pub is_logged: bool,
    /// The size of that file, unless it is about to be rewritten. It only grows otherwise.
    pub log_bytes: Option<u64>,
    /// What the server calls the base of that file. It is stored from feature level 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_bytes: Option<u64>,
    /// How many writes its last snapshot lacks.
    pub unsaved: u64,
}

impl Lineage {
    /// A base of at most this size is a snapshot without keys. A server may count that only after a restart, so `log_bytes` leaves it out.
    pub(crate) const EMPTY_BASE_BYTES: u64 = 128;

    /// By how many bytes the append-only file has grown since a reading of an earlier process.
    pub fn log_growth(&self, earlier: &Self) -> Option<i64> {
        // Until its restart, a server adds the writes during a rewrite to the base, so an empty one is not left out.
        let was_counted = earlier.base_bytes > Some(Self::EMPTY_BASE_BYTES);
        let left_out = self.base_bytes.filter(|it| was_counted && *it <= Self::EMPTY_BASE_BYTES);
        (i128::from(self.log_bytes?) + i128::from(left_out.unwrap_or(0))
            - i128::from(earlier.log_bytes?))
        .try_into()
        .ok()
    }

    /// Whether the sequence numbers of both count the same history, at least up to a failover.
    pub fn is_related_to(&self, other: &Self) -> bool {
        self.ids().any(|ours| other.ids().any(|theirs| ours == theirs))
    }

    /// Its own id, and that of the history which it continues.
    pub fn ids(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.id).chain(self.parent.iter().map(|(id, _)| id))
    }

    /// Up to which sequence number this history has all of `earlier`; 0 if it does not continue that.
    pub fn continues_up_to(&self, earlier: &Self) -> u64 {
        self.fork_from(earlier).unwrap_or(0)
    }

    /// The sequence number at which this history has branched off `earlier`, if it has.
    pub(crate) fn fork_from(&self, earlier: &Self) -> Option<u64> {
        self.parent.as_ref().filter(|(id, _)| *id == earlier.id).map(|(_, at)| *at)
    }

    /// The number of its keys without a time to live.
    pub fn lasting_keys(&self) -> u64 {
        self.keys.saturating_sub(self.expiring)
    }
}

/// Why a node refuses writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteRefusal {
    /// The server's words, or what its `INFO` shows.
    pub reason: Message,
    /// Whether its own storage is the cause. Otherwise a replica in its place would refuse them, too.
    pub is_storage: bool,
}

/// What a node reports about itself or another node, for servers that watch one another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The id of the node that this is about.
    pub id: NodeId,
    /// Its address; none if another server answers there.
    pub addr: Option<NodeAddr>,
    /// The host name that it announces, with its port.
    pub name: Option<NodeAddr>,
    /// Whether it does not answer the reporting node.
    pub is_failing: bool,
    /// Whether a majority of the masters has agreed on that, so that its replicas may hold an election.
    pub has_failed: bool,
    /// When the reporting node has sent the ping that it has not answered yet, by that node's clock.
    pub pinged_ms: Option<u64>,
    /// Whether its operator has set `cluster-replica-no-failover`.
    pub is_barred: bool,
    /// The slots that it serves, as far as the reporting node knows.
    pub slots: SlotSet,
    /// The epoch of its claim on these slots: the highest one wins.
    pub epoch: u64,
}

/// The load of a node. A value that its server does not count is none.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Statistics {
    /// Commands per second.
    pub ops_per_second: Option<f64>,
    /// Bytes of memory in use.
    pub memory_used: Option<u64>,
    /// Bytes of memory that it may use.
    pub memory_limit: Option<u64>,
    /// Bytes of disk in use.
    pub disk_used: Option<u64>,
    /// Bytes of disk in total.
    pub disk_total: Option<u64>,
    /// The number of keys.
    pub keys: Option<u64>,
    /// The size of the keys and their values, in bytes.
    pub data_bytes: Option<u64>,
    /// Counts per slot, if the server has them. All but the number of keys are totals since the server
    /// started.
    pub slots: Vec<SlotStatistics>,
}

/// The load of one slot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SlotStatistics {
    pub slot: u16,
    /// The number of keys.
    pub keys: u64,
    /// CPU time of its commands, in microseconds.
    pub cpu_usec: Option<u64>,
    /// Bytes of its commands and answers on the network.
    pub network_bytes: Option<u64>,
}
