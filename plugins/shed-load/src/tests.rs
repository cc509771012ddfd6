//! Example tests and property tests of the load-shedding policy.

use portolan_plugin::steering::{
    Candidate, Claim, Family, Health, Line, Proposal, Share, Site, Snapshot, SteeringPolicy as _,
};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::{Settings, ShedLoad};

const SITES: [&str; 4] = ["a", "b", "c", "d"];

fn alone(site: &str) -> Vec<Share> {
    let site = site.to_owned();
    vec![Share { site, weight: 100 }]
}

/// Builds a service's snapshot for a test. Each entry of `lines` is an ISP line's demand and its candidate sites, one
/// letter per site. The first candidate serves the line at the start.
fn service(spread: bool, capacities: &[u32], lines: &[(u32, &str)]) -> Snapshot {
    let sites = SITES.iter().zip(capacities).map(|(code, capacity)| Site {
        code: (*code).to_owned(),
        health: Health::Up,
        weight: None,
        capacity: Some((*capacity).into()),
        load: None,
    });
    let candidate = |site: char| Candidate {
        site: site.into(),
        claim: Claim::Lists,
        priority: 0,
        families: vec![Family::Ipv4],
        latency_ms: None,
    };
    let lines = lines.iter().enumerate().map(|(number, (demand, sites))| Line {
        code: format!("line-{number}"),
        demand: Some((*demand).into()),
        candidates: sites.chars().map(candidate).collect(),
        owners: alone(&sites[..1]),
        built_in: alone(&sites[..1]),
        pinned: false,
    });
    Snapshot {
        service: "shop".into(),
        spread,
        sites: sites.collect(),
        lines: lines.collect(),
        seed: 0,
        extensions: Vec::new(),
    }
}

/// Runs the policy, and applies its proposal to the snapshot.
fn steer(snapshot: &mut Snapshot) -> Proposal {
    let policy = ShedLoad::new(Settings::default()).unwrap();
    let proposal = policy.steer(snapshot).unwrap();
    for (line, assignment) in snapshot.lines.iter_mut().zip(&proposal.assignments) {
        line.owners.clone_from(&assignment.owners);
    }
    proposal
}

/// Runs the policy, and returns its result as text. In `a100 a75+b25`, site `a` serves the first ISP line, and `a` and
/// `b` share the second with weights 75 and 25.
fn steered(snapshot: &mut Snapshot) -> String {
    steer(snapshot);
    let text = |line: &Line| {
        Vec::from_iter(line.owners.iter().map(|it| format!("{}{}", it.site, it.weight))).join("+")
    };
    Vec::from_iter(snapshot.lines.iter().map(text)).join(" ")
}

/// How much more than its capacity a site carries; negative if it has room.
fn excess(snapshot: &Snapshot, code: &str) -> f64 {
    let site = snapshot.sites.iter().find(|it| it.code == code).unwrap();
    let of_line = |line: &Line| {
        let share = line.owners.iter().find(|it| it.site == code);
        share.map_or(0.0, |it| line.demand.unwrap() * f64::from(it.weight))
    };
    let hundredfold: f64 = snapshot.lines.iter().map(of_line).sum();
    hundredfold / 100.0 + site.load.unwrap_or(0.0) - site.capacity.unwrap()
}

#[test]
fn the_smallest_line_that_suffices_moves_and_returns_below_the_margin() {
    let mut shop = service(false, &[1_000, 1_000], &[(700, "ab"), (300, "ab"), (100, "ab")]);
    assert_eq!(steer(&mut shop).assignments[2].reason, "a is over its capacity");
    assert_eq!(steered(&mut shop), "a100 a100 b100");
    shop.lines[0].demand = Some(501.0);
    assert_eq!(steered(&mut shop), "a100 a100 b100", "it fits, but not below the margin");
    shop.lines[0].demand = Some(500.0);
    assert_eq!(steered(&mut shop), "a100 a100 a100");
}

#[test]
fn with_spread_only_the_excess_moves_to_the_candidates_in_their_order() {
    let mut shop = service(true, &[700, 200, 1_000], &[(1_000, "abc")]);
    assert_eq!(steered(&mut shop), "a70+b20+c10");
    shop.sites[0].capacity = Some(1_000.0);
    assert_eq!(steered(&mut shop), "a90+b10");
    shop.lines[0].demand = None;
    assert_eq!(steered(&mut shop), "a100");
}

#[test]
fn other_load_counts_pinned_lines_stay_and_overload_is_warned_of() {
    let mut shop = service(false, &[1_000, 300], &[(100, "ab"), (200, "ab"), (400, "ab")]);
    (shop.sites[0].load, shop.lines[0].pinned) = (Some(350.0), true);
    assert_eq!(steered(&mut shop), "a100 b100 a100");
    assert_eq!(steer(&mut shop).warnings, [""; 0]);
    shop.sites[0].load = Some(900.0);
    assert!(steer(&mut shop).warnings[0].starts_with("a is over its capacity"));
}

fn services() -> impl Strategy<Value = Snapshot> {
    let order = Just(SITES.to_vec()).prop_shuffle();
    let line = (0..600_u32, order, 1..=4_usize, 0..4_usize, prop::bool::weighted(0.1));
    let (capacities, lines) =
        ([0..1_500_u32, 0..1_500, 0..1_500, 0..1_500], prop::collection::vec(line, 0..10));
    (any::<bool>(), capacities, lines).prop_map(|(spread, capacities, given)| {
        let orders = Vec::from_iter(given.iter().map(|it| it.1[..it.2].concat()));
        let lines =
            Vec::from_iter(given.iter().zip(&orders).map(|(it, order)| (it.0, order.as_str())));
        let mut snapshot = service(spread, &capacities, &lines);
        for (line, (_, order, count, owner, pinned)) in snapshot.lines.iter_mut().zip(given) {
            (line.owners, line.pinned) = (alone(order[owner % count]), pinned);
        }
        snapshot
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_proposal_is_valid_overloads_no_site_and_settles_at_once(before in services()) {
        let mut after = before.clone();
        steer(&mut after);
        for (old, new) in before.lines.iter().zip(&after.lines) {
            prop_assert_eq!(new.owners.iter().map(|it| it.weight).sum::<u32>(), 100);
            prop_assert!(before.spread || new.owners.len() == 1);
            prop_assert!(new.owners.iter().all(|own| new.candidates.iter().any(|it| it.site == own.site)));
            prop_assert!(!old.pinned || old.owners == new.owners);
        }
        for site in SITES {
            prop_assert!(excess(&after, site) <= excess(&before, site).max(0.0), "{}", site);
        }
        let settled = after.clone();
        steer(&mut after);
        prop_assert_eq!(after, settled);
    }

    #[test]
    fn a_site_stays_overloaded_only_if_nothing_fits_elsewhere(mut snapshot in services()) {
        steer(&mut snapshot);
        for line in snapshot.lines.iter().filter(|it| !it.pinned && it.demand > Some(0.0)) {
            let least = line.demand.unwrap() / if snapshot.spread { 100.0 } else { 1.0 };
            let fits = line.candidates.iter().any(|it| excess(&snapshot, &it.site) + least < -1e-6);
            prop_assert!(!fits || line.owners.iter().all(|it| excess(&snapshot, &it.site) <= 0.0));
        }
    }

    #[test]
    fn only_an_overloaded_site_loses_its_own_lines(mut before in services()) {
        for line in &mut before.lines {
            line.owners.clone_from(&line.built_in);
        }
        let mut after = before.clone();
        steer(&mut after);
        for line in after.lines.iter().filter(|it| it.owners != it.built_in) {
            prop_assert!(excess(&before, &line.built_in[0].site) > 0.0);
        }
    }
}
