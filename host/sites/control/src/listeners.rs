//! Checks whether clients could still reach a name server and a Sentinel port. Each port is tested from outside, by the
//! other members.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use portolan_dns::{DomainName, Family};
use portolan_site_model::{
    AddressBook, Dependency, DependencyKind, Evidence, Finding, Need, Proof, Trial, address_in,
};
use portolan_types::{MemberId, Message, ToMessage as _, message};
use portolan_verify::{AddressQuery, Reply};
use serde::{Deserialize, Serialize};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(5);

/// Where a member listens for clients.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Listeners {
    pub(crate) sentinel_port: Option<String>,
    #[serde(default)]
    pub(crate) dns_port: Option<SocketAddr>,
}

/// Returns one test query for `zone` per built-in DNS server that would survive a site's loss. `addresses` lists the
/// surviving members.
pub(crate) fn name_servers(
    all: &BTreeMap<MemberId, Listeners>,
    addresses: &BTreeMap<MemberId, String>,
    zone: &str,
) -> Vec<Need> {
    let needs = addresses.iter().filter_map(|(id, own)| {
        let listen = all.get(id)?.dns_port?;
        let address = match listen.ip().is_unspecified() {
            true => format!("{}:{}", own.rsplit_once(':')?.0, listen.port()),
            false => listen.to_string(),
        };
        Some(name_server(Some(*id), address, zone))
    });
    needs.collect()
}

pub(crate) fn name_server(owner: Option<MemberId>, address: String, zone: &str) -> Need {
    Need {
        kind: DependencyKind::NameServers,
        subject: Message::verbatim(zone),
        claim: message!("site-name-server-answers", "the name server {address} answers"),
        trial: Trial::Port { owner, address, zone: Some(zone.to_owned()) },
    }
}

/// Reports whether, after a site's loss, clients of replica sets could still reach some member's Sentinel port to find
/// their masters. `None` if no member has a Sentinel port.
pub(crate) fn discovery(
    all: &BTreeMap<MemberId, Listeners>,
    lost: &BTreeSet<MemberId>,
    (book, site): (&AddressBook, &str),
) -> Option<Evidence> {
    let open =
        Vec::from_iter(all.iter().filter_map(|(id, it)| Some((*id, it.sentinel_port.clone()?))));
    open.first()?;
    let (kind, subject) =
        (DependencyKind::Discovery, message!("site-sentinel-port", "Sentinel port"));
    let left = open.into_iter().filter(|(id, address)| {
        !lost.contains(id) && book.contradiction(&Message::default(), address, site).is_none()
    });
    let needs = Vec::from_iter(left.map(|(id, address)| Need {
        kind,
        subject: subject.clone(),
        claim: message!("site-member-answers-at", "member {id} answers at {address}"),
        trial: Trial::Port { owner: Some(id), address, zone: None },
    }));
    let none_left = needs.is_empty().then(|| {
        Dependency::new(
            kind,
            subject,
            Proof::Failed,
            message!(
                "site-only-members-clients-find-no",
                "only members at {site} have a Sentinel port, so clients would find no master: \
         set `sentinel.listen` on one elsewhere"
            ),
        )
    });
    Some(Evidence { needs, decided: Vec::from_iter(none_left), unknowable: Vec::new() })
}

/// Downgrades a failed test of a name server or Sentinel port to "unproven" if an equivalent server passed its test.
/// Clients may be able to fall back to that server.
pub(crate) fn allow_for_others(tried: &mut [Dependency]) {
    let ports = tried.iter().filter(|it| {
        it.state == Proof::Proven
            && matches!(it.kind, DependencyKind::NameServers | DependencyKind::Discovery)
    });
    let answering = BTreeSet::from_iter(ports.map(|it| (it.kind, it.subject.clone())));
    for it in tried.iter_mut().filter(|it| {
        it.state == Proof::Failed && answering.contains(&(it.kind, it.subject.clone()))
    }) {
        it.state = Proof::Unproven;
    }
}

pub(crate) fn is_loopback(address: &str) -> bool {
    address.starts_with("localhost:") || address_in(address).is_some_and(|it| it.is_loopback())
}

pub(crate) fn untriable(address: &str) -> Finding {
    Finding::unknowable(message!(
        "site-port-untriable",
        "whether clients reach {address}, which no other member can try"
    ))
}

/// Queries the name server at `address` for a zone. Without a zone, only a TCP connection is tested.
pub(crate) async fn try_port(address: &str, zone: Option<&str>) -> Finding {
    let tried = async {
        let Some(zone) = zone else {
            return TcpStream::connect(address).await.map(drop).map_err(|it| it.to_message());
        };
        let question = AddressQuery {
            name: DomainName::parse(zone).map_err(Message::verbatim)?,
            family: Family::Ipv4,
            subnet: None,
        };
        let mut failure = Message::default();
        for server in Vec::from_iter(lookup_host(address).await.map_err(|it| it.to_message())?) {
            match portolan_verify::ask(server, &question).await {
                Ok(Reply::Other(reason)) | Err(reason) => failure = reason,
                Ok(_) => return Ok(()),
            }
        }
        Err(failure)
    };
    let late = |_| {
        Err(message!(
            "dial-no-answer-within-ms",
            "no answer within {ms} ms",
            ms = PATIENCE.as_millis()
        ))
    };
    match timeout(PATIENCE, tried).await.unwrap_or_else(late) {
        Ok(()) => Finding::proven(),
        Err(reason) => Finding::new(
            Proof::Failed,
            message!(
                "site-port-closed",
                "{address} does not answer from outside ({reason}); open it to clients and to the members"
            ),
        ),
    }
}
