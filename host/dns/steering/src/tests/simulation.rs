//! A simulation of random site failures with the in-memory provider, for three, five and nine sites.
//!
//! One seed is one run. `PORTOLAN_SEED=7` runs that seed alone, and `PORTOLAN_SEEDS=1000` runs that many. The daemon's
//! real code makes the decisions. Meanwhile, site health changes and leaders die in the middle of a change. Provider
//! calls fail, lose their answer, or take effect only in part. Every read of the zone checks three invariants. No ISP
//! line has moved more than once since the last health change. No record set has disappeared. Unmanaged record sets are
//! unchanged.
//!
//! To prove that the simulation can fail, it also runs the failover rule of CocoaSyncer, an earlier DNS failover
//! daemon. That rule must break the invariants.

mod per_line;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_dns::fixtures::{key, set, zone};
use portolan_dns::twin::{ApplyFault, Twin};
use portolan_dns::{
    Action, ActionKind, BindingName, Desired, DnsProvider as _, Family, Normalized, Observation,
    Ownership, PlanInput, ProviderError, RecordKey, RecordSet, SiteCode, decide, ownership,
};
use portolan_lines::{
    Composed, Health, HealthView, Owner, Owners, Served, Service, Site, SiteAddresses, assign,
    compose,
};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

const STEPS: u64 = 60;
const LINES: [&str; 6] = ["default", "CT", "CU", "CMCC", "CNEdu", "OverSea"];

/// Which rule assigns lines to sites in a simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// Portolan's way of failing over: the Raft group decides centrally which site serves each ISP line.
    Group,
    /// The rule of CocoaSyncer, an earlier DNS failover tool. Every live site decides by itself, and takes over the ISP
    /// lines of all dead sites.
    Reference,
}

/// For each ISP line's DNS record, the successive addresses that it has pointed to since any site's health last
/// changed.
type Passed = BTreeMap<RecordKey, Vec<String>>;

/// The simulated health of each site, which the test changes at random.
struct Weather(BTreeMap<SiteCode, Health>);

impl HealthView for Weather {
    fn health(&self, _: &Service, site: &Site, _: Family) -> Health {
        self.0.get(&site.code).copied().unwrap_or(Health::Unknown)
    }

    fn has_address(&self, site: &Site, family: Family) -> bool {
        !site.fixed(family).is_empty()
    }
}

/// The state of one simulation run: the daemon's state and the provider.
struct Run {
    random: StdRng,
    sites: Vec<Site>,
    service: Service,
    rule: Rule,
    weather: Weather,
    owners: Owners,
    owned: Ownership,
    twin: Arc<Twin>,
    foreign: Vec<RecordSet>,
    /// The record sets that have existed at the provider during this run. The test fails if one of them disappears.
    stood: BTreeSet<RecordKey>,
    passed: Passed,
    /// Which sites served each ISP line in the last simulated reconciliation, if that changed nothing. While this
    /// assignment stays the same, further reconciliations can be skipped.
    settled: Option<Owners>,
    now_ms: u64,
}

impl Run {
    fn new(seed: u64, count: usize, rule: Rule) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let mut lines: BTreeMap<usize, Vec<&str>> = BTreeMap::new();
        for line in LINES {
            lines.entry(random.random_range(0..count)).or_default().push(line);
        }
        let site = |index: usize| {
            serde_json::from_value(json!({
                "code": format!("s{index}"),
                "lines": lines.get(&index).cloned().unwrap_or_default(),
                "fallback": 10 * index,
                "addresses": {"ipv4": [format!("203.0.113.{}", index + 1)]},
            }))
            .unwrap()
        };
        let sites: Vec<Site> = (0..count).map(site).collect();
        let up = sites.iter().map(|site| (site.code.clone(), Health::Up));
        let weather = Weather(up.collect());
        let service = json!({
            "name": "s", "zone": "example.com", "record": "www", "types": ["A"],
        });
        let twin = Twin::new(&zone());
        let foreign = vec![
            set("mail A", &["192.0.2.1"]),
            set("www AAAA CT", &["2001:db8::1"]),
            set("@ NS", &["ns1.example.net"]),
        ];
        for set in &foreign {
            twin.put(set.clone());
        }
        let foreign = twin.all();
        Self {
            random,
            sites,
            service: serde_json::from_value(service).unwrap(),
            rule,
            weather,
            owners: Owners::default(),
            owned: Ownership::new(),
            twin,
            foreign,
            stood: BTreeSet::new(),
            passed: Passed::new(),
            settled: None,
            now_ms: 1_000_000,
        }
    }

    /// Randomly changes the simulated health of one site, or of all sites.
    fn change_weather(&mut self) {
        let any = |random: &mut StdRng| match random.random_range(0..10) {
            0..4 => Health::Up,
            4..7 => Health::Down,
            7..9 => Health::Returning { at_ms: 0 },
            _ => Health::Unknown,
        };
        if self.random.random_ratio(1, 15) {
            for health in self.weather.0.values_mut() {
                *health = any(&mut self.random);
            }
        } else {
            let at = self.random.random_range(0..self.sites.len());
            let health = any(&mut self.random);
            self.weather.0.insert(self.sites[at].code.clone(), health);
        }
    }

    fn break_something(&mut self) {
        let gone = || ProviderError::Transient("gone".into());
        match self.random.random_range(0..8) {
            0 => self.twin.fail_apply(ApplyFault::Refuse(gone())),
            1 => self.twin.fail_apply(ApplyFault::LoseAnswer),
            2 => {
                let line = LINES[self.random.random_range(0..LINES.len())];
                let key = key(&format!("www A {line}"));
                self.twin.refuse_set(&key, gone());
            }
            _ => self.twin.heal(),
        }
    }

    /// Assigns the ISP lines to sites. With Portolan's rule, the group decides, so there is a single assignment. With
    /// the reference rule that the simulation compares it to, each live site decides alone, so there is one for each.
    fn decide_owners(&mut self) -> Vec<Owners> {
        match self.rule {
            Rule::Group => {
                let before = std::mem::take(&mut self.owners);
                let (service, sites) = (&self.service, &self.sites);
                self.owners = assign(service, sites, &self.weather, &before, self.now_ms);
                vec![self.owners.clone()]
            }
            Rule::Reference => {
                let is_up = |site: &&Site| self.weather.0.get(&site.code) == Some(&Health::Up);
                let living: Vec<&Site> = self.sites.iter().filter(is_up).collect();
                let codes: BTreeSet<&SiteCode> = living.iter().map(|site| &site.code).collect();
                let claims = living.iter().map(|me| {
                    let mine = |site: &&Site| site.code == me.code || !codes.contains(&site.code);
                    let lines = self.sites.iter().filter(mine).flat_map(|site| &site.lines);
                    let owner = || Owner {
                        sites: vec![me.code.clone()],
                        since_ms: self.now_ms,
                        why: "it lives".into(),
                        ..Owner::default()
                    };
                    let lines = lines.map(|own| {
                        let owner = BTreeMap::from([(Family::Ipv4, Box::new(owner()))]);
                        (own.line.clone(), owner)
                    });
                    Owners { lines: BTreeMap::from_iter(lines).into() }
                });
                claims.collect()
            }
        }
    }

    fn composed(&self, owners: &Owners) -> Composed {
        let addresses = self.sites.iter().map(|site| {
            let known = site.fixed(Family::Ipv4).to_vec();
            ((site.code.clone(), Family::Ipv4), known)
        });
        let addresses: SiteAddresses = addresses.collect();
        let served = Served { service: self.service.clone(), owners: owners.clone(), nodes: None };
        let caps = self.twin_caps();
        compose(vec![], &[served], &addresses, &BTreeMap::new(), &caps)
    }

    fn twin_caps(&self) -> portolan_dns::Caps {
        let describe = self.twin.describe();
        futures_util::FutureExt::now_or_never(describe).unwrap().unwrap()
    }

    /// One simulated reconcile round, in the same steps as the daemon's: read the zone, plan the changes, store the
    /// plan, make the changes, store the outcome. Sometimes the leader dies between two steps, and the next leader
    /// knows only what was stored.
    async fn round(&mut self, owners: &Owners) {
        let composed = self.composed(owners);
        let sets = self.twin.all().into_iter();
        let observed = Observation {
            sets: sets.map(|set| (set.key.clone(), set)).collect(),
            foreign: 0,
            ..Observation::default()
        };
        let desired = &composed.desired;
        let normalized: Normalized =
            desired.iter().map(|it: &Desired| (it.key.clone(), Ok(it.to_set()))).collect();
        let plan = decide(PlanInput {
            zone: &zone(),
            binding: &BindingName::parse("main").unwrap(),
            caps: &self.twin_caps(),
            desired,
            normalized: &normalized,
            observed: &observed,
            owned: &self.owned,
            kept: &composed.kept,
            now_ms: self.now_ms,
        });
        ownership::settle(&mut self.owned, &plan);
        let mut due: Vec<Action> = plan.changes().cloned().collect();
        self.settled = due.is_empty().then(|| owners.clone());
        if self.rule == Rule::Reference {
            // This rule imitates CocoaSyncer, an earlier DNS failover tool. There, a site only writes the ISP lines
            // that it takes over, and never deletes a record.
            due.retain(|action| action.kind != ActionKind::Delete);
        }
        for action in &due {
            ownership::intend(&mut self.owned, action, self.now_ms);
        }
        let changes: Vec<_> = due.iter().map(Action::to_change).collect();
        let applied = self.twin.apply(&zone(), &changes).await;
        let has_died = self.random.random_ratio(1, 10);
        if let Ok(results) = applied
            && !has_died
        {
            for (action, result) in due.iter().zip(&results) {
                ownership::learn(&mut self.owned, action, result, self.now_ms);
            }
        }
    }

    /// Checks the invariants that must hold at every read of the zone.
    fn check(&mut self) -> Result<(), String> {
        for foreign in &self.foreign {
            if self.twin.get(&foreign.key).as_ref() != Some(foreign) {
                return Err(format!("{} is somebody else's and was changed", foreign.key));
            }
        }
        for key in &self.stood {
            let stands = self.twin.get(key).is_some_and(|set| set.data.serves());
            if !stands {
                return Err(format!("{key} is missing"));
            }
        }
        let ours = |set: &RecordSet| !self.foreign.iter().any(|it| it.key == set.key);
        let standing: Vec<RecordSet> = self.twin.all().into_iter().filter(ours).collect();
        for set in standing {
            let [value] = set.data.values.as_slice() else {
                return Err(format!("{} points to several sites: {}", set.key, set.data));
            };
            let passed = self.passed.entry(set.key.clone()).or_default();
            if passed.last() != Some(&value.content) {
                passed.push(value.content.clone());
            }
            // Since the last change of any site's health, a line may have pointed to at most two sites: its old one and
            // its new one.
            if passed.len() > 2 {
                return Err(format!("{} has several owners: {passed:?}", set.key));
            }
            self.stood.insert(set.key);
        }
        Ok(())
    }

    /// Forgets the earlier addresses of each ISP line, and keeps only the current one. The test limits how often a line
    /// may move per change of a site's health, so this is called at each such change.
    fn forget_what_passed(&mut self) {
        for passed in self.passed.values_mut() {
            passed.drain(..passed.len().saturating_sub(1));
        }
    }
}

/// The seeds that `PORTOLAN_SEED` or `PORTOLAN_SEEDS` asks for, or else the first `usual` seeds.
pub(super) fn seeds(usual: u64) -> Vec<u64> {
    let number = |name| std::env::var(name).ok()?.parse().ok();
    match number("PORTOLAN_SEED") {
        Some(seed) => vec![seed],
        None => (0..number("PORTOLAN_SEEDS").unwrap_or(usual)).collect(),
    }
}

async fn run(seed: u64, count: usize, rule: Rule) -> Result<(), String> {
    let mut run = Run::new(seed, count, rule);
    let told = |broken| format!("{count} sites, seed {seed}: {broken}");
    for step in 0..STEPS {
        run.now_ms += 1_000;
        run.forget_what_passed();
        if step > 0 {
            run.change_weather();
            run.break_something();
        }
        let claims = run.decide_owners();
        for _ in 0..run.random.random_range(1..4) {
            for owners in &claims {
                if run.settled.as_ref() == Some(owners) {
                    continue;
                }
                run.round(owners).await;
                run.check().map_err(told)?;
            }
        }
    }
    // All sites are up again, so every line must be back at its own site.
    run.twin.heal();
    run.forget_what_passed();
    run.weather.0.values_mut().for_each(|health| *health = Health::Up);
    let claims = run.decide_owners();
    for owners in claims.iter().cycle().take(3 * claims.len()) {
        run.round(owners).await;
    }
    run.check().map_err(told)?;
    for site in &run.sites {
        for own in &site.lines {
            let key = key(&format!("www A {}", own.line));
            let stands = run.twin.get(&key).map(|set| set.data.values[0].content.clone());
            let home = site.fixed(Family::Ipv4)[0].to_string();
            if stands.as_ref() != Some(&home) {
                return Err(told(format!("{} is at {stands:?}", own.line)));
            }
        }
    }
    Ok(())
}

#[tokio::test]
async fn whatever_fails_a_line_has_one_owner_and_a_record() {
    for seed in seeds(100) {
        for count in [3, 5, 9] {
            if let Err(broken) = run(seed, count, Rule::Group).await {
                panic!("{broken}");
            }
        }
    }
}

#[tokio::test]
async fn reference_rule_gives_a_line_several_owners() {
    for seed in 0..100 {
        for count in [3, 5, 9] {
            let broken = run(seed, count, Rule::Reference).await;
            let fought = |broken: &String| broken.contains("several owners");
            assert!(broken.as_ref().is_err_and(fought), "{seed}: {broken:?}");
        }
    }
}
