//! Detection by reflectors: name servers that answer a certain name with the address of the client.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use hickory_proto::op::{Message as DnsMessage, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use portolan_dns::Family;
use portolan_outbound::exchange_from;
use portolan_types::{Message, message};
use tokio::time::timeout;

use super::Asking;
use super::admissible::admissible;
use super::agree::agree;
use super::error::{Failure, SourceAnswer};
use super::method::{AddressRecord, ByDns, Reflector};

/// Asks name servers that answer with the client's address, and returns the address on which two of them agree.
pub(super) async fn detect(asking: &Asking<'_>, by: &ByDns) -> Result<IpAddr, Failure> {
    let (reflectors, patience) = (by.reflectors(), asking.detector.timeout);
    agree(&reflectors, |reflector| async move {
        let answer = match timeout(patience, ask(asking, reflector)).await {
            Ok(answer) => answer,
            Err(_) => Err(message!(
                "dial-no-answer-within-ms",
                "no answer within {ms} ms",
                ms = patience.as_millis()
            )),
        };
        SourceAnswer { source: Message::verbatim(reflector), answer }
    })
    .await
}

async fn ask(asking: &Asking<'_>, reflector: &Reflector) -> Result<IpAddr, Message> {
    let (family, patience) = (asking.family, asking.detector.timeout);
    let (host, port) = reflector.host_and_port()?;
    let first = asking.resolve(host).await?.into_iter().next();
    let server = SocketAddr::new(
        first.ok_or(message!("check-has-no-address", "{host} has no address"))?,
        port,
    );
    let mut name = Name::from_ascii(&reflector.name).map_err(Message::verbatim)?;
    // Mark the name as fully qualified, as it is in the response: names with and without the final dot do not compare
    // equal.
    name.set_fqdn(true);
    let rtype = match (reflector.record, family) {
        (AddressRecord::Txt, _) => RecordType::TXT,
        (AddressRecord::Address, Family::Ipv4) => RecordType::A,
        (AddressRecord::Address, Family::Ipv6) => RecordType::AAAA,
    };
    let mut query = DnsMessage::query();
    query.metadata.recursion_desired = true;
    query.add_query(Query::query(name, rtype));
    let response = exchange_from(&asking.egress, server, &query, patience).await?;
    let code = response.metadata.response_code;
    if code != ResponseCode::NoError {
        return Err(message!("check-it-answers", "it answers {code}"));
    }
    admissible(only_answer(&response, family)?, asking.allow_private)
}

/// The only address in the answer section. A TXT record counts only if its whole text is an address, because Google
/// adds a second TXT record with the client's subnet if a resolver is in between.
fn only_answer(response: &DnsMessage, family: Family) -> Result<IpAddr, Message> {
    let found: BTreeSet<IpAddr> = response
        .answers
        .iter()
        .filter_map(|record| match &record.data {
            RData::A(address) => Some(IpAddr::V4(address.0)),
            RData::AAAA(address) => Some(IpAddr::V6(address.0)),
            RData::TXT(text) => {
                std::str::from_utf8(&text.txt_data.concat()).ok().and_then(|text| text.parse().ok())
            }
            _ => None,
        })
        .filter(|address| Family::of(*address) == family)
        .collect();
    let mut found = found.into_iter();
    match (found.next(), found.next()) {
        (Some(address), None) => Ok(address),
        (None, _) => {
            Err(message!("check-answer-holds-no-address", "its answer holds no {family} address"))
        }
        (Some(first), Some(second)) => {
            Err(message!("check-it-answers-both-and", "it answers both {first} and {second}"))
        }
    }
}
