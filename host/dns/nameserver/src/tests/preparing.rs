//! Tests that a cached response equals a freshly built one.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query};
use hickory_proto::rr::rdata::opt::EdnsOption;
use hickory_proto::rr::{LowerName, Name, RecordType};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::fixtures::{add_zone, shown, sign};
use crate::catalog::Catalog;
use crate::lines::Lines;
use crate::prepared::Responses;
use crate::respond::{AnswerSources, Response, Transport, respond};
use crate::server_keys::ServerKeys;

const LONGEST: u16 = 1232;

/// A signed zone, and the keys of its server.
fn catalog(sets: &[&str]) -> (Arc<Catalog>, ServerKeys) {
    let mut catalog = Catalog::default();
    add_zone(&mut catalog, "example.com", sets);
    let keys = sign(&mut catalog);
    (Arc::new(catalog), keys)
}

fn query(name: &str, rtype: RecordType) -> Message {
    let mut message = Message::new(4711, MessageType::Query, OpCode::Query);
    let name = Name::from_ascii(format!("{name}exAmple.com.")).unwrap();
    message.add_query(Query::query(name, rtype));
    message
}

/// Generates a random query packet. Half of the packets are corrupted.
fn some_packet(random: &mut StdRng) -> Vec<u8> {
    use RecordType::{A, AAAA, ANY, AXFR, DS, HTTPS, MX};
    let names = ["", "www.", "WwW.", "alias.", "some.", "no.", "X.any.", "sub.", "a.sub.", "not"];
    let rtype = *[A, A, A, AAAA, ANY, AXFR, DS, HTTPS, MX].choose(random).unwrap();
    let mut message = query(names.choose(random).unwrap(), rtype);
    message.metadata.recursion_desired = random.random();
    if random.random_bool(0.7) {
        let mut edns = Edns::new();
        edns.set_dnssec_ok(random.random()).set_max_payload(random.random_range(512..900));
        let subnets = [
            "10.1.2.0/24",
            "10.1.2.3/32",
            "192.168.1.0/24",
            "9.0.0.0/9",
            "2001:db8::/56",
            "0.0.0.0/0",
            "::ffff:10.0.0.0/120",
        ];
        let subnet = EdnsOption::Subnet(subnets.choose(random).unwrap().parse().unwrap());
        for option in [EdnsOption::Unknown(10, vec![7; 8]), subnet] {
            if random.random() {
                edns.options_mut().insert(option);
            }
        }
        message.set_edns(edns);
    }
    let mut packet = message.to_vec().unwrap();
    while random.random() {
        let at = random.random_range(0..packet.len());
        match random.random_range(0..8) {
            0 => packet.truncate(at + 1),
            1 => packet.insert(at, 0),
            _ => packet[at] ^= 1 << random.random_range(0..8),
        }
    }
    packet
}

#[test]
fn cached_and_fresh_responses_are_equal() {
    let some: String = (0..40).map(|host| format!(" 198.51.100.{host}")).collect();
    let (catalog, keys) = catalog(&[
        "www A 192.0.2.80",
        "www A@CT 192.0.2.81",
        "www MX 5 mail.example.com",
        "alias CNAME www.example.com",
        "*.any A 192.0.2.82",
        "sub NS ns.sub.example.com",
        "ns.sub A 192.0.2.83",
        &format!("some A{some}"),
    ]);
    let lines = Lines::parse("CT 10.0.0.0/8\nCT 2001:db8::/32").unwrap();
    let sources = AnswerSources { catalog: &catalog, lines: &lines, keys: &keys, dice: 0 };
    let (mut responses, mut out) = (Responses::default(), Vec::new());
    let (mut random, mut compared) = (StdRng::seed_from_u64(1), 0);
    for _ in 0..30_000 {
        let packet = some_packet(&mut random);
        let source = ["10.0.0.1", "::ffff:10.0.0.1", "192.0.2.1"].choose(&mut random);
        let source = source.unwrap().parse().unwrap();
        let mut counted = None;
        let admit = |kind, subject: &LowerName| counted.replace((kind, subject.clone())).is_none();
        let known = (&catalog, &lines, &keys);
        if responses.respond(known, &packet, source, LONGEST, admit, &mut out).is_none() {
            continue;
        }
        let Response::Reply(anew) =
            respond(&sources, &packet, source, Transport::Udp { longest: LONGEST })
        else {
            panic!("{packet:?} gets no such response");
        };
        let [mut short, long] = [&out, &anew.encode()].map(|it| Message::from_vec(it).unwrap());
        if let Some(turn) = short.answers.iter().position(|it| Some(it) == long.answers.first()) {
            let count = long.answers.iter().filter(|it| it.data.ip_addr().is_some()).count();
            short.answers[..count].rotate_left(turn);
        }
        assert_eq!(short, long, "{packet:?}");
        assert!(short.queries[0].name.eq_case(&long.queries[0].name));
        assert_eq!(counted, Some((anew.kind, anew.subject)));
        compared += 1;
    }
    assert!(compared > 10_000, "{compared}");
}

#[test]
fn each_address_comes_first_in_its_turn() {
    let many: String = (0..200).map(|host| format!(" 198.51.100.{host}")).collect();
    let (catalog, keys) = catalog(&[
        "www A 192.0.2.1 192.0.2.2 192.0.2.3",
        "www AAAA 2001:db8::1 2001:db8::2",
        "alias CNAME www.example.com",
        &format!("many A{many}"),
    ]);
    let (mut responses, mut out, lines) = (Responses::default(), Vec::new(), Lines::default());
    let cases = [
        ("www.", RecordType::A, 3),
        ("www.", RecordType::AAAA, 2),
        ("alias.", RecordType::A, 3),
        ("many.", RecordType::A, 200),
    ];
    for ((name, rtype, addresses), is_signed) in
        cases.into_iter().flat_map(|it| [(it, false), (it, true)])
    {
        let mut query = query(name, rtype);
        query.set_edns(Edns::new().set_dnssec_ok(is_signed).set_max_payload(8_000).clone());
        let packet = query.to_vec().unwrap();
        let ask = |_| {
            responses
                .respond(
                    (&catalog, &lines, &keys),
                    &packet,
                    [0; 4].into(),
                    8_000,
                    |_, _| true,
                    &mut out,
                )
                .unwrap();
            let answers = Message::from_vec(&out).unwrap().answers;
            let mut all = answers.iter().filter_map(|it| it.data.ip_addr());
            assert_eq!(all.clone().collect::<BTreeSet<_>>().len(), addresses);
            all.next()
        };
        let firsts: BTreeSet<_> = (0..12).map(ask).collect();
        assert!(firsts.len() >= addresses.min(3), "{name} {rtype}: {firsts:?}");
    }
}

#[test]
fn a_change_shows_at_once_and_weights_select_for_each_query() {
    let (mut responses, mut out) = (Responses::default(), Vec::new());
    let packet = query("www.", RecordType::A).to_vec().unwrap();
    let mut answers = |set| {
        let (catalog, keys) = catalog(&[set]);
        let known = (&catalog, &Lines::default(), &keys);
        let ask = |_| {
            responses
                .respond(known, &packet, IpAddr::from([0; 4]), LONGEST, |_, _| true, &mut out)
                .unwrap();
            shown(&Message::from_vec(&out).unwrap().answers)
        };
        (0..100).map(ask).collect::<BTreeSet<_>>()
    };
    assert!(answers("www A 192.0.2.1").is_disjoint(&answers("www A 192.0.2.2")));
    assert_eq!(answers("www A 1*192.0.2.1 1*192.0.2.2").len(), 2);
}
