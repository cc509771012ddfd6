//! Tests of service proposals. While all sites are healthy, a proposed service must produce the records that it
//! replaces.

use std::collections::BTreeMap;

use portolan_dns::fixtures::{data, key, zone};
use portolan_dns::{Caps, Family, RecordData, RecordKey};
use portolan_lines::{
    Health, HealthView, Owners, Served, Service, Site, SiteAddresses, assign, compose,
};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, from_value, json};

use crate::proposals::{Proposer, ServiceChoices, ServiceProposal};

type Sets = BTreeMap<RecordKey, RecordData>;

fn sets(all: &[(&str, &[&str])]) -> Sets {
    let all = all.iter();
    all.map(|(at, contents)| (key(at), data(60, contents))).collect()
}

fn addresses(sites: &[Site]) -> SiteAddresses {
    let all = sites
        .iter()
        .flat_map(|site| Family::ALL.map(|it| ((site.code.clone(), it), site.fixed(it).to_vec())));
    all.filter(|(_, addresses)| !addresses.is_empty()).collect()
}

fn propose(
    sites: &[Site],
    services: &[Service],
    sets: &Sets,
    choices: Value,
) -> Result<ServiceProposal, String> {
    let mut proposer = Proposer::new(sites.to_vec(), addresses(sites), services.iter());
    let choices: ServiceChoices = from_value(choices).unwrap();
    let proposal = proposer.of_name(&zone(), &Vec::from_iter(sets), &choices);
    proposal.map_err(|error| format!("{}: {}", error.at, error.message))
}

/// A fake source of site health that reports the site with this code as down, and all others as up.
struct Down<'a>(&'a str);

impl HealthView for Down<'_> {
    fn health(&self, _: &Service, site: &Site, _: Family) -> Health {
        match site.code.as_str() == self.0 {
            true => Health::Down,
            false => Health::Up,
        }
    }

    fn has_address(&self, site: &Site, family: Family) -> bool {
        !site.fixed(family).is_empty()
    }
}

fn with_new(existing: &[Site], proposal: &ServiceProposal) -> Vec<Site> {
    let new = proposal.sites.iter().filter_map(|site| site.new.clone());
    existing.iter().cloned().chain(new).collect()
}

fn records(service: &Service, owners: Owners, sites: &[Site]) -> Sets {
    let mut caps = Caps::default();
    (caps.features.lines, caps.features.weights) = (true, true);
    let served = Served { service: service.clone(), owners, nodes: None };
    let composed = compose(Vec::new(), &[served], &addresses(sites), &BTreeMap::new(), &caps);
    let desired = composed.desired.into_iter();
    desired.map(|it| (it.key.clone(), it.to_set().data)).collect()
}

fn answered(service: &Service, sites: &[Site], down: &str) -> Sets {
    let owners = assign(service, sites, &Down(down), &Owners::default(), 0);
    records(service, owners, sites)
}

fn codes(proposal: &ServiceProposal) -> Vec<&str> {
    proposal.sites.iter().map(|site| site.code.as_str()).collect()
}

#[test]
fn a_line_with_both_families_is_one_site_and_fails_over() {
    let www = sets(&[
        ("www A", &["192.0.2.1"]),
        ("www A CT", &["192.0.2.2"]),
        ("www AAAA", &["2001:db8::1"]),
        ("www AAAA CT", &["2001:db8::2"]),
    ]);
    let proposal = propose(&[], &[], &www, json!({"sites": {"ip-192-0-2-2": "sh"}})).unwrap();
    assert_eq!(codes(&proposal), ["sh", "ip-192-0-2-1"]);
    assert_eq!(proposal.check.as_deref(), Some("tcp :443"));
    assert!(proposal.service.overrides.is_empty());
    let sites = with_new(&[], &proposal);
    assert_eq!(answered(&proposal.service, &sites, ""), www);
    let after = answered(&proposal.service, &sites, "sh");
    assert_eq!(after[&key("www AAAA CT")], www[&key("www AAAA")]);
}

#[test]
fn names_that_share_an_address_share_its_site() {
    let all = sets(&[
        ("a A", &["192.0.2.1", "192.0.2.2"]),
        ("a A CT", &["192.0.2.3"]),
        ("b A", &["192.0.2.3"]),
        ("b A CU", &["192.0.2.2"]),
        ("same A", &["192.0.2.9"]),
        ("same A CT", &["192.0.2.9"]),
    ]);
    let found = Proposer::default().of_zone(&zone(), all.iter(), 0..9);
    assert_eq!(found.total, 2);
    assert_eq!(codes(&found.proposals[1]), ["ip-192-0-2-3", "ip-192-0-2-2"]);
    let second = Proposer::default().of_zone(&zone(), all.iter(), 1..2);
    assert_eq!(second.proposals[0].name.as_str(), "b.example.com");
}

#[test]
fn existing_sites_are_used_and_services_at_all_sites_stay_as_they_are() {
    let site =
        json!({"code": "bj", "lines": ["CU"], "addresses": {"ipv4": ["192.0.2.1", "192.0.2.2"]}});
    let existing: [Site; 1] = [from_value(site).unwrap()];
    let open: [Service; 1] =
        [from_value(json!({"name": "shop", "zone": "example.com", "record": "shop"})).unwrap()];
    let www = sets(&[("www A", &["192.0.2.1", "192.0.2.2"]), ("www A CT", &["192.0.2.3"])]);
    let proposal = propose(&existing, &open, &www, json!({})).unwrap();
    assert_eq!(codes(&proposal), ["bj", "ip-192-0-2-3"]);
    let sites = with_new(&existing, &proposal);
    assert_eq!(answered(&proposal.service, &sites, ""), www);
    assert_eq!(answered(&proposal.service, &sites, "bj")[&key("www A")], www[&key("www A CT")]);
    for down in ["", "bj"] {
        assert_eq!(answered(&open[0], &sites, down), answered(&open[0], &existing, down));
    }
}

#[test]
fn proposal_keeps_weights_and_leaves_sets_it_cannot_replace() {
    let mut www = sets(&[("www A", &["192.0.2.1", "192.0.2.2"]), ("www A CT", &["192.0.2.3"])]);
    for (value, weight) in www.get_mut(&key("www A")).unwrap().values.iter_mut().zip([7, 3]) {
        value.weight = Some(weight);
    }
    let mut all =
        sets(&[("www AAAA", &["2001:db8::1"]), ("www CNAME OverSea", &["cdn.example.net"])]);
    all.extend(www.clone());
    let proposal = propose(&[], &[], &all, json!({})).unwrap();
    assert_eq!(answered(&proposal.service, &with_new(&[], &proposal), ""), www);
    assert_eq!(proposal.notes.len(), 2, "{:?}", proposal.notes);
}

#[test]
fn invalid_choices_are_refused_with_the_field_path() {
    let www = sets(&[("www A", &["192.0.2.1"]), ("www A CT", &["192.0.2.2"])]);
    for (choices, start) in [
        (json!({"sites": {"nowhere": "sh"}}), "sites.nowhere: "),
        (json!({"sites": {"ip-192-0-2-1": "sh", "ip-192-0-2-2": "SH"}}), "sites.ip-192-0-2-1: "),
        (json!({"check": {"type": "icmp", "interval_ms": 1}}), "check.interval_ms: "),
    ] {
        let error = propose(&[], &[], &www, choices).unwrap_err();
        assert!(error.starts_with(start), "{error}");
    }
    let error = propose(&[], &[], &sets(&[("www A", &["0.0.0.0"])]), json!({})).unwrap_err();
    assert!(error.starts_with("name: "), "{error}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// The generated input describes four names. Each number is a bit mask that selects a name's addresses for one line
    /// and address family.
    #[test]
    fn a_service_answers_as_the_records_that_it_replaces(names in prop::array::uniform4(prop::array::uniform8(0_u8..8))) {
        let mut sites = Vec::new();
        for masks in names {
            let mut all = Sets::new();
            for (index, mask) in masks.into_iter().enumerate().filter(|(_, mask)| *mask > 0) {
                let line = ["default", "CT", "CT-gd", "CU"][index / 2];
                let (rtype, prefix) = [("A", "192.0.2."), ("AAAA", "2001:db8::")][index % 2];
                let hosts = (1..4).filter(|host| mask & (1 << (host - 1)) != 0);
                let contents = Vec::from_iter(hosts.map(|host| format!("{prefix}{host}")));
                let contents = Vec::from_iter(contents.iter().map(String::as_str));
                all.insert(key(&format!("www {rtype} {line}")), data(60, &contents));
            }
            prop_assume!(!all.is_empty());
            let proposal = propose(&sites, &[], &all, json!({})).unwrap();
            sites = with_new(&sites, &proposal);
            all.retain(|key, _| proposal.replaces.contains(key));
            prop_assert_eq!(&answered(&proposal.service, &sites, ""), &all);
            prop_assert_eq!(&records(&proposal.service, proposal.owners, &sites), &all);
        }
    }
}
