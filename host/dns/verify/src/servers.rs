//! The interface to the name servers of a zone, over the network or in a simulation.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use async_trait::async_trait;
use portolan_dns::{DomainName, Family, LineCode, ZoneName};
use portolan_types::{MemberId, Message};
use serde_json::{Map, Value};

use crate::clients::Client;
use crate::host_answer::HostAnswer;
use crate::query::{AddressQuery, Reply};
use crate::settings::VerifySettings;

/// Finds and asks name servers.
#[async_trait]
pub trait NameServers: Send + Sync {
    /// Finds the name servers of a zone.
    async fn find(&self, setup: &ZoneSetup<'_>) -> Servers;

    /// Sends an address query to a name server.
    async fn ask(&self, server: &Server, question: &AddressQuery) -> Result<Reply, NoReply>;

    /// Asks a resolver for the addresses of a host name.
    async fn resolve(
        &self,
        host: &DomainName,
        family: Family,
        allow_private: bool,
    ) -> Result<HostAnswer, NoReply>;

    /// Finds the name servers that a zone's parent refers resolvers to, and tries each. Empty for a private zone.
    async fn delegation(&self, _zone: &ZoneName) -> Result<Vec<Delegate>, NoReply> {
        Ok(Vec::new())
    }
}

/// One address of a name server that a zone is delegated to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delegate {
    /// The name in the parent's NS record.
    pub host: String,
    pub address: IpAddr,
    /// Why it does not answer for the zone. `None` if it does.
    pub silence: Option<Message>,
}

/// Why a server cannot be asked: a sentence for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoReply(pub Message);

/// A zone, with the settings of its provider that determine how its name servers are found.
#[derive(Debug, Clone)]
pub struct ZoneSetup<'a> {
    pub zone: &'a ZoneName,
    /// The provider's own settings for verifying the answers of the zone's name servers.
    pub verify: &'a VerifySettings,
    /// The ISP lines that the provider serves as separate DNS views of the zone.
    pub views: Vec<LineCode>,
    /// The plugin's settings. Two of them are read, if they exist: `lines` (networks by line) and `server`.
    pub plugin_settings: &'a Map<String, Value>,
    /// Whether the provider's plugin has permission to send DNS messages to a server. If not, the plugin's setting
    /// `server` must not be taken for the address of a name server.
    pub speaks_dns: bool,
    /// Whether members of this group serve the zone.
    pub is_local: bool,
    /// Whether the members sign the zone with DNSSEC. Its keys are then monitored separately.
    pub is_signed: bool,
    /// The name servers that the members publish in the zone's NS records.
    pub name_servers: Vec<DomainName>,
    /// Whether the zone has services. For a zone without services, no name server outside the group is queried, only
    /// the resolver.
    pub has_services: bool,
}

/// The name servers of a zone, and the problems in finding them.
#[derive(Debug, Clone, Default)]
pub struct Servers {
    /// The name servers that can be queried.
    pub servers: Vec<Server>,
    /// The problems that keep some of the zone's name servers from being queried, or that explain why none were found.
    pub problems: Vec<Problem>,
    /// The ISP lines that the provider serves as DNS views. A view is a separate zone, whose clients do not fall back
    /// to `default`. A test query cannot select a view by client subnet, so views are verified through the provider's
    /// API.
    pub views: BTreeSet<LineCode>,
}

/// A problem that keeps a zone's name servers from being queried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// The zone is broken for clients too: they get no usable answer.
    Unserved(Message),
    /// This member cannot tell whether the zone's clients get usable answers.
    Unknown(Message),
}

/// A name server.
#[derive(Debug, Clone)]
pub struct Server {
    /// The server's name, for messages.
    pub name: Message,
    /// How the server is reached.
    pub endpoint: Endpoint,
    /// Whether the server is listed in the zone's NS records.
    pub is_delegated: bool,
    /// The client subnet with which the server can be queried for each line.
    pub clients: BTreeMap<LineCode, Client>,
}

/// How a server is reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Endpoint {
    /// The server is queried at the first of these addresses that responds.
    Addresses(Vec<SocketAddr>),
    /// The addresses of the primary server that receives the plugin's updates. It may refuse queries from clients by
    /// design.
    Primary(Vec<SocketAddr>),
    /// A member asks its own embedded server, which may listen on loopback.
    Member(MemberId),
}
