//! Five voters in this process check more and more sites, with default options.
//!
//! The sites are in memory. What the members tell one another goes over loopback.

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use portolan_consensus::documents::{decode, encode};
use portolan_consensus::{Member, Revision, Space, StartMode, Txn, Versions, Watch};
use portolan_dns::twin::{Twin, Twins};
use portolan_health::{Check, DetectOptions, Detector, ProbeFailure, Probed, Verdict};
use portolan_lines::Site;
use portolan_steering::{
    NoClusters, Ports, Probes, Steering, SteeringOptions, Verifier, VerifyOptions,
};
use portolan_tests::{InProcess, PATIENCE, Port, eventually};
use prometheus::Registry;
use serde_json::json;
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::percent_of_a_core;
use super::plot::Plot;
use crate::{SETTLE, progress};

const SIZES: [u64; 3] = [100, 1_000, 10_000];
const VOTERS: u64 = 5;
/// The address of the first site.
const FIRST: u32 = Ipv4Addr::new(10, 0, 0, 1).to_bits();

#[derive(Clone, Default)]
struct Sites {
    /// How many are dead, from the first one on.
    dead: Arc<AtomicU32>,
    probes: Arc<AtomicU64>,
}

#[async_trait]
impl Probes for Sites {
    async fn probe(&self, address: IpAddr, _: &Check, _: Duration) -> Result<Probed, ProbeFailure> {
        self.probes.fetch_add(1, Relaxed);
        match address < Ipv4Addr::from(FIRST + self.dead.load(Relaxed)) {
            true => Err(ProbeFailure::Down("connection refused".into())),
            false => Ok(Probed::after(Duration::ZERO)),
        }
    }
}

pub(super) async fn measure(directory: &Path) -> [Plot; 2] {
    let of = "sites, checked by five voters";
    let mut cost = Plot::new("Checking each second, % of a core", of, &SIZES);
    let mut outage = Plot::new("A tenth of the sites dies, seconds", of, &SIZES);
    for count in SIZES {
        progress(&format!("checking {count} sites"));
        let home = TempDir::new_in(directory).expect("create the members' home");
        let (sites, mut tasks, mut voters) = (Sites::default(), JoinSet::new(), vec![]);
        let ports = [(); VOTERS as usize].map(|()| Port::reserve());
        for (id, port) in (1..).zip(&ports) {
            let data = home.path().join(id.to_string());
            let voter = join(id, port, &data, voters.first()).await;
            tasks.spawn(steering(&voter.member, &data, &sites).run(CancellationToken::new()));
            voters.push(voter);
        }
        let founder = &voters[0].member;
        let mut verdicts = founder.watch(Space::Steering, "verdict/", Revision::LATEST);
        founder.txn((0..count as u32).fold(Txn::new(), add_site)).await.unwrap();
        are_judged(&mut verdicts, count, true).await;
        sleep(SETTLE).await;

        let (began, before) = (Instant::now(), sites.probes.load(Relaxed));
        cost.add("all five together", percent_of_a_core().await);
        let each = (sites.probes.load(Relaxed) - before) as f64 / (VOTERS * count) as f64;
        assert!(each > 0.9 * began.elapsed().as_secs_f64(), "the probes fall behind");

        let began = Instant::now();
        sites.dead.store(count as u32 / 10, Relaxed);
        are_judged(&mut verdicts, count / 10, false).await;
        outage.add("all of them are judged down", began.elapsed().as_secs_f64());
        tasks.shutdown().await;
        for voter in voters {
            voter.stop().await;
        }
    }
    [cost, outage]
}

async fn are_judged(verdicts: &mut Watch, count: u64, up: bool) {
    for _ in 0..count {
        let event = timeout(PATIENCE, verdicts.next()).await.expect("a verdict").unwrap();
        let verdict: Verdict = decode(&event.key, &event.record.unwrap().value).unwrap();
        assert_eq!(verdict.up, up);
    }
}

fn add_site(txn: Txn, number: u32) -> Txn {
    let site = json!({
        "code": format!("s{number}"), "lines": ["default"], "check": {"type": "tcp", "port": 443},
        "addresses": {"ipv4": [Ipv4Addr::from(FIRST + number)]},
    });
    let site: Site = serde_json::from_value(site).unwrap();
    txn.put(Space::Steering, format!("site/s{number}"), encode(&site))
}

/// Returns a member when it votes.
async fn join(id: u64, port: &Port, data: &Path, founder: Option<&InProcess>) -> InProcess {
    let start = founder
        .map_or(StartMode::Bootstrap, |it| StartMode::Join(vec![it.member.advertise().to_owned()]));
    let started = InProcess::start(port, Some(id), data, start, Versions::default());
    let joined = started.await.expect("start a member");
    let votes = async || joined.member.voters().contains(&id).then_some(()).ok_or("not yet");
    eventually("the member votes", votes).await;
    joined
}

fn steering(member: &Member, data: &Path, sites: &Sites) -> Arc<Steering> {
    let ports = Ports {
        adopter: Default::default(),
        line_data: portolan_steering::LineData::new(member.clone()),
        providers: Arc::new(Twins(Twin::of(vec![], 1))),
        clusters: Arc::new(NoClusters),
        prober: Box::new(sites.clone()),
        detector: Detector::new(DetectOptions::default()).unwrap(),
        verifier: Verifier::on_network(
            member.clone(),
            None,
            VerifyOptions::default(),
            Default::default(),
        ),
        data: data.to_owned(),
    };
    Steering::new(member.clone(), ports, SteeringOptions::default(), &Registry::new()).unwrap()
}
