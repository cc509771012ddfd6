//! openraft's types, configured for Portolan.

pub mod schema;

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::member_node::MemberNode;
use crate::types::{Key, MemberId, Revision, Space, Txn};

openraft::declare_raft_types!(
    /// The types that this group's Raft works with.
    pub TypeConfig:
        D = Command,
        R = Outcome,
        NodeId = MemberId,
        Node = MemberNode,
);

/// The content of a log entry: a transaction, shared by log cache, replication and state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command(pub Arc<Txn>);

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "txn of {} guards, {} ops", self.0.guards.len(), self.0.ops.len())
    }
}

/// The result of applying a Raft log entry to the store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// All changes were made (or the entry held none).
    Applied,
    /// A key did not have the revision that the transaction required; nothing was changed.
    GuardFailed {
        /// The keyspace of the key whose revision the transaction checked.
        space: Space,
        /// The key whose revision was not the one that the transaction expected.
        key: Key,
        /// The revision that the transaction's guard expected.
        expected: Revision,
        /// The revision found; zero where the key does not exist.
        actual: Revision,
    },
}

/// Names a log entry: its index, and the leader that wrote it.
pub type LogId = openraft::alias::LogIdOf<TypeConfig>;
/// A Raft vote: the term, and the candidate or leader that a member has promised to follow.
pub type Vote = openraft::alias::VoteOf<TypeConfig>;
/// A log entry.
pub type Entry = openraft::alias::EntryOf<TypeConfig>;
/// The content of a log entry.
pub type Payload = openraft::alias::PayloadOf<TypeConfig>;
/// A Raft membership: the voters, the learners and their addresses.
pub type Membership = openraft::Membership<MemberId, MemberNode>;
/// A membership, and the id of the log entry that introduced it.
pub type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
/// The last log entry and the membership that a snapshot reflects.
pub type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
/// Why the Raft core did not write an entry.
pub type ClientWriteError = openraft::errors::ClientWriteError<TypeConfig>;
