//! A node: how to reach it, and what it reports.

use std::time::Duration;

use portolan_types::{Message, ToMessage, message};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::names::{NodeAddr, NodeId, SetTag};
use crate::release::Release;
use crate::slots::SlotSet;
use crate::storage::Storage;
use crate::stranger::Stranger;
use crate::tls::NodeTls;
use crate::topology::Role;

/// The length in bytes of the shortest write, `DEL k`, in the replication stream of Redis and Valkey.
pub const SHORTEST_WRITE: u64 = 20;
/// The length in bytes of a `PING` in the replication stream of Redis and Valkey.
pub const PING_BYTES: u64 = 14;

/// The address and credentials of a node.
#[derive(Clone, PartialEq, Eq)]
pub struct NodeAccess {
    pub addr: NodeAddr,
    /// The user name, if it is not the default user.
    pub username: Option<String>,
    /// The password; none if the node needs none.
    pub password: Option<Zeroizing<String>>,
    /// The TLS settings; `None` for a plaintext connection.
    pub tls: Option<NodeTls>,
    /// If set, commands go only to the server process with this [`Probe::process`]. If another process answers, they
    /// fail as unreachable.
    pub process: Option<String>,
    /// Whether to leave out the harmless writes by which a probe and a profile test a server.
    pub is_read_only: bool,
    /// How long connecting and each answer may take. The engine's own timeouts of a few seconds apply if they are
    /// longer.
    pub patience: Duration,
}

impl NodeAccess {
    /// Plaintext access to the server at an address, without a password and with the engine's own timeouts.
    pub fn new(addr: NodeAddr) -> Self {
        Self {
            addr,
            username: None,
            password: None,
            tls: None,
            process: None,
            is_read_only: false,
            patience: Duration::ZERO,
        }
    }

    /// Returns the same connection settings for another node of the cluster. That works because all nodes of a cluster
    /// have the same database users.
    pub(crate) fn to(&self, addr: &NodeAddr) -> Self {
        Self { addr: addr.clone(), process: None, ..self.clone() }
    }

    /// Whether `self` and `other` have the same user, password and TLS settings, so that they can share a connection.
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
    Unreachable(NoAnswer),
    /// The node expects another password.
    #[error("refuses the password: {0}")]
    #[message("node-refuses-password", reason)]
    Password(Message),
    /// The node and Portolan do not agree on TLS. The node is alive, and may still serve its clients.
    #[error("fails at TLS: {0}")]
    #[message("node-fails-at-tls", reason)]
    Tls(Message),
    /// Another server answers at the node's address, or the node came back without its data.
    #[error("is not the node that it was: {0}")]
    #[message("node-is-not-that-it-was", reason)]
    Stranger(Stranger),
    /// The node is alive, but is still loading its data from disk.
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

/// Why a node has not answered. The controller treats timeouts differently from other failures, because a stalled node
/// may recover by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoAnswer {
    /// The request has waited for this long.
    TimedOut(Duration),
    /// The connection was refused or has broken, or the request was not sent.
    Failed(Message),
}

impl ToMessage for NoAnswer {
    fn to_message(&self) -> Message {
        match self {
            Self::TimedOut(patience) => {
                let ms = patience.as_millis();
                message!("dial-no-answer-within-ms", "no answer within {ms} ms")
            }
            Self::Failed(reason) => reason.clone(),
        }
    }
}

portolan_types::display_message!(NoAnswer);

impl NodeError {
    /// The error of a node that has not answered within this time.
    pub fn timed_out(patience: Duration) -> Self {
        Self::Unreachable(NoAnswer::TimedOut(patience))
    }

    /// The error of a request that has failed before any timeout, such as on a refused connection.
    pub fn unreachable(reason: Message) -> Self {
        Self::Unreachable(NoAnswer::Failed(reason))
    }

    /// The error of an engine that is asked for a part of a migration which its servers do not have.
    pub(crate) fn no_migrations() -> Self {
        Self::Unsupported(message!("node-cannot-move-slots-so", "cannot move slots in this way"))
    }

    /// Whether the node is gone from its address: nothing answers there, or a different server does. Any other error
    /// shows that the node is alive.
    pub fn is_absence(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::Stranger(_))
    }

    /// Whether the node is alive but serves no client for an unknown time, because it is loading its data or running a
    /// script.
    pub fn is_stuck(&self) -> bool {
        match self {
            Self::Refused(reason) => reason.starts_with("BUSY "),
            other => *other == Self::Loading,
        }
    }

    /// Whether a master that keeps failing with this error has to be replaced.
    pub fn is_outage(&self) -> bool {
        self.is_absence() || self.is_stuck()
    }
}

/// The facts about a node that decide whether it can join a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inspection {
    /// The id that the node already has; `None` if the node accepts the id that Portolan gives it.
    pub id: Option<NodeId>,
    /// Whether the node already belongs to a cluster.
    pub in_cluster: bool,
    /// Whether the node has no keys.
    pub is_empty: bool,
}

/// What a node knows of its cluster's topology.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterState {
    /// The node is in no cluster.
    Outside,
    /// The node has the topology of this version.
    At(u64),
    /// The node learns its topology by gossip, which carries no version.
    Gossip,
}

/// The current state of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probe {
    /// The node's id; `None` if the node was never in a cluster.
    pub id: Option<NodeId>,
    /// Whether the node is in a cluster, and which topology version it has.
    pub cluster_state: ClusterState,
    /// The role that the node reports.
    pub role: Role,
    /// Whether the node is a replica that has copied its master's data and receives each write.
    pub is_linked: bool,
    /// Whether the replica reports a link that does not lead to its master's present process. Only a comparison with
    /// the master's probe shows that, and `is_linked` is then false.
    pub has_other_link: bool,
    /// Seconds since a replica last heard from its master.
    pub last_contact_s: Option<u64>,
    /// The node's position in the replication history (sequence number or replication offset); grows with each write.
    pub sequence: u64,
    /// The replication offset at the node's last write of data, if known. It can be lower than `sequence`, because
    /// pings and Pub/Sub messages also advance the offset.
    pub last_write: Option<u64>,
    /// An identifier of the node's process. A change means that the node was restarted.
    pub process: Option<String>,
    /// The release of Redis or Valkey.
    pub release: Option<Release>,
    /// The replication history that the node's data belongs to, if this kind of server reports it.
    pub lineage: Option<Lineage>,
    /// What the server says about its files.
    pub storage: Option<Storage>,
    /// Why the node refuses writes; for a replica, why it might refuse them as a master.
    pub write_refusal: Option<WriteRefusal>,
    /// Whether only a trial write can tell if the master refuses writes, and this probe was read-only.
    pub needs_trial_write: bool,
    /// Whether the node answers clients with `CLUSTERDOWN` although it has a topology.
    pub is_cluster_down: bool,
    /// Whether the node uses gossip and knows no other node.
    pub is_alone: bool,
    /// Whether the operator has given the node the priority 0, so that it is not chosen as a master.
    pub is_barred: bool,
    /// Whether the node is a replica that Portolan keeps from connecting to its master: see
    /// [`hold`](crate::EngineCommands::hold).
    pub is_held: bool,
    /// Whether the node is a master that keeps a replica waiting for a full copy: see
    /// [`withhold`](crate::EngineCommands::withhold).
    pub is_withholding: bool,
    /// Whether the node is a Redis or Valkey master that is preparing or sending a full copy for a replica.
    pub is_sending_copy: bool,
    /// False for a replica with `replica-announced no`.
    pub is_announced: bool,
    /// The priority that a replica has in its own settings.
    pub priority: Option<u32>,
    /// Outside cluster mode: the address of a replica's master.
    pub follows: Option<NodeAddr>,
    /// Outside cluster mode: the addresses that the node's replicas have announced to it.
    pub replicas: Vec<NodeAddr>,
    /// Outside cluster mode: whether Portolan keeps the node from taking writes.
    pub is_fenced: bool,
    /// Outside cluster mode: whether Portolan has made the server read-only until an operator decides about its data.
    /// Such a server counts as a fenced master.
    pub is_quarantined: bool,
    /// Outside cluster mode: the replica set that the operator has named in the server's configuration.
    pub set_tag: Option<SetTag>,
    /// Outside cluster mode: how many Sentinels watch the node.
    pub sentinels: u32,
}

impl Probe {
    /// Whether the node is a master whose writes have not been blocked (fenced).
    pub fn is_unfenced_master(&self) -> bool {
        self.role == Role::Master && !self.is_fenced
    }

    /// Whether the node has no keys. Kvrocks does not count them, but may log one entry of its own when it starts.
    pub fn is_empty(&self) -> bool {
        self.lineage.as_ref().map_or(self.sequence <= 1, |it| it.keys == 0)
    }

    /// Creates the probe of a healthy node that has no id, with defaults for all other fields.
    pub fn new(cluster_state: ClusterState, role: Role, sequence: u64) -> Self {
        Self {
            id: None,
            cluster_state,
            role,
            is_linked: role == Role::Slave,
            has_other_link: false,
            last_contact_s: None,
            sequence,
            last_write: None,
            process: None,
            release: None,
            lineage: None,
            storage: None,
            write_refusal: None,
            needs_trial_write: false,
            is_cluster_down: false,
            is_alone: false,
            is_barred: false,
            is_held: false,
            is_withholding: false,
            is_sending_copy: false,
            is_announced: true,
            priority: None,
            follows: None,
            replicas: vec![],
            is_fenced: false,
            is_quarantined: false,
            set_tag: None,
            sentinels: 0,
        }
    }

    /// The sequence number that a replica must reach to have all of this node's writes.
    pub fn written(&self) -> u64 {
        self.last_write.unwrap_or(self.sequence)
    }

    /// Whether the sequence numbers of both probes belong to the same replication history. Kvrocks has no history ids,
    /// so for Kvrocks this is always true.
    pub fn shares_history_with(&self, other: &Self) -> bool {
        let both = self.lineage.as_ref().zip(other.lineage.as_ref());
        both.is_none_or(|(ours, theirs)| ours.id == theirs.id)
    }

    /// Whether this replica has all writes of its master. After a restart of the master, this is false until the
    /// replica has resynchronised, because their offsets cannot be compared before that.
    pub fn has_caught_up_with(&self, master: &Self) -> bool {
        self.shares_history_with(master) && self.sequence >= master.sequence
    }
}

/// Counters of a Redis or Valkey process's activity since it loaded its data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SinceStart {
    /// How many write commands the process has executed.
    pub writes: u64,
    /// How many of the executed write commands may have removed a key.
    pub removals: u64,
    /// How many of the executed write commands may have changed several keys.
    pub wide_writes: u64,
    /// How many Pub/Sub messages the process has published. Messages are replicated, but not written to any file.
    pub messages: u64,
    /// How many keys have expired or were evicted.
    pub dropped_keys: u64,
    /// Whether a replica has synchronised with this process.
    pub was_followed: bool,
}

/// The replication history of a Redis or Valkey node. Sequence numbers can be compared only within one history, and
/// a master starts a new one whenever it starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// The replication id that identifies the history of the node's data.
    pub id: String,
    /// The id of the earlier replication history that this one continues, and the sequence number up to which the node
    /// has that earlier history.
    pub parent: Option<(String, u64)>,
    /// The number of keys on the node.
    pub keys: u64,
    /// How many of the node's keys have a time to live.
    pub expiring: u64,
    /// Whether the node has an append-only file. A node that restarts from that file loses its replication id, because
    /// the file does not store it.
    pub is_logged: bool,
    /// The size of the append-only file; `None` if the file is about to be rewritten. Between rewrites, the size only
    /// grows.
    pub log_bytes: Option<u64>,
    /// The size of the append-only file's base (`aof_base_size`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_bytes: Option<u64>,
    /// How many writes the node's last snapshot lacks.
    pub unsaved: u64,
}

impl Lineage {
    /// An append-only file begins with a snapshot, called its base. A base of up to this many bytes is assumed to hold
    /// no keys, and is subtracted from the reported file size. A server may count the base only after a restart.
    /// Subtracting it keeps the sizes before and after comparable.
    pub const EMPTY_BASE_BYTES: u64 = 128;

    /// Compares the size of the append-only file after a restart with its size in `earlier`, from before the restart.
    /// Returns the growth in bytes, which is negative if the file has shrunk.
    pub fn log_growth(&self, earlier: &Self) -> Option<i64> {
        // Make the two sizes of the append-only file comparable. `log_bytes` includes the file's base (its initial
        // snapshot), unless the base is too small to hold keys. Until it restarts, a server counts writes made during a
        // rewrite as part of the base. So the earlier size may include the base while the current size does not. If so,
        // add the base to the current size.
        let was_counted = earlier.base_bytes > Some(Self::EMPTY_BASE_BYTES);
        let left_out = self.base_bytes.filter(|it| was_counted && *it <= Self::EMPTY_BASE_BYTES);
        (i128::from(self.log_bytes?) + i128::from(left_out.unwrap_or(0))
            - i128::from(earlier.log_bytes?))
        .try_into()
        .ok()
    }

    /// Whether two nodes have the same replication history, at least up to a failover.
    pub fn is_related_to(&self, other: &Self) -> bool {
        self.ids().any(|ours| other.ids().any(|theirs| ours == theirs))
    }

    /// The id of this history, followed by the id of the history that it continues.
    pub fn ids(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.id).chain(self.parent.iter().map(|(id, _)| id))
    }

    /// If this replication history has branched off the history `earlier`, the sequence number up to which the two are
    /// the same. Otherwise 0.
    pub fn continues_up_to(&self, earlier: &Self) -> u64 {
        self.fork_from(earlier).unwrap_or(0)
    }

    /// The sequence number at which this history has branched off `earlier`, if it has.
    pub(crate) fn fork_from(&self, earlier: &Self) -> Option<u64> {
        self.parent.as_ref().filter(|(id, _)| *id == earlier.id).map(|(_, at)| *at)
    }

    /// The number of the node's keys that have no time to live.
    pub fn lasting_keys(&self) -> u64 {
        self.keys.saturating_sub(self.expiring)
    }
}

/// Why a node refuses writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteRefusal {
    /// The server's error text, or the cause that its `INFO` shows.
    pub reason: Message,
    /// Whether the node's own storage is the cause. If not, a promoted replica would refuse writes too.
    pub is_storage: bool,
}

/// One node as another node (or the node itself) reports it in `CLUSTER NODES`. Used only for servers that monitor one
/// another through gossip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The id of the node that this entry describes.
    pub id: NodeId,
    /// The peer's address; `None` if another server answers there.
    pub addr: Option<NodeAddr>,
    /// The host name that the peer announces, with its port.
    pub name: Option<NodeAddr>,
    /// Whether the peer does not answer the reporting node.
    pub is_failing: bool,
    /// Whether a majority of the masters agrees that the peer is down, so that its replicas may hold an election.
    pub has_failed: bool,
    /// When the reporting node sent the ping that the peer has not answered yet, in milliseconds by the reporting
    /// node's clock.
    pub pinged_ms: Option<u64>,
    /// Whether the operator has set `cluster-replica-no-failover` on the peer.
    pub is_barred: bool,
    /// The slots that the peer serves, as far as the reporting node knows.
    pub slots: SlotSet,
    /// The configuration epoch of the peer's claim on its slots. The claim with the highest epoch wins.
    pub epoch: u64,
}

/// The load of a node. A value is `None` if the server does not count it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Statistics {
    /// The current rate of commands per second.
    pub ops_per_second: Option<f64>,
    /// The number of commands since the server started.
    pub commands: Option<u64>,
    /// Bytes of memory in use.
    pub memory_used: Option<u64>,
    /// The node's memory limit, in bytes.
    pub memory_limit: Option<u64>,
    /// The node's `maxmemory-policy`.
    pub eviction_policy: Option<String>,
    /// Bytes of disk in use.
    pub disk_used: Option<u64>,
    /// Bytes of disk in total.
    pub disk_total: Option<u64>,
    /// The number of keys. For Kvrocks this is RocksDB's estimate.
    pub keys: Option<u64>,
    /// The size of the keys and their values, in bytes.
    pub data_bytes: Option<u64>,
}

/// The load of one slot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SlotStatistics {
    pub slot: u16,
    /// The number of keys.
    pub keys: u64,
    /// The memory that the keys take.
    pub bytes: Option<u64>,
    /// CPU time spent on the slot's commands since the server started, in microseconds.
    pub cpu_usec: Option<u64>,
    /// Network bytes of the slot's commands and their answers since the server started.
    pub network_bytes: Option<u64>,
}
