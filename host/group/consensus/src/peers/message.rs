//! The requests and replies between members.
//!
//! postcard encodes fields in order and variants by their position. So a message must never change, and enums may only
//! grow at their ends. A new form of a message gets its own kind, which is sent only if both members speak a protocol
//! version that has it.

use std::collections::BTreeSet;
use std::sync::Arc;

use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteResponse,
};
use portolan_store::raft::{SnapshotMeta, TypeConfig, Vote};
use portolan_store::{Boot, Chunk, ClusterId, Incarnation, MemberId, Revision, Txn};
use portolan_types::{Message, message};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::raft_messages::{AppendReply, RequestVote};
use crate::error::Error;
use crate::membership::change::MembershipChange;
use crate::upgrade::Versions;

/// A request between members, with the type of its reply.
pub(crate) trait PeerRequest: Serialize + DeserializeOwned + Send {
    type Reply: Serialize + DeserializeOwned + Send;
    /// The frame's kind. Never reused for another message.
    const KIND: u8;
    /// The message's name in metrics and errors.
    const NAME: &'static str;
}

macro_rules! messages {
    ($($message:ty => $reply:ty, $kind:literal, $name:literal;)*) => {
        $(impl PeerRequest for $message {
            type Reply = $reply;
            const KIND: u8 = $kind;
            const NAME: &'static str = $name;
        })*

        /// The names of all types of request that members send to one another.
        #[cfg(test)]
        pub(crate) const NAMES: &[&str] = &[$($name),*];
    };
}

messages! {
    Hello => HelloReply, 1, "hello";
    AppendEntriesRequest<TypeConfig> => AppendReply, 2, "append";
    RequestVote => VoteResponse<TypeConfig>, 3, "vote";
    PreVote => VoteResponse<TypeConfig>, 4, "pre-vote";
    TransferLeaderRequest<TypeConfig> => TransferLeaderResponse<TypeConfig>, 5, "transfer-leader";
    SnapshotChunk => (), 6, "snapshot-piece";
    InstallSnapshot => SnapshotResponse<TypeConfig>, 7, "install-snapshot";
    PullSnapshot => PulledChunk, 8, "pull-snapshot";
    Forward => ForwardReply, 9, "forward";
    Join => JoinReply, 10, "join";
    Welcome => (), 11, "welcome";
    RpcRequest => Vec<u8>, 12, "ask";
}

/// The first message of every connection: who sends it, and which member it expects.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// The sending member; `None` if the sender has no id yet.
    pub from: Option<PeerIdentity>,
    /// The sender's group; none if it belongs to none.
    pub cluster: Option<ClusterId>,
    /// The member that the sender expects to reach; `None` if the sender does not know.
    pub to: Option<MemberId>,
    /// The id of the data directory that the sender expects the receiver to have; none if the sender does not know.
    pub incarnation: Option<Incarnation>,
    #[serde(with = "as_json")]
    pub versions: Versions,
}

/// The id and address with which a member introduces itself to another member.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PeerIdentity {
    pub id: MemberId,
    /// The `host:port` at which the member is reached.
    pub addr: String,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct HelloReply {
    pub id: MemberId,
    pub cluster: Option<ClusterId>,
    pub incarnation: Incarnation,
    /// The protocol that the connection speaks from now on.
    pub protocol: u8,
    #[serde(with = "as_json")]
    pub versions: Versions,
}

/// Serialises a field as a JSON string, so that later releases can add fields to it.
mod as_json {
    use serde::de::{DeserializeOwned, Error as _};
    use serde::ser::Error as _;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<T: Serialize, S: Serializer>(
        value: &T,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let json = serde_json::to_string(value).map_err(S::Error::custom)?;
        json.serialize(serializer)
    }

    pub(super) fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<T, D::Error> {
        let json = String::deserialize(deserializer)?;
        serde_json::from_str(&json).map_err(D::Error::custom)
    }
}

/// Asks whether the member would vote for this one, before a real election (Raft thesis §9.6).
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PreVote(pub RequestVote);

/// A chunk of the snapshot that the leader sends. The chunks are sent in order.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct SnapshotChunk {
    /// Distinguishes the chunks of one snapshot from those of another on the same connection.
    pub transfer: u64,
    pub chunk: Chunk,
}

/// All chunks were sent: install the snapshot.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct InstallSnapshot {
    pub transfer: u64,
    pub vote: Vote,
    pub meta: SnapshotMeta,
}

/// A request to another member for a snapshot of the store, chunk by chunk, so that this member can rebuild its lost
/// checkpoint.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PullSnapshot {
    /// True to ask for the first chunk of a new snapshot.
    pub restart: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PulledChunk {
    pub meta: SnapshotMeta,
    /// The next chunk of the snapshot; `None` after the last one.
    pub chunk: Option<Chunk>,
}

/// A request that only the leader can carry out.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Forward {
    Write(Arc<Txn>),
    /// Asks for the read index: the entry that a member must have applied to read everything that is acknowledged now.
    ReadIndex,
    AddLearner {
        id: MemberId,
        addr: String,
    },
    /// Adds a learner and makes it a voter once it has caught up.
    AddVoter {
        id: MemberId,
        addr: String,
    },
    ChangeMembership(BTreeSet<MemberId>),
    RemoveMember(MemberId),
    /// Makes a learner a voter.
    Promote(MemberId),
    /// Makes a voter a learner.
    Demote(MemberId),
    SetAddress {
        id: MemberId,
        addr: String,
        /// Identifies the sending process if a member requests the change of its own address; `None` if an operator
        /// requests it.
        by: Option<Process>,
    },
    /// Hands leadership over, to the given member if there is one.
    HandOver(Option<MemberId>),
}

/// Identifies one run of a member's daemon: the id of its data directory, and an id that changes at every start.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Process {
    pub incarnation: Incarnation,
    pub boot: Boot,
}

impl Forward {
    pub(crate) fn name(&self) -> Message {
        match self {
            Forward::Write(_) => message!("group-write", "the write"),
            Forward::ReadIndex => message!("group-read", "the read"),
            Forward::AddLearner { .. } | Forward::AddVoter { .. } => {
                message!("group-adding-member", "adding the member")
            }
            Forward::ChangeMembership(_)
            | Forward::RemoveMember(_)
            | Forward::Promote(_)
            | Forward::Demote(_) => message!("group-membership-change", "the membership change"),
            Forward::SetAddress { .. } => {
                message!("group-change-of-address", "the change of address")
            }
            Forward::HandOver(_) => message!("group-handover", "the handover"),
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum ForwardReply {
    Written(Revision),
    ReadIndex(u64),
    Membership(MembershipChange),
    /// The leader has transferred leadership to the given member. That completes a forwarded request for this transfer.
    /// Any other request is not done yet, and must go to the new leader.
    HandedOver(MemberId),
}

/// A request from a crate that is built on the store to the same crate on another member ([`crate::Member::ask`]).
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RpcRequest {
    pub topic: String,
    pub body: Vec<u8>,
}

impl RpcRequest {
    pub(crate) fn new(topic: &str, body: Vec<u8>) -> Self {
        let topic = topic.to_owned();
        Self { topic, body }
    }
}

/// Asks a group to accept this member. The reply has the id and the cluster key that the member needs before it is
/// added.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Join {
    /// The member id that is asked for; `None` for the next free id.
    pub id: Option<MemberId>,
    pub addr: String,
    pub incarnation: Incarnation,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct JoinReply {
    pub id: MemberId,
    pub cluster: ClusterId,
    pub key: Vec<u8>,
}

/// Gives the group's id and key to a standby (a daemon that waits to be added), before the group adds it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Welcome {
    pub cluster: ClusterId,
    pub key: Vec<u8>,
}

/// The answer to a message.
pub(crate) type Answer<M> = Result<<M as PeerRequest>::Reply, Error>;
