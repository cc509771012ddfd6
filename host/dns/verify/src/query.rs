//! Sends one address query to a name server, and interprets the response.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::{Edns, Message as DnsMessage, Query, ResponseCode};
use hickory_proto::rr::rdata::opt::{EdnsCode, EdnsOption};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use ipnet::IpNet;
use portolan_dns::{DomainName, Family};
use portolan_outbound::{DATAGRAM_BYTES, exchange};
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

/// How long a server may take to respond.
pub(crate) const PATIENCE: Duration = Duration::from_secs(2);

/// A query for the addresses that a client gets for a name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressQuery {
    pub name: DomainName,
    /// Whether to ask for A or AAAA records.
    pub family: Family,
    /// The client's network (RFC 7871). Without it, the server goes by the sender's address.
    pub subnet: Option<IpNet>,
}

/// What a name server responds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The server is authoritative for the name, and answers with addresses.
    Addresses {
        /// The addresses, sorted. Empty if the name has none of this family, or does not exist.
        addresses: Vec<IpAddr>,
        /// Whether the server echoed the client subnet option, and so has understood it.
        echoes_subnet: bool,
    },
    /// The name has a CNAME to this target.
    Alias(String),
    /// The server does not answer for the name. The text says what it sends instead, such as `REFUSED` or
    /// `a referral to …`.
    Other(Message),
}

/// A query for a name and a type.
pub(crate) fn message(name: &str, rtype: RecordType) -> Result<DnsMessage, Message> {
    let name = Name::from_labels(name.split('.').map(str::as_bytes)).map_err(Message::verbatim)?;
    let mut edns = Edns::new();
    edns.set_max_payload(DATAGRAM_BYTES);
    let mut message = DnsMessage::query();
    message.metadata.recursion_desired = false;
    message.add_query(Query::query(name, rtype)).set_edns(edns);
    Ok(message)
}

/// The DNS record type for an address family: A for IPv4, and AAAA for IPv6.
pub(crate) fn record_type(family: Family) -> RecordType {
    match family {
        Family::Ipv4 => RecordType::A,
        Family::Ipv6 => RecordType::AAAA,
    }
}

/// The IP address in an A or AAAA record. `None` for other record types.
pub(crate) fn address(record: &Record) -> Option<IpAddr> {
    match &record.data {
        RData::A(address) => Some(IpAddr::V4(address.0)),
        RData::AAAA(address) => Some(IpAddr::V6(address.0)),
        _ => None,
    }
}

/// Formats a name as Portolan writes it: in lower case, without the final dot.
pub(crate) fn text(name: &Name) -> String {
    let name = name.to_lowercase().to_ascii();
    name.trim_end_matches('.').to_owned()
}

/// Sends an address query to a name server. The error says why there is no usable response.
pub async fn ask(server: SocketAddr, question: &AddressQuery) -> Result<Reply, Message> {
    let mut query = message(question.name.as_str(), record_type(question.family))?;
    if let (Some(edns), Some(subnet)) = (&mut query.edns, question.subnet) {
        let option = EdnsOption::Subnet(subnet.trunc().into());
        edns.options_mut().insert(option);
    }
    reply(&exchange(server, &query, PATIENCE).await?)
}

fn reply(response: &DnsMessage) -> Result<Reply, Message> {
    let head = &response.metadata;
    match head.response_code {
        ResponseCode::NoError | ResponseCode::NXDomain => {}
        ResponseCode::Refused => return Ok(Reply::Other(Message::verbatim("REFUSED"))),
        ResponseCode::ServFail => return Ok(Reply::Other(Message::verbatim("SERVFAIL"))),
        // Treat FORMERR and NOTIMP as a failed query: they concern the form of the query, and say nothing about the
        // zone.
        code @ (ResponseCode::FormErr | ResponseCode::NotImp) => {
            return Err(message!(
                "verify-not-understand-query",
                "it does not understand the query ({code})"
            ));
        }
        code => return Ok(Reply::Other(message!("verify-error", "the error `{code}`"))),
    }
    if !head.authoritative {
        // A non-authoritative response that offers recursion comes from a resolver, not from the name server. Some
        // routers answer all queries on port 53 from their cache.
        if head.recursion_available {
            return Err(message!(
                "verify-resolver-responds-place",
                "a resolver responds in its place"
            ));
        }
        let mut servers = response.authorities.iter();
        let referral = servers.find_map(|record| match &record.data {
            RData::NS(server) => Some(message!(
                "verify-referral-to",
                "a referral to {server}",
                server = text(&server.0)
            )),
            _ => None,
        });
        let other = referral.unwrap_or_else(|| {
            message!("verify-answer-without-authority", "an answer without authority")
        });
        return Ok(Reply::Other(other));
    }
    for record in &response.answers {
        if let RData::CNAME(target) = &record.data {
            return Ok(Reply::Alias(text(&target.0)));
        }
    }
    let mut addresses: Vec<IpAddr> = response.answers.iter().filter_map(address).collect();
    addresses.sort();
    addresses.dedup();
    let edns = response.edns.as_ref();
    Ok(Reply::Addresses {
        addresses,
        echoes_subnet: edns.is_some_and(|it| it.option(EdnsCode::Subnet).is_some()),
    })
}

#[cfg(test)]
mod tests {
    use hickory_proto::rr::rdata::{CNAME, NS};

    use super::*;

    fn reply_with(change: impl FnOnce(&mut DnsMessage)) -> Result<Reply, Message> {
        let query = message("www.example.com", RecordType::A).unwrap();
        let mut response = query.into_response();
        change(&mut response);
        reply(&response)
    }

    #[test]
    fn only_an_authoritative_answer_tells_what_clients_get() {
        let name = || Name::from_ascii("Other.example.net.").unwrap();
        let other = |text: &str| Ok(Reply::Other(Message::verbatim(text)));
        let referral = reply_with(|it| {
            it.add_authority(Record::from_rdata(name(), 60, RData::NS(NS(name()))));
        });
        assert_eq!(referral, other("a referral to other.example.net"));
        let alias = reply_with(|it| {
            it.metadata.authoritative = true;
            it.add_answer(Record::from_rdata(name(), 60, RData::CNAME(CNAME(name()))));
        });
        assert_eq!(alias, Ok(Reply::Alias("other.example.net".to_owned())));
        let intercepted = reply_with(|it| it.metadata.recursion_available = true);
        assert!(intercepted.unwrap_err().contains("a resolver"));
    }
}
