//! How the server at a node's address differs from that node.

use portolan_types::{Message, ToMessage, message};

use crate::node::NodeError;

/// Why the server at a node's address does not count as that node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stranger {
    /// It is something else, as the message says.
    Another(Message),
    /// It runs in cluster mode under a new id, has no keys and knows no other node, like a pod without a volume.
    Blank,
    /// It may be the node, and its data is in doubt.
    Doubted(Doubt),
}

impl ToMessage for Stranger {
    fn to_message(&self) -> Message {
        match self {
            Self::Another(reason) => reason.clone(),
            Self::Blank => message!(
                "node-empty-server-answers",
                "an empty server with a new id answers at its address"
            ),
            Self::Doubted(doubt) => doubt.reason(),
        }
    }
}

portolan_types::display_message!(Stranger);

impl NodeError {
    /// The error of a node at whose address something else answers.
    pub fn stranger(reason: Message) -> Self {
        Self::Stranger(Stranger::Another(reason))
    }

    /// The doubt for which an operator has to decide about the server.
    pub fn doubt(&self) -> Option<Doubt> {
        match self {
            Self::Stranger(Stranger::Doubted(doubt)) => Some(*doubt),
            _ => None,
        }
    }

    pub fn is_blank_server(&self) -> bool {
        matches!(self, Self::Stranger(Stranger::Blank))
    }
}

/// Why a server waits for an operator before it counts as the node at its address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Doubt {
    /// The server is somebody else's.
    Foreign,
    /// The server proves nothing, and the node could not have proved itself either.
    Unknown,
    /// The server is the node, but somebody has replaced its files.
    Restored,
    /// Like `Unknown`, for a server in quarantine.
    UnknownAndReadOnly,
    /// Like `Restored`, for a server in quarantine.
    RestoredAndReadOnly,
}

impl Doubt {
    /// Whether the server may be ours, and still takes writes.
    pub fn calls_for_quarantine(self) -> bool {
        matches!(self, Self::Unknown | Self::Restored)
    }

    fn reason(self) -> Message {
        match self {
            Self::Foreign => message!(
                "cluster-server-with-other-data",
                "a server with other data answers at its address, and is left alone; clients may be writing to it"
            ),
            Self::Unknown => message!(
                "cluster-server-with-unknown-data",
                "a server with data of unknown history answers at its address; clients may be writing to it"
            ),
            Self::Restored => message!(
                "cluster-server-with-restored-data",
                "it has started from other files than it had written, as after a restore"
            ),
            Self::UnknownAndReadOnly => message!(
                "cluster-unknown-server-is-read-only",
                "a server with data of unknown history answers at its address; it was made read-only, and keeps its data"
            ),
            Self::RestoredAndReadOnly => message!(
                "cluster-restored-server-is-read-only",
                "it has started from other files than it had written, as after a restore; it was made read-only, and keeps \
                 its data"
            ),
        }
    }
}
