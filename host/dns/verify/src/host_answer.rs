//! What a resolver says about the host name of a site.

use std::net::IpAddr;

use hickory_proto::op::{Message as DnsMessage, ResponseCode};
use hickory_proto::rr::RData;
use portolan_dns::{DomainName, Family};
use portolan_types::{Message, message};

use crate::query::{address, text};

/// The most CNAMEs between a host name and its addresses. Resolvers give up at about as many.
const MAX_CHAIN: usize = 16;

/// The addresses of a host name in one family.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostAnswer {
    /// The addresses. Empty if the host has none of this family.
    pub addresses: Vec<IpAddr>,
    /// The CNAME chain that leads to the addresses, starting with the host name.
    pub chain: Vec<String>,
    /// The shortest TTL of the CNAME and address records, in seconds. `None` if there are no records.
    pub ttl: Option<u32>,
}

impl HostAnswer {
    /// Parses a resolver's response. Only records on the CNAME chain from the host name count.
    pub(crate) fn read(
        response: &DnsMessage,
        host: &DomainName,
        family: Family,
    ) -> Result<Self, Message> {
        match response.metadata.response_code {
            ResponseCode::NoError => {}
            ResponseCode::NXDomain => {
                return Err(message!("verify-name-not-exist", "the name does not exist"));
            }
            code => {
                return Err(message!("verify-resolver-answers", "the resolver answers `{code}`"));
            }
        }
        let mut answer = Self::default();
        let mut next = Some(host.to_string());
        while let Some(name) = next.take() {
            if answer.chain.len() > MAX_CHAIN {
                return Err(message!(
                    "verify-loop-more-than-cnames",
                    "it has a loop, or more than {MAX_CHAIN} CNAMEs"
                ));
            }
            for record in response.answers.iter().filter(|it| text(&it.name) == name) {
                match (&record.data, address(record)) {
                    (RData::CNAME(target), _) => next = Some(text(&target.0)),
                    // Resolvers that block a name answer with an unspecified or multicast address.
                    (_, Some(it)) if it.is_unspecified() || it.is_multicast() => {
                        return Err(message!(
                            "verify-not-address-server",
                            "{it} is not the address of a server"
                        ));
                    }
                    (_, Some(it)) if Family::of(it) == family => answer.addresses.push(it),
                    _ => continue,
                }
                answer.ttl = Some(record.ttl.min(answer.ttl.unwrap_or(u32::MAX)));
            }
            answer.chain.push(name);
        }
        Ok(answer)
    }
}

#[cfg(test)]
mod tests {
    use hickory_proto::rr::rdata::CNAME;
    use hickory_proto::rr::{Name, Record};

    use super::*;

    fn read(records: &[(&str, u32, &str)]) -> Result<HostAnswer, Message> {
        let name = |text: &str| Name::from_ascii(format!("{text}.")).unwrap();
        let mut response = DnsMessage::query().into_response();
        for (owner, ttl, content) in records {
            let address = content.parse::<IpAddr>();
            let data = address.map_or_else(|_| RData::CNAME(CNAME(name(content))), RData::from);
            response.add_answer(Record::from_rdata(name(owner), *ttl, data));
        }
        let host = DomainName::parse("a.test").unwrap();
        HostAnswer::read(&response, &host, Family::Ipv4)
    }

    #[test]
    fn only_records_on_the_cname_chain_of_the_host_count() {
        let answer = read(&[
            ("b.test", 60, "192.0.2.1"),
            ("b.test", 1, "2001:db8::1"),
            ("stray.test", 1, "192.0.2.2"),
            ("A.test", 20, "B.test"),
        ]);
        let expected = HostAnswer {
            addresses: vec![[192, 0, 2, 1].into()],
            chain: vec!["a.test".to_owned(), "b.test".to_owned()],
            ttl: Some(20),
        };
        assert_eq!(answer, Ok(expected));
        let circle = read(&[("a.test", 1, "b.test"), ("b.test", 1, "a.test")]);
        assert!(circle.unwrap_err().contains("loop"));
        assert!(read(&[("a.test", 1, "0.0.0.0")]).is_err());
    }
}
