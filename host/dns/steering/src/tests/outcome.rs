//! A randomised test of all of steering on a real store, with edits, site failures, rejections, delays and quota
//! limits.
//!
//! Sites have addresses or a host name, and also list nested lines. Services have random settings, and every other run
//! has the zone at two providers.
//!
//! The test checks one rule: for each service, line and family, clients get healthy addresses from the name server, or
//! a reported problem says what they get. Once everything is repaired, no problem may be reported.
//!
//! A seed fixes the events, not the threads' timing. `PORTOLAN_SEED=7` runs one, `PORTOLAN_SEEDS=200` that many.

mod vendor;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use parking_lot::Mutex;
use portolan_dns::Family;
use portolan_dns::fixtures::{key, zone};
use portolan_health::{Check, ProbeFailure, Probed};
use portolan_steering_store::SteeringOptions;
use portolan_types::Trouble;
use portolan_verify::{Verifier, VerifyOptions};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use tokio::time::{Instant, sleep};

use self::vendor::{BINDINGS, OwnServers, Vendor};
use super::fixtures::Rig;
use super::mirrors::Vendors;
use super::name_server::{HOST, HOST_ADDRESSES, LINES, Serving};
use crate::catalogue::SiteOrder;
use crate::monitor::Probes;

const STEPS: usize = 16;
const SITES: u8 = 4;
const SERVICES: [&str; 2] = ["shop", "blog"];
/// How many seeds run concurrently on the test's thread.
const AT_ONCE: usize = 8;
/// How long the test's invariant must hold without a break. The daemon reacts to an event within this time.
const QUIET: Duration = Duration::from_millis(700);
const PATIENCE: Duration = Duration::from_secs(60);
/// The kinds of problem report that excuse a DNS answer with a dead address. The test accepts such an answer only while
/// Portolan reports one of them. `site-down` and `zone-failing` do not count, because they do not say what answers
/// clients get.
const EXPLAINING: [&str; 2] = ["wrong-answer", "service-unserved"];

/// The addresses that do not respond.
#[derive(Clone, Default)]
struct Dead(Arc<Mutex<BTreeSet<IpAddr>>>);

#[async_trait]
impl Probes for Dead {
    async fn probe(&self, address: IpAddr, _: &Check, _: Duration) -> Result<Probed, ProbeFailure> {
        match self.0.lock().contains(&address) {
            true => Err(ProbeFailure::Down("connection refused".into())),
            false => Ok(Probed::after(Duration::ZERO)),
        }
    }
}

struct Run {
    random: StdRng,
    rig: Rig,
    /// The vendors that serve the zone.
    vendors: Vec<Vendor>,
    dead: Dead,
    /// The sites that exist, with their addresses.
    sites: BTreeMap<u8, Vec<IpAddr>>,
    drained: BTreeSet<u8>,
    /// The sites configured for each service, except its last resort: the site that is used only when all others are
    /// down.
    regular: BTreeMap<&'static str, Vec<u8>>,
    story: Vec<String>,
}

impl Run {
    async fn start(seed: u64, verifies: bool) -> Self {
        let vendors = BINDINGS.map(|it| Vendor::new(it, it != "main" || seed % 4 < 2));
        let twins = vendors.clone().map(|vendor| vendor.twin);
        let dead = Dead::default();
        let options = SteeringOptions {
            interval_ms: 200,
            calls_per_second: 10_000,
            backoff_min_ms: 20,
            backoff_max_ms: 200,
            judge_interval_ms: 100,
            read_ms: 1_500,
            ..SteeringOptions::default()
        };
        let verify = VerifyOptions {
            interval_ms: 300,
            queries_per_second: 10_000,
            grace_ms: 200,
            ..VerifyOptions::default()
        };
        let rig = Rig::start_among(Arc::clone(&twins[0]), options, |ports| {
            ports.prober = Box::new(dead.clone());
            ports.verifier = Verifier::new(Arc::new(OwnServers(vendors.clone())), verify);
            ports.providers = Arc::new(Vendors(twins));
        });
        let rig = rig.await;
        let vendors = vendors[..=usize::from(seed % 2 == 1)].to_vec();
        for Vendor { binding, .. } in &vendors {
            let body = json!({
                "plugin": "twin", "zones": [zone()], "settings": {"server": binding},
                "verify": {"enabled": verifies},
            });
            let bindings = &rig.steering.catalogue.bindings;
            bindings.put(binding, body, None, false).await.unwrap();
        }
        let mut run = Self {
            random: StdRng::seed_from_u64(seed),
            rig,
            vendors,
            dead,
            sites: BTreeMap::new(),
            drained: BTreeSet::new(),
            regular: BTreeMap::new(),
            story: Vec::new(),
        };
        for site in 0..SITES - 1 {
            run.put_site(site, false).await;
        }
        for service in SERVICES {
            run.put_service(service).await;
        }
        run
    }

    /// Creates or replaces a site with random settings. With `is_whole`, it has IPv4 and IPv6 addresses and is a
    /// fallback for all ISP lines. The highest-numbered site may get a host name instead of addresses.
    async fn put_site(&mut self, site: u8, is_whole: bool) {
        let random = &mut self.random;
        let hosts = |random: &mut StdRng, least| random.random_range(least..=2);
        let ipv4 = (0..hosts(random, 1)).map(|host: u8| format!("192.0.2.1{site}{host}"));
        let ipv4: Vec<String> = ipv4.collect();
        let ipv6 =
            (0..hosts(random, is_whole.into())).map(|host| format!("2001:db8::{site}:{host}"));
        let ipv6: Vec<String> = ipv6.collect();
        let lines =
            LINES.iter().filter(|it| random.random_ratio(1, 3) || is_whole && **it == "default");
        let lines: Vec<&&str> = lines.collect();
        let fallback = (is_whole || random.random_ratio(3, 4)).then_some(site);
        let mut body = json!({"lines": lines, "fallback": fallback});
        let addresses = if site == SITES - 1 && random.random_ratio(3, 4) {
            body["host"] = json!({"name": HOST});
            HOST_ADDRESSES.to_vec()
        } else {
            body["addresses"] = json!({"ipv4": ipv4, "ipv6": ipv6});
            let addresses = ipv4.iter().chain(&ipv6);
            addresses.map(|it| it.parse().unwrap()).collect()
        };
        self.story.push(format!("site s{site}: {body}"));
        let code = format!("s{site}");
        self.rig.steering.catalogue.sites.put(&code, body, None).await.unwrap();
        self.sites.insert(site, addresses);
        self.order(site, SiteOrder::Resume).await;
    }

    async fn put_service(&mut self, name: &'static str) {
        let check = json!({
            "type": "tcp", "port": 80, "interval_ms": 200, "timeout_ms": 200,
            "down_after": 1, "up_after": 1, "stable_ms": 0,
        });
        let random = &mut self.random;
        let mut sites: Vec<u8> = self.sites.keys().copied().collect();
        sites.shuffle(random);
        let code = |site: &u8| format!("s{site}");
        let last_resort = sites.pop_if(|_| random.random_bool(0.3));
        let mut regular: Vec<u8> = (0..SITES).filter(|it| Some(*it) != last_resort).collect();
        let mut body = match (random.random_range(0..4), sites.as_slice()) {
            (0, [primary, spares @ ..]) => {
                regular.clone_from(&sites);
                json!({"primary": code(primary), "spares": Vec::from_iter(spares.iter().map(code))})
            }
            (1, [site, ..]) => {
                json!({"overrides": {code(site): {"lines": [LINES.choose(random)]}}})
            }
            (kind, _) => json!({"spread": kind == 2}),
        };
        body["last_resort"] = json!(last_resort.as_ref().map(code));
        body["fail_back"] = json!(["automatic", "manual"].choose(random));
        self.story.push(format!("service {name}: {body}"));
        self.regular.insert(name, regular);
        (body["zone"], body["record"], body["check"]) = (json!(zone()), json!(name), check);
        let put = self.rig.steering.catalogue.services.put(name, body, None);
        put.await.unwrap();
    }

    async fn order(&mut self, site: u8, order: SiteOrder) {
        match order {
            SiteOrder::Drain => self.drained.insert(site),
            _ => self.drained.remove(&site),
        };
        let code = format!("s{site}");
        self.rig.steering.catalogue.sites.order(&code, order).await.unwrap();
    }

    /// Applies a random event: an operator changes something, or an address dies or recovers.
    async fn change_sites(&mut self) {
        let site = self.random.random_range(0..SITES);
        let Some(addresses) = self.sites.get(&site).cloned() else {
            return self.put_site(site, false).await;
        };
        let address = *addresses.choose(&mut self.random).unwrap();
        let event = match self.random.random_range(0..10) {
            0 => return self.put_site(site, false).await,
            1 => {
                let service = SERVICES.choose(&mut self.random).unwrap();
                return self.put_service(service).await;
            }
            2 => {
                let code = format!("s{site}");
                self.rig.steering.catalogue.sites.delete(&code, None, true).await.unwrap();
                self.sites.remove(&site);
                "is deleted".to_owned()
            }
            3 => {
                self.order(site, SiteOrder::Drain).await;
                "is drained".to_owned()
            }
            4 => {
                self.dead.0.lock().extend(addresses);
                "dies".to_owned()
            }
            5 | 6 => {
                self.dead.0.lock().retain(|it| !addresses.contains(it));
                self.order(site, SiteOrder::Resume).await;
                let services = &self.rig.steering.catalogue.services;
                services.fail_back(SERVICES[0], None, None).await.unwrap();
                "returns".to_owned()
            }
            // This site is published as a CNAME, which cannot omit a single dead address of its target. So the test
            // kills all of the site's addresses at once.
            _ if addresses == HOST_ADDRESSES => {
                self.dead.0.lock().extend(addresses);
                "dies".to_owned()
            }
            _ => {
                self.dead.0.lock().insert(address);
                format!("loses {address}")
            }
        };
        self.story.push(format!("s{site} {event}"));
    }

    fn change_provider(&mut self) {
        let random = &mut self.random;
        let (service, line) = (SERVICES.choose(random).unwrap(), LINES.choose(random).unwrap());
        let at = format!("{service} A {line}");
        let vendor = self.vendors.choose(random).unwrap();
        let event = vendor.change(random, &at);
        self.story.push(format!("{} {event} ({at})", vendor.binding));
    }

    /// The first line and family whose clients do not get healthy addresses of a service from a vendor.
    fn unhealthy(&self, service: &str, vendor: &Vendor) -> Option<String> {
        let dead = self.dead.0.lock();
        let sites = self.sites.iter();
        let sites = sites.filter(|(site, _)| self.regular[service].contains(*site));
        let in_use = sites.clone().filter(|it| !self.drained.contains(it.0));
        let healthy = in_use.flat_map(|it| it.1).filter(|it| !dead.contains(*it));
        let healthy: BTreeSet<&IpAddr> = healthy.collect();
        // When deciding whether the service has IPv6, ignore the addresses of sites that are configured with a host
        // name instead of IP addresses.
        let mut own = sites.flat_map(|it| it.1).filter(|it| !HOST_ADDRESSES.contains(*it));
        let has_ipv6 = own.any(IpAddr::is_ipv6);
        let name = key(&format!("{service} A")).name;
        let mut questions = LINES.iter().flat_map(|line| Family::ALL.map(|family| (line, family)));
        questions.find_map(|(line, family)| {
            let got = vendor.server.answer(&name, family, line);
            let got = got.unwrap_or_default();
            let is_good = match got.is_empty() {
                true => family == Family::Ipv6 && !has_ipv6,
                false => got.iter().all(|it| healthy.contains(it)),
            };
            let binding = vendor.binding;
            (!is_good).then(|| format!("{service} {line} {family} gets {got:?} at {binding}"))
        })
    }

    /// All pairs of a service and a vendor.
    fn names(&self) -> impl Iterator<Item = (&'static str, &Vendor)> {
        let vendors = self.vendors.iter();
        vendors.flat_map(|vendor| SERVICES.map(|service| (service, vendor)))
    }

    /// Describes what is still wrong: the first DNS answer that points to a dead address, or else the first problem in
    /// `troubles`. `None` if all is well.
    fn left(&self, troubles: &[Trouble]) -> Option<String> {
        let unhealthy = self.names().find_map(|(service, vendor)| self.unhealthy(service, vendor));
        unhealthy.or_else(|| troubles.first().map(|it| format!("left: {}", it.message)))
    }

    /// Polls `broken`, which returns a description of what is wrong, or `None` if all is well. Succeeds once it has
    /// kept returning `None` for the duration `QUIET`, and fails after the timeout `patience`.
    async fn settles(
        &self,
        patience: Duration,
        broken: impl Fn(&[Trouble]) -> Option<String>,
    ) -> Result<(), String> {
        let (began, mut since) = (Instant::now(), Instant::now());
        loop {
            let troubles = self.rig.steering.overview().await.unwrap().troubles;
            match broken(&troubles) {
                None if since.elapsed() > QUIET => return Ok(()),
                None => {}
                Some(what) if began.elapsed() > patience => {
                    return Err(format!("{what}\n{troubles:#?}\n{}", self.story.join("\n")));
                }
                Some(_) => since = Instant::now(),
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    async fn keeps_the_rule(&self, patience: Duration) -> Result<(), String> {
        let unexplained = |troubles: &[Trouble]| {
            let mut silent = self.names().filter(|(service, vendor)| {
                let explains = |it: &Trouble| {
                    let at = it.subject.split_once(" at ");
                    EXPLAINING.contains(&it.kind.name())
                        && it.subject.starts_with(service)
                        && at.is_none_or(|(_, binding)| binding == vendor.binding)
                };
                !troubles.iter().any(explains)
            });
            let silent = silent.find_map(|(service, vendor)| self.unhealthy(service, vendor));
            silent.map(|what| format!("no trouble says that {what}"))
        };
        self.settles(patience, unexplained).await
    }
}

async fn run(seed: u64) -> Result<(), String> {
    let mut run = Run::start(seed, true).await;
    let work = run.rig.work();
    for _ in 0..STEPS {
        run.keeps_the_rule(PATIENCE).await?;
        if run.random.random_bool(0.5) {
            run.change_provider();
        }
        run.change_sites().await;
    }
    run.keeps_the_rule(PATIENCE).await?;
    run.vendors.iter().for_each(Vendor::heal);
    run.dead.0.lock().clear();
    for site in 0..SITES {
        run.put_site(site, true).await;
    }
    run.settles(PATIENCE, |it| run.left(it)).await?;
    work.stop().await;
    Ok(())
}

#[tokio::test]
async fn clients_get_healthy_addresses_or_a_trouble_says_what_they_get() {
    for seeds in super::simulation::seeds(AT_ONCE as u64).chunks(AT_ONCE) {
        for (seed, ran) in seeds.iter().zip(join_all(seeds.iter().copied().map(run)).await) {
            assert!(ran.is_ok(), "seed {seed}: {}", ran.unwrap_err());
        }
    }
}

#[tokio::test]
async fn without_verification_the_oracle_finds_a_paused_zone() {
    let mut run = Run::start(0, false).await;
    for site in 0..SITES {
        run.put_site(site, true).await;
    }
    let _work = run.rig.work();
    run.settles(PATIENCE, |it| run.left(it)).await.unwrap();
    *run.vendors[0].server.serving.lock() = Serving::Paused;
    let broken = run.keeps_the_rule(2 * QUIET).await.unwrap_err();
    assert!(broken.starts_with("no trouble says that"), "{broken}");
}
