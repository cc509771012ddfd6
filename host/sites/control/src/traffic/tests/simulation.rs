//! Tests that the predicted DNS records after a site's loss match a simulation in which the site's probes fail.
//!
//! The prediction changes all members' health reports at once, and decides in one step. In the simulation, each member
//! counts probes that time out one by one, and the leader decides on every state in between. The simulation's final
//! records are the expected result.
//!
//! `PORTOLAN_SEEDS=10000` runs that many configurations, and `PORTOLAN_SEED=7` runs only that seed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use portolan_consensus::documents::encode;
use portolan_dns::fixtures::zone;
use portolan_dns::{Caps, Desired, LineCode, RecordSet};
use portolan_health::{ProbeFailure, Probed};
use portolan_lines::targets::Target;
use portolan_lines::{MasterSites, Served, Service, Site, compose};
use portolan_site_model::{QuorumForecast, Risk, SiteChange};
use portolan_steering::monitor::simulated::{ProbeResult, SimulatedGroup};
use portolan_steering::policies::Advices;
use portolan_steering_store::{SteeringOptions, SteeringSnapshot, keys};
use portolan_types::MemberId;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{from_value, json};

use super::configuration::{Configuration, LINES, SITES, site_of};
use super::rig::{Rig, scenario};
use crate::traffic::evacuation::is_at;
use crate::traffic::forecast::lines::Assumptions;
use crate::traffic::forecast::outcome::Outcome;

/// A time that is longer than any check takes to fail, in milliseconds.
const DETECTION_MS: u64 = 9_000;
/// The longest simulated time, in milliseconds, from a site's loss until its database masters have failed over.
const FAILOVER_MS: u64 = 5_000;

/// The sites that the DNS records point to, by service, line and record type.
#[derive(Debug, PartialEq)]
struct Records(BTreeMap<[String; 3], BTreeSet<String>>);

impl Records {
    fn of(sets: impl IntoIterator<Item = RecordSet>) -> Self {
        let each = sets.into_iter().map(|RecordSet { key, data, .. }| {
            let service = key.name.as_str().split('.').next().unwrap();
            let sites =
                data.values.iter().map(|it| site_of(it.content.parse().unwrap()).to_owned());
            ([service, key.line.as_str(), key.rtype.as_str()].map(str::to_owned), sites.collect())
        });
        Self(each.collect())
    }

    fn desired(snapshot: &SteeringSnapshot, has_lines: bool) -> Self {
        let served = snapshot.owners.iter().map(|(name, owners)| Served {
            service: snapshot.services[name].document.clone(),
            owners: owners.document.clone(),
            nodes: None,
        });
        let mut caps = Caps::default();
        caps.features.lines = has_lines;
        let all = compose(
            Vec::new(),
            &Vec::from_iter(served),
            &snapshot.addresses(),
            &snapshot.weights(),
            &caps,
        );
        Self::of(all.desired.iter().map(Desired::to_set))
    }

    fn make_move(&mut self, key: [&str; 3], from: &[String], to: &[String]) {
        let before = self.0.insert(key.map(str::to_owned), to.iter().cloned().collect());
        self.0.retain(|_, sites| !sites.is_empty());
        assert_eq!(before.unwrap_or_default(), from.iter().cloned().collect(), "{key:?}");
    }

    /// Asserts that the forecast of a site's loss was right. Its `risks` must name exactly the ISP lines whose records
    /// still point to the site `dead`.
    fn assert_foretold(&self, dead: &str, risks: &[Risk]) {
        let left = self.0.iter().filter(|(_, sites)| sites.contains(dead));
        let left = left.map(|([service, line, _], _)| (service.as_str(), line.as_str()));
        let foretold = risks.iter().filter_map(|risk| {
            let lines =
                risk.message.split_once(&format!("stays at {dead} on "))?.1.split_once(':')?.0;
            Some(lines.split(", ").map(|line| (risk.subject.as_str(), line)))
        });
        assert_eq!(BTreeSet::from_iter(foretold.flatten()), left.collect());
    }
}

#[derive(Debug)]
struct MemberSetup {
    id: MemberId,
    is_voter: bool,
    site: Option<&'static str>,
    line: Option<&'static str>,
    has_ipv6: bool,
    /// The member's latency to each site. `None` for a site that it does not reach.
    latencies_ms: BTreeMap<&'static str, Option<u64>>,
}

#[derive(Debug)]
struct Run {
    seed: u64,
    configuration: Configuration,
    members: Vec<MemberSetup>,
    /// An address that is dead from the start.
    broken: Option<std::net::IpAddr>,
    victim: &'static str,
    /// Where the database masters are in this simulation: their site before the outage, and their site after it.
    masters: [&'static str; 2],
    has_lines: bool,
}

impl Run {
    fn new(seed: u64, random: &mut StdRng) -> Self {
        let mut configuration = Configuration::random(random, 2);
        let sites = &SITES[..configuration.sites.len()];
        let voters = *[1, 3, 3, 3, 5].choose(random).unwrap();
        let members = (1..=voters + u64::from(random.random_bool(0.2))).map(|id| MemberSetup {
            id,
            is_voter: id <= voters,
            site: sites.choose(random).copied().filter(|_| random.random_bool(0.6)),
            line: LINES[1..]
                .choose(random)
                .copied()
                .filter(|_| id > voters || random.random_bool(0.15)),
            has_ipv6: random.random_bool(0.8),
            latencies_ms: sites
                .iter()
                .map(|it| (*it, random.random_bool(0.93).then(|| random.random_range(1..150))))
                .collect(),
        });
        let members = Vec::from_iter(members);
        for site in &mut configuration.sites {
            site["member"] =
                json!(members.iter().find(|it| it.site == site["code"].as_str()).map(|it| it.id));
        }
        let [victim, before, after] = [(); 3].map(|()| *sites.choose(random).unwrap());
        Self {
            seed,
            configuration,
            members,
            victim,
            broken: random.random_bool(0.3).then(|| [198, 18, random.random_range(0..4), 1].into()),
            masters: [before, if before == victim { after } else { before }],
            has_lines: random.random_bool(0.85),
        }
    }

    fn snapshot(&self) -> SteeringSnapshot {
        let mut snapshot = SteeringSnapshot::default();
        for site in &self.configuration.sites {
            let site: Site = from_value(site.clone()).unwrap();
            snapshot.assume(&keys::site(&site.code), Some(encode(&site)));
        }
        for service in &self.configuration.services {
            let service: Service = from_value(service.clone()).unwrap();
            service.check().unwrap();
            snapshot.assume(&keys::service(&service.name), Some(encode(&service)));
        }
        snapshot.arrived_ms.clear();
        move_masters(&mut snapshot, self.masters[0], 0);
        snapshot
    }

    fn probe(&self, from: MemberId, target: &Target, dead: Option<&str>) -> ProbeResult {
        let member = |id: MemberId| &self.members[id as usize - 1];
        let took_ms = match *target {
            Target::Member(id) => (member(id).site != dead || dead.is_none()).then_some(1),
            Target::Server { address, .. } if address.is_ipv6() && !member(from).has_ipv6 => {
                return Err(ProbeFailure::Unable("no IPv6".into()));
            }
            Target::Server { address, .. }
                if Some(address) == self.broken || Some(site_of(address)) == dead =>
            {
                None
            }
            Target::Server { address, .. } => member(from).latencies_ms[site_of(address)],
        };
        took_ms
            .map(|ms| Probed::after(Duration::from_millis(ms)))
            .ok_or_else(|| ProbeFailure::Down("no answer".into()))
    }

    fn quorum(&self) -> QuorumForecast {
        let ids = |is_one: &dyn Fn(&&MemberSetup) -> bool| {
            BTreeSet::from_iter(self.members.iter().filter(is_one).map(|it| it.id))
        };
        let (voters, lost) = (ids(&|it| it.is_voter), ids(&|it| it.site == Some(self.victim)));
        let left = &voters - &lost;
        QuorumForecast {
            is_kept: left.len() * 2 > voters.len(),
            left,
            lost,
            ..QuorumForecast::default()
        }
    }

    /// Predicts the effects of losing the site, kills the simulated site, and compares the prediction with what
    /// happens.
    fn check(&self, random: &mut StdRng) -> Outcome {
        let (snapshot, options) = (self.snapshot(), SteeringOptions::default());
        let targets = snapshot.purposes();
        let mut group = SimulatedGroup::new(snapshot, &targets, &options);
        for it in &self.members {
            group.join(it.id, it.is_voter, it.line.map(|it| LineCode::parse(it).unwrap()));
        }
        group.pass(DETECTION_MS, random, |from, target| self.probe(from, target, None));
        group.skip(3_600_000);
        let assumed = Assumptions {
            snapshot: group.snapshot.clone(),
            reports: group.reports.clone(),
            advices: Advices::default(),
            options: options.clone(),
            scenario: scenario(self.victim, SiteChange::Loss),
            quorum: self.quorum(),
            masters: [("shop/cart".to_owned(), [self.masters[1].to_owned()].into())].into(),
            failover_ms: (self.masters[0] != self.masters[1])
                .then(|| ("shop/cart".to_owned(), FAILOVER_MS))
                .into_iter()
                .collect(),
            without_lines: (!self.has_lines).then(zone).into_iter().collect(),
            now_ms: group.now_ms,
        };
        let (forecast, mut expected) =
            (assumed.outcome(), Records::desired(&group.snapshot, self.has_lines));
        for (kind, services) in &forecast.moves {
            for (service, family) in
                services.iter().flat_map(|it| kind.families.iter().map(move |family| (it, family)))
            {
                expected.make_move(
                    [service.as_str(), kind.line.as_str(), family.record_type()],
                    &kind.from,
                    &kind.to,
                );
            }
        }
        group.dead = assumed.quorum.lost;
        self.kill(&mut group, &forecast, random);
        let records = Records::desired(&group.snapshot, self.has_lines);
        assert_eq!(expected, records);
        records.assert_foretold(self.victim, &forecast.risks);
        forecast
    }

    fn kill(&self, group: &mut SimulatedGroup<'_>, forecast: &Outcome, random: &mut StdRng) {
        let (died_ms, failover_ms) =
            (group.now_ms, random.random_range(1..FAILOVER_MS / 500) * 500);
        while group.now_ms < died_ms + DETECTION_MS {
            if group.now_ms == died_ms + failover_ms {
                move_masters(&mut group.snapshot, self.masters[1], group.now_ms);
            }
            group.pass(500, random, |from, target| self.probe(from, target, Some(self.victim)));
            let due =
                forecast.moves.iter().filter(|(it, _)| died_ms + it.detection_ms <= group.now_ms);
            for (kind, services) in due.filter(|(it, _)| !it.to.iter().any(|it| it == self.victim))
            {
                let owners = &group.snapshot.owners[services[0].as_str()].document;
                let is_late = owners
                    .of(&kind.line, kind.families[0])
                    .is_some_and(|it| is_at(it, self.victim));
                assert!(!is_late, "later than foretold: {kind:?} {services:?}");
            }
        }
        group.skip(60_000);
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let Configuration { sites, services } = &self.configuration;
            let (seed, members, faults) =
                (self.seed, &self.members, (self.victim, self.broken, self.masters));
            eprintln!(
                "PORTOLAN_SEED={seed}: {faults:?}\n{}\n{}\n{members:?}",
                json!(sites),
                json!(services)
            );
        }
    }
}

fn move_masters(snapshot: &mut SteeringSnapshot, site: &str, now_ms: u64) {
    let before = snapshot.masters.get("shop/cart").map(|it| &it.document);
    if let Some(after) = MasterSites::moved(before, &[site.to_owned()].into(), now_ms) {
        snapshot.assume(&keys::masters("shop/cart"), Some(encode(&after)));
    }
}

#[test]
fn the_forecast_equals_what_a_simulated_group_does() {
    let number = |name| std::env::var(name).ok().map(|it| it.parse::<u64>().unwrap());
    let seeds =
        number("PORTOLAN_SEED").map_or(0..number("PORTOLAN_SEEDS").unwrap_or(60), |it| it..it + 1);
    let (mut moves, mut risks, mut failed) = (0, BTreeMap::new(), Vec::new());
    for seed in seeds.clone() {
        let Ok(forecast) = std::panic::catch_unwind(|| {
            let random = &mut StdRng::seed_from_u64(seed);
            Run::new(seed, random).check(random)
        }) else {
            failed.push(seed);
            continue;
        };
        moves += forecast.moves.values().map(Vec::len).sum::<usize>();
        for risk in forecast.risks {
            *risks.entry(risk.kind).or_insert(0) += 1;
        }
    }
    println!("seeds {seeds:?}: {moves} lines moved; risks: {risks:?}");
    assert!(failed.is_empty(), "{} seeds failed: {failed:?}", failed.len());
    assert!(seeds.count() < 60 || moves > 0 && risks.len() >= 3);
}

#[tokio::test]
async fn the_forecast_equals_what_a_running_member_writes_to_its_provider() {
    let mut moves = 0;
    for seed in 0..3 {
        let Configuration { mut sites, mut services } =
            Configuration::random(&mut StdRng::seed_from_u64(seed), 8);
        for check in sites
            .iter_mut()
            .chain(&mut services)
            .map(|it| &mut it["check"])
            .filter(|it| it.is_object())
        {
            check["interval_ms"] = json!(200);
        }
        let rig = Rig::start(sites, services).await;
        let (forecast, mut expected) =
            (rig.forecast("a", SiteChange::Loss).await, Records::of(rig.twin.all()));
        for moved in &forecast.lines {
            for (service, rtype) in moved
                .services
                .iter()
                .flat_map(|it| moved.types.iter().map(move |rtype| (it, rtype)))
            {
                expected.make_move([service, &moved.line, rtype], &moved.from, &moved.to);
                moves += 1;
            }
        }
        rig.set_dead(&["a"]).await;
        let records = Records::of(rig.twin.all());
        assert_eq!(expected, records, "seed {seed}");
        records.assert_foretold("a", &forecast.risks);
    }
    assert!(moves > 0);
}
