//! A simulation of random failures that differ from line to line, for services with random settings. Pure.
//!
//! After each event, every ISP line must be served by sites that its clients can reach. If no site can serve a line, a
//! reported problem must name it. A line must not leave a working site while fail-back is not allowed. Once everything
//! is repaired, each line must be where it would be without any failure.

use std::collections::BTreeMap;

use portolan_dns::{Family, LineCode, SiteCode};
use portolan_lines::{Health, HealthView, Owners, Service, Site, assign, moves, why_unserved};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

const STEPS: usize = 40;
const LINES: [&str; 5] = ["default", "CT", "CT-gd", "CMCC", "country-JP"];
const HOUR_MS: u64 = 3_600_000;
const MARGIN_MS: u32 = 10;
/// The daily time window in which the simulated ISP lines may move back to a recovered site.
const WINDOW: &str = "22:00-06:00 UTC";

/// The simulated reachability and latency of each site for the clients of each ISP line.
#[derive(Default)]
struct Network {
    /// The health of each site as seen from each line. A pair that is missing counts as up.
    health: BTreeMap<(LineCode, SiteCode), Health>,
    latencies_ms: BTreeMap<(LineCode, SiteCode), u32>,
    /// Switches on a deliberate bug for tests. Every ISP line then uses the site health measured from the line
    /// `default`, instead of its own measurements.
    has_one_verdict: bool,
}

impl Network {
    fn between(&self, line: &LineCode, site: &SiteCode) -> Health {
        let health = self.health.get(&(line.clone(), site.clone()));
        health.copied().unwrap_or(Health::Up)
    }
}

impl HealthView for Network {
    fn health(&self, _: &Service, site: &Site, _: Family) -> Health {
        self.between(&LineCode::default_line(), &site.code)
    }

    fn health_on(&self, line: &LineCode, service: &Service, site: &Site, family: Family) -> Health {
        match self.has_one_verdict {
            true => self.health(service, site, family),
            false => self.between(line, &site.code),
        }
    }

    fn has_address(&self, _: &Site, _: Family) -> bool {
        true
    }

    fn latency_ms(&self, line: &LineCode, _: &Service, site: &Site) -> Option<u32> {
        let latency_ms = self.latencies_ms.get(&(line.clone(), site.code.clone()));
        Some(latency_ms.copied().unwrap_or(50))
    }
}

struct Run {
    random: StdRng,
    lines: Vec<LineCode>,
    sites: Vec<Site>,
    service: Service,
    /// How many entries at the start of `sites` serve the service in normal operation, and not only as a fallback.
    regular: usize,
    network: Network,
    owners: Owners,
    now_ms: u64,
}

fn some_lines(random: &mut StdRng) -> Value {
    let lines = LINES.into_iter().filter(|_| random.random_ratio(1, 3));
    lines.collect()
}

impl Run {
    /// Builds a random run. Consecutive seeds cycle through all kinds of service.
    fn new(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let site = |index: usize| {
            let lines = some_lines(&mut random);
            let site = json!({"code": format!("s{index}"), "lines": lines, "fallback": 9 - index});
            serde_json::from_value(site).unwrap()
        };
        let sites = (0..4).map(site).collect();
        let mut service = match seed % 4 {
            0 => json!({"primary": "s1", "spares": ["s2", "s0"]}),
            1 => json!({"overrides": {"s0": {"lines": some_lines(&mut random), "fallback": 1}}}),
            2 => json!({"spread": true}),
            _ => json!({"fastest": {"margin_ms": MARGIN_MS, "hold_ms": HOUR_MS}}),
        };
        if service["fastest"].is_null() {
            service["fail_back"] = json!(["automatic", "manual", WINDOW][(seed % 3) as usize]);
        }
        let has_last_resort = seed % 8 < 4;
        service["last_resort"] = json!(has_last_resort.then_some("s3"));
        for (field, value) in [("name", "s"), ("zone", "example.com"), ("record", "www")] {
            service[field] = json!(value);
        }
        (service["types"], service["lines"]) = (json!(["A"]), json!(LINES));
        let service: Service = serde_json::from_value(service).unwrap();
        service.check().unwrap();
        Self {
            random,
            lines: LINES.map(|it| LineCode::parse(it).unwrap()).into(),
            sites,
            regular: 4 - usize::from(has_last_resort || service.primary.is_some()),
            service,
            network: Network::default(),
            owners: Owners::default(),
            now_ms: 0,
        }
    }

    /// Applies a random event. Returns whether it was a fail-back.
    fn event(&mut self) -> bool {
        let random = &mut self.random;
        let site = self.sites.choose(random).unwrap().code.clone();
        let line = self.lines.choose(random).unwrap().clone();
        let health = match random.random_range(0..5) {
            0 | 1 => Health::Up,
            2 => Health::Returning { at_ms: 0 },
            _ => Health::Down,
        };
        match random.random_range(0..10) {
            0 => return !self.owners.fail_back(None).is_empty(),
            1 => self.now_ms += random.random_range(0..12 * HOUR_MS),
            2 => {
                let latency_ms = random.random_range(1..100);
                self.network.latencies_ms.insert((line, site), latency_ms);
            }
            3..6 => {
                self.network.health.insert((line, site), health);
            }
            _ => {
                let all = self.lines.iter();
                let all = all.map(|line| ((line.clone(), site.clone()), health));
                self.network.health.extend(all);
            }
        }
        false
    }

    fn decide(&self, before: &Owners) -> Owners {
        let (service, sites) = (&self.service, &self.sites);
        assign(service, sites, &self.network, before, self.now_ms)
    }

    fn serves(&self, line: &LineCode, code: &SiteCode) -> bool {
        let is_regular = self.sites[..self.regular].iter().any(|it| it.code == *code);
        is_regular && self.network.between(line, code).is_alive()
    }

    fn sites_of(&self, line: &LineCode) -> &[SiteCode] {
        &self.owners.of(line, Family::Ipv4).unwrap().sites
    }

    fn step(&mut self, is_failed_back: bool) -> Result<(), String> {
        let after = self.decide(&self.owners);
        let is_closed = !is_failed_back && !self.service.fail_back.is_open(self.now_ms);
        for moved in moves(&self.owners, &after) {
            let has_worked = moved.from.iter().all(|it| self.serves(&moved.line, it));
            if is_closed && has_worked && !moved.from.is_empty() {
                return Err(format!("it did not wait for the fail-back: {moved:?}"));
            }
        }
        self.owners = after;
        let trouble = why_unserved(&self.service, &self.owners, &self.sites, &self.network);
        let trouble = trouble.unwrap_or_default();
        self.lines.iter().try_for_each(|line| self.check(line, &trouble))
    }

    fn check(&self, line: &LineCode, trouble: &str) -> Result<(), String> {
        let sites = self.sites_of(line);
        let is_served = sites.iter().all(|code| self.serves(line, code));
        let mut clients = trouble.split("clients of ").flat_map(|sentence| {
            let (lines, _) = sentence.split_once(" get ").unwrap_or_default();
            lines.split(", ")
        });
        let last_resort = self.service.last_resort.as_ref();
        let last_resort = last_resort.filter(|it| self.network.between(line, it).is_alive());
        let flaw = if is_served == clients.any(|it| it == line.as_str()) {
            "the trouble does not tell the truth"
        } else if !is_served && self.sites.iter().any(|it| self.serves(line, &it.code)) {
            "another site could serve it"
        } else if !is_served && last_resort.is_some_and(|it| !sites.contains(it)) {
            "the last resort could serve it"
        } else {
            return Ok(());
        };
        Err(format!("{line} is at {sites:?}, and {flaw}: {trouble:?}"))
    }

    /// Repairs everything, lets all waiting periods before a fail-back end, and checks that each ISP line is at the
    /// right site.
    fn end(&mut self) -> Result<(), String> {
        self.network.health.clear();
        self.step(false)?;
        self.owners.fail_back(None);
        self.now_ms += HOUR_MS;
        self.step(true)?;
        if self.service.fastest.is_none() {
            let astray = moves(&self.decide(&Owners::default()), &self.owners);
            return astray.first().map_or(Ok(()), |it| Err(format!("{it:?}")));
        }
        for line in &self.lines {
            let latency_ms = |site| self.network.latency_ms(line, &self.service, site).unwrap();
            let least_ms = self.sites[..self.regular].iter().map(latency_ms).min();
            let mut sites = self.sites.iter();
            let owner = sites.find(|it| self.sites_of(line).contains(&it.code));
            if latency_ms(owner.unwrap()) > least_ms.unwrap() + MARGIN_MS {
                return Err(format!("{line} is not at its fastest site"));
            }
        }
        Ok(())
    }
}

fn run(seed: u64, has_one_verdict: bool) -> Result<(), String> {
    let mut run = Run::new(seed);
    run.network.has_one_verdict = has_one_verdict;
    run.step(false)?;
    for _ in 0..STEPS {
        let is_failed_back = run.event();
        run.step(is_failed_back)?;
    }
    run.end()
}

#[test]
fn each_line_reaches_its_sites_or_the_trouble_names_it() {
    for seed in super::seeds(48) {
        assert_eq!(run(seed, false), Ok(()), "seed {seed}");
    }
}

#[test]
fn simulation_detects_the_planted_single_verdict_defect() {
    let mut broken = (0..8).filter_map(|seed| run(seed, true).err());
    assert!(broken.any(|it| it.contains("does not tell the truth")));
}
