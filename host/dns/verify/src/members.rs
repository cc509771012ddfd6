//! Queries the embedded DNS servers of the group. Each member forwards the queries to its own server.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::Member;
use portolan_dns::{LineCode, ZoneName};
use portolan_types::{MemberId, Message, ToMessage as _, message, now_ms};
use serde::de::DeserializeOwned;

use crate::clients::Client;
use crate::query::{self, AddressQuery, PATIENCE, Reply};
use crate::servers::{Endpoint, Problem, Server, Servers};
use crate::zone::{misdated, signs_misdated};

const CLIENTS: &str = "verify/clients";
const ASK: &str = "verify/ask";
/// The topic of a request between members that detects clock skew. It asks whether the receiver's DNSSEC signatures for
/// a zone are expired or not yet valid according to the sender's clock.
const MISDATED: &str = "verify/misdated";
/// The time allowed for a request to another member, on top of the DNS timeout. Enough for the round trip to another
/// city.
const ROUND_TRIP: Duration = Duration::from_secs(2);

/// A sample client address for each ISP line.
type LineClients = BTreeMap<LineCode, IpAddr>;

/// The embedded DNS server of this member.
#[derive(Clone)]
pub struct OwnServer {
    /// The address that the DNS server listens on.
    pub address: SocketAddr,
    /// Returns a sample client address for each line, from the server's current line data.
    pub clients: Arc<dyn Fn() -> LineClients + Send + Sync>,
}

/// Access to the embedded DNS servers of all members.
pub(crate) struct Members {
    member: Member,
    own: Option<OwnServer>,
}

impl Members {
    /// Creates the handle through which this member queries the members' embedded DNS servers, and registers the
    /// handlers for other members' requests.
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
        member.on_ask(MISDATED, move |question| async move {
            let is_misdated =
                match address.zip(serde_json::from_slice::<(ZoneName, u32)>(&question).ok()) {
                    Some((address, (zone, now))) => {
                        signs_misdated(reachable(address), &zone, now).await
                    }
                    None => false,
                };
            is_misdated.to_string().into_bytes()
        });
        Self { member, own }
    }

    /// Returns a problem for each other member whose DNSSEC signatures are not valid by this member's clock.
    pub(crate) async fn misdated(&self, zone: &ZoneName, servers: &[Server]) -> Vec<Problem> {
        let question = &serde_json::to_vec(&(zone, (now_ms() / 1_000) as u32)).unwrap_or_default();
        let asked = servers.iter().map(|server| async move {
            let Endpoint::Member(id) = server.endpoint else { return None };
            (id != self.member.id() && self.call(id, MISDATED, question.clone()).await == Ok(true))
                .then(|| misdated(zone, server))
        });
        join_all(Vec::from_iter(asked)).await.into_iter().flatten().collect()
    }

    /// Finds the members that answer DNS queries. An unresponsive member is reported elsewhere, so it is listed as a
    /// problem here only if no other member serves the zone.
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
    let address = address
        .ok_or(message!("verify-no-dns-server-any-more", "it has no DNS server any more"))?;
    query::ask(reachable(address), question).await
}

/// The address at which a member reaches its own DNS server: the listen address, with loopback in place of a wildcard.
fn reachable(mut address: SocketAddr) -> SocketAddr {
    match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    address
}
