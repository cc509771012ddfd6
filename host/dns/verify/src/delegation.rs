//! Finds the name servers to which the public DNS delegates a zone.

use std::net::{IpAddr, SocketAddr};

use futures_util::future::join_all;
use hickory_proto::op::{Message as DnsMessage, ResponseCode};
use hickory_proto::rr::{RData, RecordType};
use portolan_dns::{DomainName, Family, ZoneName};
use portolan_outbound::exchange;
use portolan_types::{Message, message};

use crate::host_answer::HostAnswer;
use crate::query::{self, PATIENCE, address, record_type, text};
use crate::reserved::is_reserved;
use crate::servers::Problem;
use crate::settings::DNS_PORT;

/// The most name servers of a zone that are queried. The root zone has that many.
const MOST_SERVERS: usize = 13;
/// The most addresses of one name server that are tried.
const MOST_ADDRESSES: usize = 4;
/// How many of the parent zone's name servers are tried.
const PARENTS_TRIED: usize = 2;

/// The resolvers of this machine, or of the configuration.
pub(crate) struct Resolvers<'a> {
    addresses: Vec<SocketAddr>,
    admit: &'a Admit<'a>,
    /// Whether they are also asked for names that the public DNS never delegates.
    know_reserved_names: bool,
}

/// Turns the addresses of a name server into those to dial, or says why it may not be dialled.
type Admit<'a> = dyn Fn(Vec<IpAddr>) -> Result<Vec<SocketAddr>, Message> + Sync + 'a;

impl<'a> Resolvers<'a> {
    /// Uses the configured resolvers, or else reads `/etc/resolv.conf`. The file is read each time, because DHCP
    /// rewrites it.
    pub(crate) async fn new(configured: Option<&[SocketAddr]>, admit: &'a Admit<'a>) -> Self {
        if let Some(configured) = configured {
            let addresses = configured.to_vec();
            return Self { addresses, admit, know_reserved_names: false };
        }
        let file = tokio::fs::read("/etc/resolv.conf").await;
        let file = file.unwrap_or_default();
        let file = String::from_utf8_lossy(&file);
        let listed = file.lines().filter_map(|line| {
            let address = line.strip_prefix("nameserver")?.split_whitespace().next()?;
            Some(SocketAddr::new(address.parse().ok()?, DNS_PORT))
        });
        let addresses = listed.collect();
        Self { addresses, admit, know_reserved_names: false }
    }

    pub(crate) fn for_reserved_names(self, know_reserved_names: bool) -> Self {
        Self { know_reserved_names, ..self }
    }

    /// The name servers that a resolver with an empty cache would ask for a zone, with each of their addresses. The zone's
    /// own NS and address records may say otherwise, so they count only if the parent cannot be asked.
    pub(crate) async fn delegates_of(
        &self,
        zone: &ZoneName,
    ) -> Result<Vec<(String, IpAddr)>, Message> {
        let zone = zone.as_str();
        let response = match self.referral(&self.parent_of(zone).await?.1, zone).await {
            Ok(referral) => referral,
            Err(_) => self.resolve(zone, RecordType::NS).await?,
        };
        let each = servers_in(&response, zone).into_iter().map(|host| async {
            let glue = response.additionals.iter().filter(|it| text(&it.name) == host);
            let mut addresses = Vec::from_iter(glue.filter_map(address));
            if addresses.is_empty() {
                for family in Family::ALL {
                    let answers =
                        self.resolve(&host, record_type(family)).await.map(|it| it.answers);
                    addresses.extend(answers.iter().flatten().filter_map(address));
                }
            }
            addresses.truncate(MOST_ADDRESSES);
            Vec::from_iter(addresses.into_iter().map(move |it| (host.clone(), it)))
        });
        let all = join_all(Vec::from_iter(each)).await.concat();
        match all.is_empty() {
            true => Err(message!(
                "verify-resolver-not-know",
                "the resolver does not know `{name}`",
                name = zone
            )),
            false => Ok(all),
        }
    }

    /// Looks up the host names of a zone's name servers.
    pub(crate) async fn servers_of(&self, zone: &ZoneName) -> Result<Vec<String>, Problem> {
        let zone = zone.as_str();
        let unknown = |why| {
            Problem::Unknown(message!(
                "verify-ns-records-cannot-looked-up",
                "its NS records cannot be looked up: {why}"
            ))
        };
        let response = self.resolve(zone, RecordType::NS).await.map_err(unknown)?;
        let servers = servers_in(&response, zone);
        if !servers.is_empty() {
            return Ok(servers);
        }
        // Look up the parent zone first, as a test of the resolver. If even that lookup fails, the resolver probably
        // has no internet access, so do not report the zone as broken.
        let (parent, its_servers) = self.parent_of(zone).await.map_err(unknown)?;
        let is_a_zone = response
            .authorities
            .iter()
            .any(|it| it.record_type() == RecordType::SOA && text(&it.name) == zone);
        let servers = match response.metadata.response_code {
            ResponseCode::NoError | ResponseCode::NXDomain if !is_a_zone => Vec::new(),
            // The resolver got no answer from the zone's name servers, or they have no NS records. So ask the parent
            // zone for the delegation.
            _ => servers_in(&self.referral(&its_servers, zone).await.map_err(unknown)?, zone),
        };
        match servers.is_empty() {
            false => Ok(servers),
            true => Err(Problem::Unserved(message!(
                "verify-not-delegate-any-name-server",
                "{parent} does not delegate {zone} to any name server; check the domain's registration and its NS \
                 records, or name the servers of a private zone in the provider's `verify.servers`"
            ))),
        }
    }

    /// The addresses of a host, IPv4 first.
    pub(crate) async fn addresses_of(&self, host: &str) -> Result<Vec<SocketAddr>, Message> {
        let mut addresses = Vec::new();
        for family in Family::ALL {
            let response = self.resolve(host, record_type(family)).await?;
            addresses.extend(response.answers.iter().find_map(address));
        }
        match addresses.is_empty() {
            true => Err(message!(
                "verify-resolver-finds-no-address",
                "the resolver finds no address for it"
            )),
            false => (self.admit)(addresses),
        }
    }

    /// Resolves the host name of a site, and returns the first good answer from a resolver.
    pub(crate) async fn host(
        &self,
        host: &DomainName,
        family: Family,
    ) -> Result<HostAnswer, Message> {
        let read = |response| HostAnswer::read(&response, host, family);
        self.ask(host.as_str(), record_type(family), read).await
    }

    /// Whether a resolver says that a host has no address of this family.
    pub(crate) async fn denies(&self, host: &DomainName, family: Family) -> bool {
        let response = self.resolve(host.as_str(), record_type(family)).await;
        response.is_ok_and(|it| {
            let is_known =
                matches!(it.metadata.response_code, ResponseCode::NoError | ResponseCode::NXDomain);
            is_known && it.answers.iter().all(|it| address(it).is_none())
        })
    }

    /// Finds the closest zone above a name, and that zone's name servers.
    pub(crate) async fn parent_of<'n>(
        &self,
        mut name: &'n str,
    ) -> Result<(&'n str, Vec<String>), Message> {
        while let Some((_, above)) = name.split_once('.') {
            let servers = servers_in(&self.resolve(above, RecordType::NS).await?, above);
            if !servers.is_empty() {
                return Ok((above, servers));
            }
            name = above;
        }
        Err(message!("verify-resolver-not-know", "the resolver does not know `{name}`"))
    }

    /// Asks the parent zone's name servers directly for the NS records of a zone.
    async fn referral(&self, parents: &[String], zone: &str) -> Result<DnsMessage, Message> {
        let query = query::message(zone, RecordType::NS)?;
        for parent in parents.iter().take(PARENTS_TRIED) {
            let addresses = self.addresses_of(parent).await.unwrap_or_default();
            for address in addresses {
                let asked = exchange(address, &query, PATIENCE);
                let Ok(response) = asked.await else { continue };
                if !servers_in(&response, zone).is_empty() || response.metadata.authoritative {
                    return Ok(response);
                }
            }
        }
        Err(message!(
            "verify-resolver-fails-parent-zone-servers",
            "the resolver fails, and the parent zone's servers do not respond"
        ))
    }

    async fn resolve(&self, name: &str, rtype: RecordType) -> Result<DnsMessage, Message> {
        if is_reserved(name) && !self.know_reserved_names {
            return Err(message!("verify-is-reserved-name", "{name} is a reserved name"));
        }
        self.ask(name, rtype, Ok).await
    }

    /// Asks one resolver after another, until `read` accepts a response.
    async fn ask<T>(
        &self,
        name: &str,
        rtype: RecordType,
        read: impl Fn(DnsMessage) -> Result<T, Message>,
    ) -> Result<T, Message> {
        self.send(query::message(name, rtype)?, read).await
    }

    /// Sends a query to one resolver after another, until `read` accepts a response.
    pub(crate) async fn send<T>(
        &self,
        mut query: DnsMessage,
        read: impl Fn(DnsMessage) -> Result<T, Message>,
    ) -> Result<T, Message> {
        query.metadata.recursion_desired = true;
        let mut failure =
            message!("verify-no-resolver", "there is no resolver; set `verify.resolvers`");
        for resolver in &self.addresses {
            match exchange(*resolver, &query, PATIENCE).await.and_then(&read) {
                Ok(read) => return Ok(read),
                Err(why) => failure = message!("verify-resolver", "the resolver {resolver}: {why}"),
            }
        }
        Err(failure)
    }
}

/// The targets of a zone's NS records, in an answer or a referral.
fn servers_in(response: &DnsMessage, zone: &str) -> Vec<String> {
    let records = response.answers.iter().chain(&response.authorities);
    let servers = records.filter_map(|record| match &record.data {
        RData::NS(server) if text(&record.name) == zone => Some(text(&server.0)),
        _ => None,
    });
    let mut servers: Vec<String> = servers.collect();
    servers.sort();
    servers.dedup();
    servers.truncate(MOST_SERVERS);
    servers
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use hickory_proto::rr::rdata::{A, NS};
    use hickory_proto::rr::{Name, Record};
    use parking_lot::Mutex;
    use tokio::net::UdpSocket;

    use super::*;

    /// A fake resolver, which also acts as the name server of `cn` for queries without recursion. Its responses follow
    /// RFC 1034 §4.3.2, and are not recorded from a real server.
    fn respond(query: DnsMessage) -> DnsMessage {
        let name = |text: &str| Name::from_ascii(format!("{text}.")).unwrap();
        let ns = |zone, host| Record::from_rdata(name(zone), 60, RData::NS(NS(name(host))));
        let asked = (text(query.queries[0].name()), query.queries[0].query_type());
        let recursive = query.metadata.recursion_desired;
        let mut response = query.into_response();
        match (&*asked.0, asked.1) {
            ("cn", _) => response.answers.push(ns("cn", "a.dns.cn")),
            ("a.dns.cn", RecordType::A) => {
                let address = RData::A(A::new(127, 0, 0, 1));
                response.add_answer(Record::from_rdata(name("a.dns.cn"), 60, address));
            }
            ("shop.cn", _) => response.answers.push(ns("shop.cn", "ns.vendor.cn")),
            ("paused.cn", _) if recursive => {
                response.metadata.response_code = ResponseCode::ServFail
            }
            ("paused.cn", _) => response.authorities.push(ns("paused.cn", "ns.vendor.cn")),
            _ => response.metadata.response_code = ResponseCode::NXDomain,
        }
        response
    }

    #[tokio::test]
    async fn a_zone_is_found_even_if_its_servers_fail_and_reserved_names_are_not_sent() {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        let heard = Arc::new(Mutex::new(Vec::new()));
        let hears = Arc::clone(&heard);
        tokio::spawn(async move {
            let mut buffer = [0; 512];
            while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
                let query = DnsMessage::from_vec(&buffer[..length]).unwrap();
                hears.lock().push(text(query.queries[0].name()));
                let response = respond(query).to_vec().unwrap();
                socket.send_to(&response, client).await.unwrap();
            }
        });
        let admit = |_| Ok(vec![address]);
        let resolvers = Resolvers::new(Some(&[address]), &admit).await;
        let servers_of = async |zone| resolvers.servers_of(&ZoneName::parse(zone).unwrap()).await;

        assert!(matches!(servers_of("shop.test").await, Err(Problem::Unknown(_))));
        assert!(resolvers.addresses_of("ns.example.com").await.is_err());
        assert!(heard.lock().is_empty());
        for zone in ["shop.cn", "paused.cn"] {
            assert_eq!(servers_of(zone).await.unwrap(), ["ns.vendor.cn"]);
        }
        let expired = servers_of("a.expired.cn").await;
        assert!(matches!(expired, Err(Problem::Unserved(why)) if why.starts_with("cn does not")));
        // The test's resolver does not know the parent domain `org` either, so its negative answer does not prove that
        // `shop.org` is missing.
        assert!(matches!(servers_of("shop.org").await, Err(Problem::Unknown(_))));
    }
}
