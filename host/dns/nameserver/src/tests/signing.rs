//! Tests of the records in signed responses, and of when signatures are made. `tests/blackbox` checks them with real
//! validators.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::RecordType::{self, A, AAAA, CDS, DNSKEY, DS, MX, NSEC, RRSIG, TXT};
use hickory_proto::rr::rdata::opt::{EdnsCode, EdnsOption};
use hickory_proto::rr::{Name, Record};
use hickory_proto::serialize::binary::BinEncodable as _;
use portolan_consensus::ClusterKey;
use portolan_dnssec::NXNAME;

use super::fixtures::{add_zone, sign};
use crate::catalog::Catalog;
use crate::lines::Lines;
use crate::prepared::Responses;
use crate::respond::{AnswerSources, COMPACT_OK, Response, Transport, respond};
use crate::server_keys::ServerKeys;

struct Server {
    catalog: Arc<Catalog>,
    keys: ServerKeys,
    responses: Responses,
}

const CLIENT: [u8; 4] = [192, 0, 2, 1];

impl Server {
    fn new() -> Self {
        let mut catalog = Catalog::default();
        let sets = [
            "www A 192.0.2.80",
            "www AAAA@CT 2001:db8::1",
            "mixed TXT a",
            "mixed CNAME@CT www.example.com",
            "alias CNAME gone.example.com",
            "*.any A 192.0.2.82",
            "open NS ns.open.example.com",
            "open A 192.0.2.84",
            "ns.open A 192.0.2.83",
            "safe NS ns.example.net",
            "safe DS 1 13 99 ab",
            "weighted A 1*192.0.2.1 1*192.0.2.2",
        ];
        add_zone(&mut catalog, "example.com", &sets);
        Self {
            keys: sign(&mut catalog),
            catalog: Arc::new(catalog),
            responses: Responses::default(),
        }
    }

    /// Sends a query through the fast path. `None` if the rate limit suppresses the response.
    fn send(&mut self, query: &Message, is_within_rate: bool) -> Option<Message> {
        let (known, mut out) = ((&self.catalog, &Lines::default(), &self.keys), Vec::new());
        let (packet, source) = (query.to_vec().unwrap(), IpAddr::from(CLIENT));
        self.responses
            .respond(known, &packet, source, 1232, |_, _| is_within_rate, &mut out)
            .unwrap();
        Message::from_vec(&out).ok()
    }

    fn ask(&mut self, name: &str, rtype: RecordType) -> Message {
        self.send(&query(name, rtype), true).unwrap()
    }
}

fn query(name: &str, rtype: RecordType) -> Message {
    let mut message = Message::new(1, MessageType::Query, OpCode::Query);
    let name = Name::from_ascii(format!("{name}example.com.")).unwrap();
    let edns = Edns::new().set_dnssec_ok(true).set_max_payload(1232).clone();
    message.add_query(Query::query(name, rtype)).set_edns(edns);
    message
}

fn with_cookie(mut query: Message, cookie: &[u8]) -> Message {
    let options = query.edns.as_mut().unwrap().options_mut();
    options.insert(EdnsOption::Unknown(10, cookie.into()));
    query
}

/// Summarises DNS records as the list of their types. An NSEC record also shows the type numbers in its bitmap, except
/// those of RRSIG and NSEC.
fn outline(records: &[Record]) -> String {
    let show = |record: &Record| match record.record_type() {
        NSEC => {
            let data = record.data.to_bytes().unwrap();
            // Each NSEC record in these tests has a single bitmap window.
            let end = data.windows(4).position(|it| it == b"com\0").unwrap();
            let bitmap = &data[end + 6..];
            let all =
                (0..bitmap.len() * 8).filter(|bit| bitmap[bit / 8] & (0x80 >> (bit % 8)) != 0);
            format!("NSEC{:?}", Vec::from_iter(all.filter(|it| ![46, 47].contains(it))))
        }
        other => other.to_string(),
    };
    Vec::from_iter(records.iter().map(show)).join(" ")
}

#[test]
fn each_kind_of_answer_has_its_signatures_and_its_proof() {
    let mut server = Server::new();
    let cases = [
        ("www.", A, "A RRSIG", ""),
        ("x.y.any.", A, "A RRSIG", ""),
        ("", DNSKEY, "DNSKEY RRSIG", ""),
        ("", CDS, "", "SOA RRSIG NSEC[2, 6, 48, 60] RRSIG"),
        // The NSEC record also lists types that exist only on another ISP line, except the type that was queried.
        ("www.", MX, "", "SOA RRSIG NSEC[1, 28] RRSIG"),
        ("www.", AAAA, "", "SOA RRSIG NSEC[1] RRSIG"),
        ("mixed.", A, "", "SOA RRSIG NSEC[16, 28] RRSIG"),
        ("x.any.", TXT, "", "SOA RRSIG NSEC[1] RRSIG"),
        ("any.", A, "", "SOA RRSIG NSEC[] RRSIG"),
        ("gone.", A, "", "SOA RRSIG NSEC[128] RRSIG"),
        ("alias.", A, "CNAME RRSIG", "SOA RRSIG NSEC[128] RRSIG"),
        ("alias.", NSEC, "NSEC[5] RRSIG", ""),
        ("alias.", RRSIG, "RRSIG", ""),
        ("a.open.", A, "", "NS NSEC[2] RRSIG"),
        ("open.", DS, "", "SOA RRSIG NSEC[2] RRSIG"),
        ("a.safe.", A, "", "NS DS RRSIG"),
        ("safe.", DS, "DS RRSIG", ""),
    ];
    for (name, rtype, answers, authorities) in cases {
        let response = server.ask(name, rtype);
        assert_eq!(response.metadata.response_code, ResponseCode::NoError, "{name} {rtype}");
        let found = [outline(&response.answers), outline(&response.authorities)];
        assert_eq!(found, [answers, authorities], "{name} {rtype}");
    }
    assert_eq!(server.ask("www.", NXNAME).metadata.response_code, ResponseCode::FormErr);
}

#[test]
fn a_missing_name_is_nxdomain_for_clients_that_do_not_validate_or_know_compact_answers() {
    let mut server = Server::new();
    for (flags, authorities) in [(0, "SOA"), (0x8000 | COMPACT_OK, "SOA RRSIG NSEC[128] RRSIG")] {
        let mut query = query("gone.", A);
        *query.edns.as_mut().unwrap().flags_mut() = flags.into();
        let response = server.send(&query, true).unwrap();
        assert_eq!(response.metadata.response_code, ResponseCode::NXDomain);
        assert_eq!(outline(&response.authorities), authorities);
        assert_eq!(u16::from(*response.edns.unwrap().flags()), flags);
    }
}

#[test]
fn a_signature_is_made_once_and_renewed_days_before_it_ends() {
    let mut server = Server::new();
    let picked: BTreeSet<_> =
        (0..100).map(|_| server.ask("weighted.", A).answers[0].data.ip_addr()).collect();
    assert_eq!((picked.len(), server.keys.signatures.count()), (2, 2));
    for _ in 0..100 {
        server.keys.now += 3_000;
        let data = server.ask("www.", A).answers[1].data.to_bytes().unwrap();
        let [ends, begins] =
            [8, 12].map(|at| u32::from_be_bytes(*data[at..].first_chunk().unwrap()));
        assert!(begins + 86_400 <= server.keys.now && server.keys.now + 2 * 86_400 < ends);
    }
    assert!(server.keys.signatures.count() < 20);
}

#[test]
fn nothing_is_signed_beyond_the_rate_unless_a_cookie_proves_the_client() {
    let mut server = Server::new();
    for (name, rtype) in [("gone.", A), ("www.", MX), ("x.any.", A)] {
        assert!(server.send(&with_cookie(query(name, rtype), &[7; 24]), false).is_none());
    }
    assert_eq!(server.keys.signatures.count(), 0);

    let first = server.send(&with_cookie(query("www.", A), &[7; 8]), true).unwrap();
    let Some(EdnsOption::Unknown(_, cookie)) =
        first.edns.as_ref().unwrap().option(EdnsCode::Cookie)
    else {
        panic!("{first}");
    };
    for name in ["www.", "gone."] {
        assert!(server.send(&with_cookie(query(name, A), cookie), false).is_some());
    }
}

#[test]
fn a_cookie_can_be_asked_for_alone_and_a_malformed_one_is_an_error() {
    let server = Server::new();
    let sources = AnswerSources {
        catalog: &server.catalog,
        lines: &Lines::default(),
        keys: &server.keys,
        dice: 0,
    };
    let mut alone = query("", A);
    alone.queries.clear();
    for (query, length, rcode) in [
        (&alone, 8, ResponseCode::NoError),
        (&alone, 24, ResponseCode::BADCOOKIE),
        (&query("www.", A), 24, ResponseCode::NoError),
        (&query("www.", A), 7, ResponseCode::FormErr),
        (&query("www.", A), 15, ResponseCode::FormErr),
        (&query("www.", A), 41, ResponseCode::FormErr),
    ] {
        let packet = with_cookie(query.clone(), &vec![7; length]).to_vec().unwrap();
        let Response::Reply(reply) = respond(&sources, &packet, CLIENT.into(), Transport::Tcp)
        else {
            panic!("{length}");
        };
        assert_eq!((reply.rcode(), reply.is_proven), (rcode, false), "{length}");
    }
}

#[test]
fn member_answers_servfail_until_it_can_decrypt_the_key() {
    let mut server = Server::new();
    let right = server.keys.cluster.replace(ClusterKey::random());
    assert_eq!(server.ask("www.", A).metadata.response_code, ResponseCode::ServFail);
    server.keys.cluster = right;
    assert_eq!(outline(&server.ask("www.", A).answers), "A RRSIG");
}

#[test]
fn a_zone_below_a_signed_one_is_delegated_also_without_ns_records() {
    let mut server = Server::new();
    let catalog = Arc::make_mut(&mut server.catalog);
    add_zone(catalog, "lab.example.com", &["www A 192.0.2.85"]);
    let denial = server.ask("lab.", DS);
    assert_eq!(denial.metadata.response_code, ResponseCode::NoError);
    let proof = outline(&denial.authorities);
    assert!(proof.contains("NSEC[2]"), "{proof}");
    assert_eq!(outline(&server.ask("www.lab.", A).answers), "A");
}
