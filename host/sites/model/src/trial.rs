//! What members try for a forecast, and what they find.

use std::collections::BTreeSet;
use std::net::IpAddr;

use portolan_types::{MemberId, Message};
use serde::{Deserialize, Serialize};

use crate::evidence::{Grounds, Proof};
use crate::ports::ClusterName;

/// Something that a member tries.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Trial {
    /// It asks another member.
    Member(MemberId),
    /// It connects to the server of a hook, and sends no request unless the hook is a check.
    Hook {
        /// The hook's name.
        name: String,
        revision: u64,
        #[serde(default)]
        is_check: bool,
    },
    /// It reads a name at a provider, and may write another.
    Provider {
        binding: String,
        revision: u64,
        /// One of its zones.
        zone: String,
        /// The name of a service there.
        name: String,
    },
    /// It has the plugin of a site resource observe it, and looks whether an instance answers.
    Resource {
        /// The resource's name.
        name: String,
        revision: u64,
        instance: String,
    },
    /// It runs the health check with this id.
    Check(String),
    /// It runs the check of one site at an address of another, which has none.
    Unchecked {
        /// The site without a check.
        site: String,
        address: IpAddr,
        /// The site whose check is run, if one has a check that can be.
        like: Option<String>,
    },
    /// It visits a spare and the active server, and compares them.
    Visit(ServerPair),
    /// It asks a name server for a zone, or connects to a Sentinel port.
    Port {
        /// The member that listens there, and may not vouch for itself.
        owner: Option<MemberId>,
        address: String,
        zone: Option<String>,
    },
    /// It finds out whether the disk of a replica has room.
    Disk {
        cluster: ClusterName,
        /// The address of the replica.
        node: String,
    },
    /// It rehearses a failover.
    Commands {
        cluster: ClusterName,
        /// The addresses of the nodes.
        nodes: Vec<String>,
        /// Whether it would have to begin that by itself.
        is_automatic: bool,
    },
    /// It looks whether a replica gets its master's writes.
    Link {
        cluster: ClusterName,
        /// The address of the replica.
        node: String,
    },
    /// It compares a replica with its master.
    Equality {
        cluster: ClusterName,
        /// The address of the replica.
        node: String,
        /// Whether that was the master before, so that only a lack of room speaks against it.
        is_returning: bool,
    },
}

/// A spare, and the server whose place it would take for some names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ServerPair {
    /// The sites of the active server and of the spare.
    pub sites: [String; 2],
    /// Their addresses, in the same order.
    pub addresses: [IpAddr; 2],
    /// The port that their check connects to.
    pub port: Option<u16>,
    /// Whether that check uses TLS, if it is one of HTTP.
    pub is_secure: Option<bool>,
    pub hosts: BTreeSet<String>,
}

impl Trial {
    /// Whether members below feature level 4 do not know it.
    pub fn is_of_level_4(&self) -> bool {
        matches!(self, Self::Visit(_) | Self::Port { .. })
    }

    /// Whether its outcome is the same from any member, so that the leader's is enough.
    pub fn is_for_leader(&self) -> bool {
        matches!(self, Self::Link { .. } | Self::Equality { .. } | Self::Disk { .. })
    }

    /// The cluster that it is about.
    pub fn cluster(&self) -> Option<&str> {
        match self {
            Self::Commands { cluster, .. }
            | Self::Link { cluster, .. }
            | Self::Disk { cluster, .. }
            | Self::Equality { cluster, .. } => Some(cluster),
            _ => None,
        }
    }
}

/// How much is tried for a forecast.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effort {
    /// Only that for which there is no recent evidence.
    Routine,
    /// All but providers, as far as that is quick.
    Afresh,
    /// Providers, too, and with a write.
    Full,
}

/// The outcome of a trial at one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// What it shows.
    pub state: Proof,
    /// What was found, as a sentence. A proof may leave that to the claim of its need.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub reason: Message,
    /// How long ago it was tried; none if it was not.
    pub age_ms: Option<u64>,
    /// Left out if it is what trials of its kind rest on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rests_on: Option<Grounds>,
    /// Whether the member has no way to tell.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub abstains: bool,
}

impl Finding {
    /// Of a trial that has just succeeded.
    pub fn proven() -> Self {
        Self::new(Proof::Proven, Message::default())
    }

    /// Of a trial that has just ended.
    pub fn new(state: Proof, reason: Message) -> Self {
        Self { state, reason, age_ms: Some(0), rests_on: None, abstains: false }
    }

    /// Of a trial that could not be made.
    pub fn untried(reason: impl Into<Message>) -> Self {
        Self { age_ms: None, ..Self::new(Proof::Unproven, reason.into()) }
    }

    /// Of a member that has no way to tell. `what` continues the words "Portolan cannot know".
    pub fn unknowable(what: Message) -> Self {
        Self { abstains: true, ..Self::untried(what) }
    }

    /// Of a trial that holds only because the operator accepts what it has found.
    pub fn accepted(what: Message) -> Self {
        Self { rests_on: Some(Grounds::Stated), ..Self::new(Proof::Proven, what) }
    }

    /// The same, found so long ago.
    #[must_use]
    pub fn aged(self, age_ms: u64) -> Self {
        Self { age_ms: self.age_ms.map(|it| it + age_ms), ..self }
    }
}
