//! Asks the name servers of a zone's parent for the zone's DS records. A resolver would answer from its cache, and
//! would hide that a change has reached only some of those servers.

use std::net::SocketAddr;

use async_trait::async_trait;
use futures_util::future::join_all;
use hickory_proto::op::Message as DnsMessage;
use hickory_proto::rr::RecordType;
use portolan_dns::ZoneName;
use portolan_dnssec::{ParentDs, Parents};
use portolan_outbound::exchange;
use portolan_types::{Message, message};

use crate::delegation::Resolvers;
use crate::finder::ServerFinder;
use crate::query::{self, PATIENCE};
use crate::reserved::is_reserved;
use crate::settings::{DNS_PORT, host_and_port};

/// A name server's host name, with its addresses or the reason why none may be contacted.
type Located = (String, Result<Vec<SocketAddr>, Message>);

#[async_trait]
impl Parents for ServerFinder {
    fn check(&self, server: &str) -> Result<(), Message> {
        host_and_port(server).map(drop)
    }

    async fn ds(&self, zone: &ZoneName, servers: &[String]) -> Result<ParentDs, Message> {
        let servers = if servers.is_empty() {
            let admit = |addresses| {
                let admitted = self.admit(addresses, DNS_PORT, false);
                admitted
                    .map_err(|_| message!("verify-no-global-address", "it has no global address"))
            };
            let resolvers = Resolvers::new(self.resolvers.as_deref(), &admit).await;
            in_public_dns(&resolvers, zone).await?
        } else {
            let locate = |it: String| async move { (it.clone(), self.named(&it).await) };
            join_all(servers.iter().cloned().map(locate)).await
        };
        ask_all(zone, servers).await
    }
}

async fn in_public_dns(
    resolvers: &Resolvers<'_>,
    zone: &ZoneName,
) -> Result<Vec<Located>, Message> {
    if is_reserved(zone.as_str()) {
        return Err(message!(
            "verify-reserved-name-no-parent-public",
            "a reserved name has no parent in the public DNS"
        ));
    }
    let (_, hosts) = resolvers.parent_of(zone.as_str()).await?;
    let locate = |it: String| async move { (it.clone(), resolvers.addresses_of(&it).await) };
    Ok(join_all(hosts.into_iter().map(locate)).await)
}

/// Queries all name servers of the parent for the DS records. More than half must answer, so that one dead server does
/// not block a key rollover forever.
async fn ask_all(zone: &ZoneName, servers: Vec<Located>) -> Result<ParentDs, Message> {
    let query = &query::message(zone.as_str(), RecordType::DS)?;
    let ask = |(name, addresses): Located| async move { (name, ask(addresses, query).await) };
    let responses = join_all(servers.into_iter().map(ask)).await;
    let (all, mut found, mut failures) = (responses.len(), ParentDs::default(), Vec::new());
    for (name, response) in responses {
        let added = response.and_then(|response| found.add(zone, &response));
        failures.extend(added.err().map(|why| message!("{name}: {why}")));
    }
    match 2 * failures.len() < all {
        true => Ok(found),
        false => Err(failures.into_iter().next().unwrap_or_default()),
    }
}

async fn ask(
    addresses: Result<Vec<SocketAddr>, Message>,
    query: &DnsMessage,
) -> Result<DnsMessage, Message> {
    let mut failure = None;
    for address in addresses? {
        match exchange(address, query, PATIENCE).await {
            Ok(response) => return Ok(response),
            Err(why) => failure = failure.or(Some(why)),
        }
    }
    Err(failure.unwrap_or_else(|| message!("dns-it-has-no-address", "it has no address")))
}

#[cfg(test)]
mod tests {
    use hickory_proto::rr::rdata::{A, NS};
    use hickory_proto::rr::{Name, RData, Record};
    use tokio::net::UdpSocket;

    use super::*;

    /// Answers a query as a fake resolver and as the fake name servers of the zones `cn` and `hk`. Both zones list the
    /// name server `dead.cn`, which has no address. The responses follow RFC 1034 §4.3.2, and are not recorded from
    /// real servers.
    fn respond(query: DnsMessage) -> DnsMessage {
        let (name, rtype) = (query.queries[0].name.clone(), query.queries[0].query_type);
        let ns = |host| RData::NS(NS(Name::from_ascii(host).unwrap()));
        let datas = match (&*query::text(&name), rtype) {
            ("cn", RecordType::NS) => vec![ns("a.cn."), ns("b.cn."), ns("dead.cn.")],
            ("hk", RecordType::NS) => vec![ns("a.cn."), ns("dead.cn.")],
            ("a.cn" | "b.cn", RecordType::A) => vec![RData::A(A::new(127, 0, 0, 1))],
            _ => Vec::new(),
        };
        let mut response = query.into_response();
        response.metadata.authoritative = rtype == RecordType::DS;
        let record = |data| Record::from_rdata(name.clone(), 60, data);
        response.answers.extend(datas.into_iter().map(record));
        response
    }

    #[tokio::test]
    async fn ds_comes_from_the_closest_parent_if_most_of_its_servers_answer() {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        tokio::spawn(async move {
            let mut buffer = [0; 512];
            while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
                let response = respond(DnsMessage::from_vec(&buffer[..length]).unwrap());
                socket.send_to(&response.to_vec().unwrap(), client).await.unwrap();
            }
        });
        let admit = |_| Ok(vec![address]);
        let resolvers = Resolvers::new(Some(&[address]), &admit).await;
        let ds = async |zone| {
            let zone = ZoneName::parse(zone).unwrap();
            ask_all(&zone, in_public_dns(&resolvers, &zone).await?).await
        };
        assert_ne!(ds("shop.com.cn").await.unwrap(), ParentDs::default());
        assert!(ds("shop.hk").await.unwrap_err().starts_with("dead.cn: "));
        assert!(ds("example.com").await.unwrap_err().contains("reserved"));
    }
}
