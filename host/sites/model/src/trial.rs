//! The live tests that members run to check a forecast of what a site's loss or move would cause, and the results of
//! those tests.

use std::collections::BTreeSet;
use std::net::IpAddr;

use portolan_types::{MemberId, Message};
use serde::{Deserialize, Serialize};

use crate::evidence::{Grounds, Proof};
use crate::ports::ClusterName;

/// A live test of one precondition for failover, such as whether a replica or a DNS provider is reachable.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Trial {
    /// Pings another member.
    Member(MemberId),
    /// Tests the connection to the HTTP server of a hook (a call that is made when a site is moved). Only a hook that
    /// is marked as a check also gets a request. Such a hook is meant to be called while predicting the loss or move of
    /// a site.
    Hook {
        /// The hook's name.
        name: String,
        revision: u64,
        #[serde(default)]
        is_check: bool,
    },
    /// A live test of a DNS provider: it reads the records of one domain name, and may write a test record.
    Provider {
        binding: String,
        revision: u64,
        /// One of the provider's zones.
        zone: String,
        /// The DNS name of a service, which the test reads at the DNS provider.
        name: String,
    },
    /// Tests a site resource, such as a database that is active at one site. Its plugin reads the resource's state, and
    /// an instance must answer.
    Resource {
        /// The name of the site resource to test.
        name: String,
        revision: u64,
        instance: String,
    },
    /// Runs the health check with this id.
    Check(String),
    /// Tests a standby site that has no health check of its own, by running another site's check against its address.
    Unchecked {
        /// The standby site to test, which has no health check of its own.
        site: String,
        address: IpAddr,
        /// The site whose health check is borrowed to test the standby site, which has no check of its own. `None` if
        /// no site has a usable check.
        like: Option<String>,
    },
    /// Requests the same pages from a standby server and from the active server, and compares the responses.
    Visit(ServerPair),
    /// A test that queries a member's name server for a zone, or connects to its Sentinel port.
    Port {
        /// The member that listens on the port under test. Only other members can test it, because a local connection
        /// proves nothing about the network.
        owner: Option<MemberId>,
        address: String,
        zone: Option<String>,
    },
    /// Tests whether the disk of a replica has room.
    Disk {
        cluster: ClusterName,
        /// The address of the replica.
        node: String,
    },
    /// A dry run that tests whether the database nodes would accept the commands of a failover.
    Commands {
        cluster: ClusterName,
        /// The addresses of the nodes.
        nodes: Vec<String>,
        /// Whether the failover under test is an automatic one. If so, the test fails when automatic failover is
        /// switched off on the testing member.
        is_automatic: bool,
    },
    /// A failover readiness test: checks that a replica receives its master's writes.
    Link {
        cluster: ClusterName,
        /// The address of the replica.
        node: String,
    },
    /// Tests whether a replica could replace its master, by comparing their settings, users, modules, release and
    /// capacity.
    Equality {
        cluster: ClusterName,
        /// The address of the replica.
        node: String,
        /// Whether the replica was the master before its site was evacuated. The test compares the replica with the
        /// current master. For such a replica, it fails only if the replica has too little capacity.
        is_returning: bool,
    },
}

/// A standby web server, and the active server that it would replace for some DNS names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ServerPair {
    /// The sites of the active server and of the standby.
    pub sites: [String; 2],
    /// The addresses of the active server and of the standby.
    pub addresses: [IpAddr; 2],
    /// The port that the health checks of both servers connect to.
    pub port: Option<u16>,
    /// Whether the health check uses TLS. `None` unless it is an HTTP check.
    pub is_secure: Option<bool>,
    /// The names of the services.
    pub hosts: BTreeSet<String>,
    /// The names whose CNAME or ALIAS records lead to one of `hosts`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub aliases: BTreeSet<String>,
}

impl ServerPair {
    /// All names that would move from the active server to the standby.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.hosts.union(&self.aliases)
    }
}

impl Trial {
    /// Whether the test's outcome is the same from any member, so that only the leader has to run it.
    pub fn is_for_leader(&self) -> bool {
        matches!(self, Self::Link { .. } | Self::Equality { .. } | Self::Disk { .. })
    }

    /// The cluster that the trial is about, if any.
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

/// How thoroughly a forecast of a site's loss or move tests the preconditions for failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effort {
    /// Runs only those failover readiness tests that have no recent result.
    Routine,
    /// Reruns the quick failover readiness tests instead of using cached results, except those of DNS providers.
    Afresh,
    /// Reruns all failover readiness tests, including writing a test record at the DNS providers.
    Full,
}

/// The result of one failover readiness test, as run by one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The outcome of a failover readiness test: the tested thing works, it fails, or the test could not tell.
    pub state: Proof,
    /// What was found, as a sentence. A successful test may leave this empty, and the statement that it proves is then
    /// shown.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub reason: Message,
    /// How long ago the failover readiness test was run, in milliseconds. `None` if it was not run.
    pub age_ms: Option<u64>,
    /// Whether the result was stated by the operator, read from a setting, or tested. If left out, the default for this
    /// type of test applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rests_on: Option<Grounds>,
    /// Whether the member gives no result because it has no way to run the test.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub abstains: bool,
    /// What the test had to leave out. Each text continues the words "Portolan cannot know".
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub untested: Vec<Message>,
}

impl Finding {
    /// The result of a test that has just succeeded.
    pub fn proven() -> Self {
        Self::new(Proof::Proven, Message::default())
    }

    /// The result of a test that has just ended.
    pub fn new(state: Proof, reason: Message) -> Self {
        Self {
            state,
            reason,
            age_ms: Some(0),
            rests_on: None,
            abstains: false,
            untested: Vec::new(),
        }
    }

    /// The result of a test that could not be run.
    pub fn untried(reason: impl Into<Message>) -> Self {
        Self { age_ms: None, ..Self::new(Proof::Unproven, reason.into()) }
    }

    /// The result from a member that has no way to run the test. `what` continues the words "Portolan cannot know".
    pub fn unknowable(what: Message) -> Self {
        Self { abstains: true, ..Self::untried(what) }
    }

    /// The result of a test that passes only because the operator has accepted the differences that it found.
    pub fn accepted(what: Message) -> Self {
        Self { rests_on: Some(Grounds::Stated), ..Self::new(Proof::Proven, what) }
    }

    /// This test result, with its age raised by `age_ms`.
    #[must_use]
    pub fn aged(self, age_ms: u64) -> Self {
        Self { age_ms: self.age_ms.map(|it| it + age_ms), ..self }
    }
}
