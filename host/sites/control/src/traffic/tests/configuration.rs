//! Generates random configurations of sites and services.

use std::net::IpAddr;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use serde_json::{Value, json};

pub(super) const SITES: [&str; 4] = ["a", "b", "c", "d"];
pub(super) const LINES: [&str; 4] = ["default", "CT", "CU", "CT-gd"];

/// The site of a test address, whose second-to-last byte is the site's index.
pub(super) fn site_of(address: IpAddr) -> &'static str {
    SITES[usize::from(match address {
        IpAddr::V4(it) => it.octets()[2],
        IpAddr::V6(it) => it.octets()[14],
    })]
}

#[derive(Debug)]
pub(super) struct Configuration {
    pub(super) sites: Vec<Value>,
    pub(super) services: Vec<Value>,
}

impl Configuration {
    pub(super) fn random(random: &mut StdRng, services: usize) -> Self {
        let count = random.random_range(2..=SITES.len());
        Self {
            sites: (0..count).map(|index| site(random, index)).collect(),
            services: (0..services).map(|index| service(random, index, &SITES[..count])).collect(),
        }
    }
}

fn check(random: &mut StdRng, port: usize) -> Value {
    json!({
        "type": "tcp", "port": port, "interval_ms": random.random_range(800..2_000),
        "timeout_ms": random.random_range(200..1_200), "down_after": random.random_range(1..=3),
    })
}

fn lines(random: &mut StdRng) -> Value {
    let listed = LINES.map(|line| {
        random
            .random_bool(0.35)
            .then(|| json!({"line": line, "priority": random.random_range(1..4)}))
    });
    listed.into_iter().flatten().collect()
}

fn site(random: &mut StdRng, index: usize) -> Value {
    let ipv4 =
        (1..=1 + u8::from(random.random_bool(0.2))).map(|host| format!("198.18.{index}.{host}"));
    let mut site = json!({
        "code": SITES[index], "lines": lines(random), "addresses": {"ipv4": Vec::from_iter(ipv4)},
        "fallback": random.random_bool(0.8).then(|| random.random_range(1..4)),
        "check": random.random_bool(0.5).then(|| check(random, 80)),
        "min_healthy": random.random_range(1..=2),
    });
    if random.random_bool(0.2) {
        site["addresses"]["ipv6"] = json!([format!("2001:db8::{index}01")]);
    }
    if random.random_bool(0.15) {
        site["intent"] = json!(["draining", "forced-up", "forced-down"].choose(random));
    }
    site
}

fn service(random: &mut StdRng, index: usize, sites: &[&str]) -> Value {
    let (name, mut sites) = (format!("s{index}"), sites.to_vec());
    sites.shuffle(random);
    let mut service = match random.random_range(0..7) {
        0 => json!({"primary": sites[0], "spares": sites[1..random.random_range(1..=sites.len())]}),
        1 => json!({"target": {"sites": sites[1..]}}),
        2 => json!({"overrides": {sites[0]: {"lines": lines(random)}}}),
        3 => json!({"last_resort": sites[0]}),
        4 => json!({"spread": true}),
        5 => json!({"fastest": {}}),
        _ => json!({}),
    };
    match random.random_range(0..4) {
        _ if service.get("fastest").is_some() => {}
        0 => service["fail_back"] = json!("manual"),
        1 => service["follow"] = json!({"namespace": "shop", "cluster": "cart"}),
        _ => {}
    }
    service["check"] = json!(random.random_bool(0.5).then(|| check(random, 8_000 + index)));
    service["zone"] = json!("example.com");
    (service["name"], service["record"]) = (json!(name), json!(name));
    service
}
