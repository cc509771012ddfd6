//! Detects faults that make a whole zone unusable although its name servers answer: a DS record that matches no key,
//! and name servers without addresses.

use std::net::SocketAddr;

use futures_util::future::join_all;
use hickory_proto::op::{Message as DnsMessage, ResponseCode};
use hickory_proto::rr::RecordType;
use portolan_dns::{DomainName, Family, ZoneName};
use portolan_dnssec::{Anchors, is_misdated};
use portolan_outbound::exchange;
use portolan_types::{Message, message, now_ms};

use crate::delegation::Resolvers;
use crate::query::{self, AddressQuery, PATIENCE, Reply};
use crate::reserved::is_reserved;
use crate::servers::{Endpoint, NameServers, Problem, Server, ZoneSetup};

/// Builds a query with the CD (checking disabled) flag, so that a validating resolver returns the answer even if it is
/// bogus.
fn unchecked(zone: &ZoneName, rtype: RecordType) -> Result<DnsMessage, Message> {
    let mut query = query::message(zone.as_str(), rtype)?;
    query.metadata.checking_disabled = true;
    if let Some(edns) = &mut query.edns {
        edns.set_dnssec_ok(true);
    }
    Ok(query)
}

fn answered(response: DnsMessage) -> Result<DnsMessage, Message> {
    match response.metadata.response_code {
        ResponseCode::NoError | ResponseCode::NXDomain => Ok(response),
        code => Err(message!("dnssec-it-responds-with", "it responds with `{code}`")),
    }
}

/// For a zone that the members do not sign, returns a problem if validating resolvers would reject its answers. The
/// error says why the zone's DS records could not be looked up.
pub(crate) async fn broken_chain(
    resolvers: &Resolvers<'_>,
    setup: &ZoneSetup<'_>,
    servers: &[Server],
) -> Result<Option<Problem>, Message> {
    let zone = setup.zone;
    let at_parent = resolvers.send(unchecked(zone, RecordType::DS)?, answered).await?;
    let Some(anchors) = Anchors::of(zone, &at_parent) else {
        return Ok(None);
    };
    let query = &unchecked(zone, RecordType::DNSKEY)?;
    let direct = servers.iter().filter_map(|server| match &server.endpoint {
        Endpoint::Addresses(addresses) => Some((server, *addresses.first()?)),
        _ => None,
    });
    let now = (now_ms() / 1_000) as u32;
    let dated = direct.clone().map(|(server, address)| async move {
        signs_misdated(address, zone, now).await.then_some(server)
    });
    if let Some(server) = join_all(Vec::from_iter(dated)).await.into_iter().flatten().next() {
        return Ok(Some(misdated(zone, server)));
    }
    let responses = join_all(direct.map(|(_, address)| exchange(address, query, PATIENCE))).await;
    let mut responses =
        Vec::from_iter(responses.into_iter().flatten().filter(|it| it.metadata.authoritative));
    if responses.is_empty() && !setup.is_local {
        responses.push(resolvers.send(query.clone(), answered).await?);
    }
    let is_broken = setup.is_local || !responses.iter().all(|it| anchors.lead_to(it, now));
    Ok(is_broken.then(|| {
        let tags = anchors.tags();
        Problem::Unserved(message!("verify-parent-ds-key-zone-not", "the parent has a DS for {zone} (key {tags}), but the zone is not signed with that key, so validating \
             resolvers reject all of its answers; have the registrar remove the DS"))
    }))
}

/// Whether a name server's signatures for a zone are expired or not yet valid at `now`, in seconds since 1970.
pub(crate) async fn signs_misdated(server: SocketAddr, zone: &ZoneName, now: u32) -> bool {
    let Ok(query) = unchecked(zone, RecordType::SOA) else { return false };
    exchange(server, &query, PATIENCE).await.is_ok_and(|it| is_misdated(zone, &it, now))
}

pub(crate) fn misdated(zone: &ZoneName, server: &Server) -> Problem {
    Problem::Unserved(message!(
        "verify-signatures-misdated",
        "the signatures of {zone} at {server} have expired or are not valid yet, so validating resolvers reject its answers; check the clocks",
        server = server.name
    ))
}

/// Returns a problem for the first of the zone's name servers that has no address. Host names inside the zone are
/// looked up at the name server `own`, and others at the resolvers.
pub(crate) async fn lost_server(
    network: &impl NameServers,
    resolvers: &Resolvers<'_>,
    setup: &ZoneSetup<'_>,
    own: &Server,
) -> Option<Problem> {
    let is_missing = async |name: &DomainName, family| match name.is_within(setup.zone) {
        true => {
            let (name, subnet) = (name.clone(), None);
            let reply = network.ask(own, &AddressQuery { name, family, subnet }).await;
            matches!(reply, Ok(Reply::Addresses { addresses, .. }) if addresses.is_empty())
        }
        false if is_reserved(name.as_str()) => false,
        false => resolvers.denies(name, family).await,
    };
    for name in &setup.name_servers {
        if is_missing(name, Family::Ipv4).await && is_missing(name, Family::Ipv6).await {
            return Some(Problem::Unknown(message!(
                "verify-zone-name-server-no-address",
                "the zone's name server {name} has no address; give it one, or name other servers in the zone's NS records"
            )));
        }
    }
    None
}
