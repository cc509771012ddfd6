//! The embedded DNS servers of the group. Each member sends the queries to its own.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::Member;
use portolan_dns::{LineCode, ZoneName};
use portolan_types::{MemberId, Message, ToMessage as _, message};
use serde::de::DeserializeOwned;

use crate::clients::Client;
use crate::query::{self, AddressQuery, PATIENCE, Reply};
use crate::servers::{Endpoint, Problem, Server, Servers};

const CLIENTS: &str = "verify/clients";
const ASK: &str = "verify/ask";
/// Enough for the round trip to another city.
const ROUND_TRIP: Duration = Duration::from_secs(2);

/// An address on each line.
type LineClients = BTreeMap<LineCode, IpAddr>;

/// The embedded DNS server of this member.
#[derive(Clone)]
pub struct OwnServer {
    /// The address that it listens on.
    pub address: SocketAddr,
    /// An address on each line, by its current lists.
    pub clients: Arc<dyn Fn() -> LineClients + Send + Sync>,
}

/// The servers of all members.
pub(crate) struct Members {
    member: Member,
    own: Option<OwnServer>,
}

impl Members {
    /// Also answers the questions of other members.
    pub(crate) fn new(member: Member, own: Option<OwnServer>) -> Self {
        let shared = own.clone();
        member.on_ask(CLIENTS, move |_| {
            let clients = shared.as_ref().map(|own| (own.clients)());
            async move { serde_json::to_vec(&clients).unwrap_or_default() }
        });
        let address = own.as_ref().map(|own| own.address);
        member.on_ask(ASK, move |question| async move {
            let reply = match serde_json::from_slice(&question) {
                Ok(question) => ask_own(address, &question).await,
                Err(error) => Err(Message::verbatim(error)),
            };
            portolan_types::messages::json::answer(&reply)
        });
        Self { member, own }
    }

    /// The members that answer DNS queries. A silent member is a trouble of the group, so it counts only if no other
    /// one serves.
    pub(crate) async fn find(&self, zone: &ZoneName) -> Servers {
        let ids = self.member.addresses().into_keys();
        let asked = ids.map(|id| async move { (id, self.clients(id).await) });
        let (mut found, mut silent) = (Servers::default(), None);
        for (id, clients) in join_all(asked).await {
            match clients {
                Ok(clients) => found.servers.extend(clients.map(|it| server(id, it))),
                Err(why) => silent = Some(why),
            }
        }
        if found.servers.is_empty() {
            found.problems.push(match silent {
                Some(why) => Problem::Unknown(message!("verify-no-member-responds-serves", "no member that responds serves it: {why}")),
                None => Problem::Unserved(message!("verify-zone-belongs-provider-local-no", "the zone {zone} belongs to the provider `local`, and no member answers DNS queries; set \
                     `dns.listen` on one at least")),
            });
        }
        found
    }

    pub(crate) async fn ask(
        &self,
        id: MemberId,
        question: &AddressQuery,
    ) -> Result<Reply, Message> {
        if id == self.member.id() {
            return ask_own(self.own.as_ref().map(|own| own.address), question).await;
        }
        let question = serde_json::to_vec(question).map_err(|error| error.to_message())?;
        self.call(id, ASK, question).await?
    }

    async fn clients(&self, id: MemberId) -> Result<Option<LineClients>, Message> {
        match id == self.member.id() {
            true => Ok(self.own.as_ref().map(|own| (own.clients)())),
            false => self.call(id, CLIENTS, Vec::new()).await,
        }
    }

    async fn call<T: DeserializeOwned>(
        &self,
        id: MemberId,
        topic: &'static str,
        question: Vec<u8>,
    ) -> Result<T, Message> {
        let answer = self.member.ask(id, topic, question, PATIENCE + ROUND_TRIP);
        let answer = answer.await.map_err(|error| error.to_message())?;
        serde_json::from_slice(&answer)
            .map_err(|_| message!("verify-member-cannot-tell-yet", "member {id} cannot tell yet"))
    }
}

fn server(id: MemberId, clients: LineClients) -> Server {
    let client = |(line, address): (LineCode, IpAddr)| (line, Client::certain(address.into()));
    Server {
        name: message!("verify-member", "member {id}"),
        endpoint: Endpoint::Member(id),
        is_delegated: false,
        clients: clients.into_iter().map(client).collect(),
    }
}

async fn ask_own(address: Option<SocketAddr>, question: &AddressQuery) -> Result<Reply, Message> {
    let mut address = address
        .ok_or(message!("verify-no-dns-server-any-more", "it has no DNS server any more"))?;
    match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    query::ask(address, question).await
}
