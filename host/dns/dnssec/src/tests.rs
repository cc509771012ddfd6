//! Tests that the signing steps keep a zone valid, whatever a resolver has cached.

use std::collections::{BTreeSet, VecDeque};

use hickory_proto::op::{Message, OpCode};
use hickory_proto::rr::rdata::SOA;
use hickory_proto::rr::{Name, RData, Record, RecordType};
use portolan_consensus::ClusterKey;
use portolan_consensus::documents::{decode, encode};
use portolan_dns::ZoneName;
use portolan_types::TroubleKind;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use crate::SigningPhase::*;
use crate::zone_keys::opaque;
use crate::{ParentDs, ZoneKey, ZoneKeys, ZoneObservation};

/// The TTLs of the zone and of the parent's DS, in seconds. One second is one step of the simulation.
const ZONE_TTL: u32 = 8;
const DS_TTL: u32 = 20;

fn zone() -> ZoneName {
    ZoneName::parse("shop.test").unwrap()
}

fn key() -> ZoneKey {
    ZoneKey::generate(&ClusterKey::random(), &zone(), 0).unwrap()
}

fn seen(second: u64, servers: &[BTreeSet<String>]) -> ZoneObservation {
    let has_any = servers.iter().any(|set| !set.is_empty());
    ZoneObservation {
        now_ms: second * 1_000,
        parent: Ok(ParentDs {
            sets: servers.iter().cloned().collect(),
            ttl: if has_any { DS_TTL } else { 0 },
        }),
        silent: Vec::new(),
        faults: Vec::new(),
        longest_ttl: ZONE_TTL,
    }
}

/// The DS records of a zone's keys, the active one first; none if it is not signed.
fn served(keys: Option<&ZoneKeys>) -> Vec<String> {
    let all = keys.into_iter().flat_map(ZoneKeys::all);
    all.map(|key| key.ds_text(&zone())).collect()
}

/// Simulates an operator who gives random DNSSEC key commands. The registrar copies the zone's CDS records to the
/// parent zone late, and to its second name server later still. One member is sometimes cut off, and keeps serving its
/// old keys.
#[test]
fn whatever_a_resolver_has_cached_validates() {
    let mut passed = BTreeSet::new();
    for seed in 0..8 {
        let mut random = StdRng::seed_from_u64(seed);
        let (mut keys, mut lagging, mut is_cut_off) = (None::<ZoneKeys>, Vec::new(), false);
        let mut parent = [BTreeSet::new(), BTreeSet::new()];
        let (mut cached_zone, mut cached_ds) = (VecDeque::new(), VecDeque::new());
        for second in 0..1_500 {
            match (random.random_range(0..150), &mut keys) {
                (0..10, None) => keys = Some(ZoneKeys::new(key())),
                (0, Some(keys)) => keys.disable(),
                (1..3, Some(keys)) => keys.resume(),
                (3..8, Some(keys)) => drop(keys.roll(&zone(), key())),
                (10..14, _) => is_cut_off = !is_cut_off,
                (20..40, Some(keys)) if keys.phase != Signing => {
                    parent[0] = keys.view(&zone()).ds.into_iter().collect();
                }
                (40..60, _) => parent[1] = parent[0].clone(),
                _ => {}
            }
            let mut observation = seen(second, &parent);
            match is_cut_off {
                true => observation.silent.push(3),
                false => lagging = served(keys.as_ref()),
            }
            keys = keys.and_then(|keys| keys.step(&zone(), observation));
            passed.insert(format!("{:?}", keys.as_ref().map(ZoneKeys::phase)));

            cached_zone.push_front([served(keys.as_ref()), lagging.clone()]);
            cached_zone.truncate(ZONE_TTL as usize + 1);
            cached_ds.push_front(parent.clone());
            cached_ds.truncate(DS_TTL as usize + 1);
            let versions: BTreeSet<_> = cached_zone.iter().flatten().collect();
            let anchors: BTreeSet<_> = cached_ds.iter().flatten().flatten().collect();
            for (ds, published) in
                anchors.iter().flat_map(|ds| versions.iter().map(move |it| (ds, it)))
            {
                let mut signers = versions.iter().map(|version| version.first());
                let is_known =
                    |signer: Option<&String>| signer.is_some_and(|it| published.contains(it));
                assert!(
                    published.contains(ds) && signers.all(is_known),
                    "seed {seed}, second {second}"
                );
            }
        }
    }
    assert_eq!(passed.len(), 9, "all phases, and none: {passed:?}");
}

#[test]
fn unreachable_parent_blocks_the_phase_until_an_operator_confirms() {
    let step = |keys: ZoneKeys, second| {
        let parent = Err("no answer".into());
        keys.step(&zone(), ZoneObservation { parent, ..seen(second, &[]) })
    };
    let mut keys = ZoneKeys::new(key());
    assert!(keys.confirm(&zone()).is_err());
    keys.disable();
    for second in [0, 1_000, 2_000] {
        keys = step(keys, second).unwrap();
    }
    assert_eq!(keys.phase, AwaitingDsRemoval);
    assert_eq!(keys.troubles(&zone())[0].kind, TroubleKind::NotVerified);

    let mut contradicted = keys.clone();
    contradicted.confirm(&zone()).unwrap();
    let still_there = seen(2_001, &[served(Some(&keys)).into_iter().collect()]);
    let mut contradicted = contradicted.step(&zone(), still_there).unwrap();
    assert_eq!(contradicted.phase, AwaitingDsRemoval);
    assert!(contradicted.confirm(&zone()).is_err());

    keys.confirm(&zone()).unwrap();
    assert_eq!(keys.troubles(&zone()), []);
    assert_eq!([2_001, 2_002, 2_003].into_iter().try_fold(keys, step), None);
}

#[test]
fn parent_server_with_only_foreign_ds_records_is_a_trouble() {
    let keys = ZoneKeys::new(key());
    let (ours, other) = (keys.active.ds_text(&zone()), key().ds_text(&zone()));
    let kinds = |servers: &[BTreeSet<String>]| {
        let keys = keys.clone().step(&zone(), seen(0, servers)).unwrap();
        Vec::from_iter(keys.troubles(&zone()).into_iter().map(|it| it.kind))
    };
    assert_eq!(kinds(&[[].into(), [ours.clone(), other.clone()].into()]), []);
    assert_eq!(kinds(&[[ours].into(), [other].into()]), [TroubleKind::DnssecBroken]);
}

#[test]
fn ds_records_are_accepted_only_from_the_parents_own_servers() {
    let name = |text| Name::from_ascii(text).unwrap();
    let read = |authoritative, answers: Vec<Record>, soa_of| {
        let mut response = Message::response(1, OpCode::Query);
        (response.metadata.authoritative, response.answers) = (authoritative, answers);
        let soa = RData::SOA(SOA::new(Name::root(), Name::root(), 1, 1, 1, 1, 1));
        response.add_authority(Record::from_rdata(name(soa_of), 60, soa));
        let mut parent = ParentDs::default();
        parent.add(&zone(), &response).map(|()| parent)
    };
    let ds = |owner, tag| {
        Record::from_rdata(name(owner), 90, opaque(RecordType::DS, vec![0, tag, 13, 2, 0xab]))
    };
    let found = read(true, vec![ds("SHOP.test.", 1), ds("other.test.", 2)], "test.").unwrap();
    assert_eq!((found.sets, found.ttl), ([["1 13 2 AB".to_owned()].into()].into(), 90));
    assert!(read(false, vec![ds("shop.test.", 1)], "test.").is_err(), "a cache");
    assert!(read(true, vec![], "shop.test.").is_err(), "the zone's own server");
    assert!(read(true, (0..33).map(|tag| ds("shop.test.", tag)).collect(), "test.").is_err());
}

/// The document with a zone's keys was introduced at feature level 2. Every later release must read it without losing a
/// field.
#[test]
fn every_field_is_read_and_written_again() {
    let text = include_str!("tests/level_2.json");
    let keys: ZoneKeys = decode("local-keys/shop.test", text.as_bytes()).unwrap();
    let written: Value = serde_json::from_slice(&encode(&keys)).unwrap();
    let stored: Value = serde_json::from_str(text).unwrap();
    assert_eq!(written["document"], stored["document"]);
}

#[test]
fn a_wait_that_a_clock_ahead_has_begun_lasts_no_longer_than_its_duration() {
    let stored = include_str!("tests/level_5.json");
    let keys: ZoneKeys = serde_json::from_str(stored).unwrap();
    assert_eq!(
        serde_json::to_value(&keys).unwrap(),
        serde_json::from_str::<serde_json::Value>(stored).unwrap()
    );
    let begun = ZoneKeys::new(keys.active.clone()).step(&zone(), seen(8 * 3_600, &[])).unwrap();
    assert_eq!((begun.since_ms, begun.until_ms), (keys.since_ms, keys.until_ms));

    let at = |keys: ZoneKeys, second| keys.step(&zone(), seen(second, &[])).unwrap();
    let waiting = at(at(keys, 0), ZONE_TTL.into());
    assert_eq!(waiting.phase, Signing);
    assert_eq!(at(waiting, 2 * u64::from(ZONE_TTL)).phase, AwaitingDs);
}
