//! The port: the name servers of a zone, over the network or in a simulation.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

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
    /// The servers of a zone.
    async fn find(&self, setup: &ZoneSetup<'_>) -> Servers;

    /// Asks a server.
    async fn ask(&self, server: &Server, question: &AddressQuery) -> Result<Reply, NoReply>;

    /// Asks a resolver for the addresses of a host name.
    async fn resolve(
        &self,
        host: &DomainName,
        family: Family,
        allow_private: bool,
    ) -> Result<HostAnswer, NoReply>;
}

/// Why a server cannot be asked: a sentence for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoReply(pub Message);

/// A zone, and what its binding says about its servers.
#[derive(Debug, Clone)]
pub struct ZoneSetup<'a> {
    pub zone: &'a ZoneName,
    /// The binding's own settings for verification.
    pub verify: &'a VerifySettings,
    /// The lines that are views.
    pub views: Vec<LineCode>,
    /// The plugin's settings. Two of them are read, if they exist: `lines` (networks by line) and `server`.
    pub plugin_settings: &'a Map<String, Value>,
    /// Whether the plugin is granted a DNS server. Only then does its setting `server` name one.
    pub speaks_dns: bool,
    /// Whether members of this group serve the zone.
    pub is_local: bool,
    /// Whether they sign it. Its keys have a watch of their own then.
    pub is_signed: bool,
    /// The name servers that they are to publish for it.
    pub name_servers: Vec<DomainName>,
    /// Whether it has services. For other zones only the resolver is asked outside of the group.
    pub has_services: bool,
}

/// The servers of a zone.
#[derive(Debug, Clone, Default)]
pub struct Servers {
    /// Those that can be asked.
    pub servers: Vec<Server>,
    /// Why others cannot, or why there are none.
    pub problems: Vec<Problem>,
    /// The lines that are views. A view is a zone of its own, whose clients do not fall back to `default`. No client
    /// subnet selects it, so it is judged by what the plugin reads from it.
    pub views: BTreeSet<LineCode>,
}

/// What keeps a zone's servers from being asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// Clients find no server either.
    Unserved(Message),
    /// Clients may be served; this member cannot tell.
    Unknown(Message),
}

/// A name server.
#[derive(Debug, Clone)]
pub struct Server {
    /// Its name for people.
    pub name: Message,
    /// How it is reached.
    pub endpoint: Endpoint,
    /// Whether the zone's NS records name it.
    pub is_delegated: bool,
    /// The lines as whose client it can be asked.
    pub clients: BTreeMap<LineCode, Client>,
}

/// How a server is reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Endpoint {
    /// At the first of these addresses that responds.
    Addresses(Vec<SocketAddr>),
    /// The same, but it is the server that takes the plugin's updates. It may refuse clients by design.
    Primary(Vec<SocketAddr>),
    /// A member asks its own embedded server, which may listen on loopback.
    Member(MemberId),
}
