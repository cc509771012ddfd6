//! The errors of sharded clusters. Each is a sentence for the user.

use portolan_consensus::documents::{DocumentError, LostRace};
use portolan_engine::{InvalidName, NodeAddr, NodeError, NodeId, SlotRange};
use portolan_types::{ErrorKind, Message, ToMessage};

use crate::names::ClusterRef;

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum ShardsError {
    /// A field of the request is wrong.
    #[error("{at}: {message}")]
    Invalid {
        /// The path of the field in the request, such as `nodes[3]`.
        at: String,
        /// What is wrong with the field, and what to write instead.
        message: Message,
    },
    /// The named namespace, cluster or other object does not exist.
    #[error("the entry does not exist: {0}")]
    #[message("cluster-entry-not-exist", reason)]
    NotFound(Message),
    /// An object of this kind and name already exists.
    #[error("the entry already existed: {0}")]
    #[message("cluster-entry-already-existed", reason)]
    Exists(Message),
    /// The current state does not allow the request. The sentence says what to do first.
    #[error("{0}")]
    Conflict(Message),
    /// The request conflicts with another cluster. Only a client that may read that cluster is told its name.
    #[error("{plain}")]
    OtherCluster {
        /// The other database cluster, with which the request conflicts.
        other: ClusterRef,
        /// A form of this error that does not reveal the name of the conflicting cluster.
        plain: Box<Self>,
        /// A more detailed form of this error, which includes the name of the other cluster involved.
        named: Box<Self>,
    },
    /// The object to delete still contains others, which must be deleted first.
    #[error("{0}")]
    NotEmpty(Message),
    /// A request to a node failed.
    #[error("node {addr}: {error}")]
    #[message("cluster-node")]
    Node {
        /// The address of the node.
        addr: NodeAddr,
        /// The node's error.
        error: NodeError,
    },
    /// A temporary failure: the same request may succeed later.
    #[error("{0}")]
    Unavailable(Message),
    /// A slot balancing policy failed.
    #[error("{0}")]
    Policy(Message),
    /// A password in the store cannot be read.
    #[error("{0}")]
    Secret(Message),
    /// The store failed.
    #[error(transparent)]
    Document(#[from] DocumentError),
}

/// A rule that a cluster's topology breaks.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum TopologyError {
    /// Two shards own these slots. The number is the index of the second shard.
    #[error("slots {0} of shard {1} have another owner too")]
    #[message("cluster-slots-shard-another-owner-too", slots, count)]
    SharedSlots(SlotRange, usize),
    /// This many slots have no owner.
    #[error("{0} slots have no owner")]
    #[message("cluster-slots-no-owner", count)]
    UnownedSlots(u16),
    /// A shard does not have exactly one master. Holds the shard's index and its number of masters.
    #[error("shard {0} has {1} masters")]
    #[message("cluster-shard-has-masters", count, other_count)]
    Masters(usize, usize),
    /// Two nodes have this id.
    #[error("the id {0} appears twice")]
    #[message("cluster-id-appears-twice", id)]
    DuplicateId(NodeId),
    /// Two nodes have this address.
    #[error("the address {0} appears twice")]
    #[message("cluster-address-appears-twice", addr)]
    DuplicateAddress(NodeAddr),
}

impl ShardsError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Invalid { .. } => ErrorKind::Invalid,
            Self::NotFound(_) => ErrorKind::NotFound,
            Self::Exists(_) | Self::Conflict(_) | Self::NotEmpty(_) => ErrorKind::Conflict,
            Self::Unavailable(_) => ErrorKind::Unavailable,
            Self::Policy(_) | Self::Node { .. } => ErrorKind::Provider,
            Self::OtherCluster { plain, .. } => plain.kind(),
            Self::Document(DocumentError::Store(_)) => ErrorKind::Store,
            Self::Secret(_) | Self::Document(_) => ErrorKind::Internal,
        }
    }

    /// An error for the field `at`.
    pub fn invalid(at: impl Into<String>, message: impl Into<Message>) -> Self {
        Self::Invalid { at: at.into(), message: message.into() }
    }

    /// An error for the name in the field `at`.
    pub fn invalid_name(at: &str) -> impl FnOnce(InvalidName) -> Self {
        let at = at.to_owned();
        move |error| Self::invalid(at, error.to_message())
    }

    /// An error from the node at `addr`.
    pub fn node(addr: &NodeAddr) -> impl FnOnce(NodeError) -> Self {
        let addr = addr.clone();
        move |error| Self::Node { addr, error }
    }
}

impl LostRace for ShardsError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Document(error) if error.is_lost_race())
    }
}
