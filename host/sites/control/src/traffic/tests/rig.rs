//! A member with running steering. Its provider, name server, sites and cluster are in memory.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use portolan_consensus::testing;
use portolan_dns::fixtures::{key, zone};
use portolan_dns::twin::{Twin, Twins};
use portolan_dns::{ActionKind, DomainName, Family, LineCode, RecordSet};
use portolan_health::{Check, DetectOptions, Detector, ProbeFailure, Probed};
use portolan_lines::targets::Target;
use portolan_lines::{Advice, ClusterTarget, record_key};
use portolan_site_model::{
    DataForecast, Effort, QuorumForecast, Scenario, Services, SiteChange, SitesError, Traffic as _,
    TrafficForecast,
};
use portolan_steering::{
    Clusters, LineData, NodesUnknown, PlacedNode, Ports, Probes, Steering, SteeringOptions,
};
use portolan_steering_store::SnapshotHealth;
use portolan_types::now_ms;
use portolan_verify::{
    AddressQuery, Endpoint, HostAnswer, NameServers, NoReply, Reply, Server, Servers, Verifier,
    VerifyOptions, ZoneSetup,
};
use prometheus::Registry;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::configuration::site_of;
use crate::traffic::SiteTraffic;

pub(super) fn scenario(site: &str, change: SiteChange) -> Scenario {
    Scenario { site: site.to_owned(), change, to: None }
}

pub(super) fn whole_group() -> QuorumForecast {
    QuorumForecast { is_kept: true, voters: 1, left: [1].into(), ..QuorumForecast::default() }
}

pub(super) async fn eventually<T>(what: &str, find: impl AsyncFn() -> Option<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        if let Some(found) = find().await {
            return found;
        }
        assert!(Instant::now() < deadline, "in vain: {what}");
        sleep(Duration::from_millis(30)).await;
    }
}

/// Test helper: retries `attempt` until it succeeds or fails with a permanent error.
async fn step<T>(attempt: impl AsyncFn() -> Result<T, SitesError>) -> T {
    let ended = async || {
        Some(attempt().await).filter(|it| !it.as_ref().is_err_and(SitesError::is_transient))
    };
    eventually("a step", ended).await.unwrap()
}

#[derive(Clone)]
pub(super) struct Outside {
    twin: Arc<Twin>,
    dead: Arc<Mutex<Vec<&'static str>>>,
    /// The records that the name server answers with while it lags behind the provider.
    pub(super) stale: Arc<Mutex<Option<Vec<RecordSet>>>>,
}

#[async_trait]
impl Probes for Outside {
    async fn probe(&self, address: IpAddr, _: &Check, _: Duration) -> Result<Probed, ProbeFailure> {
        match self.dead.lock().contains(&site_of(address)) {
            true => Err(ProbeFailure::Down("no answer".into())),
            false => Ok(Probed::after(Duration::ZERO)),
        }
    }
}

#[async_trait]
impl NameServers for Outside {
    async fn find(&self, _: &ZoneSetup<'_>) -> Servers {
        let server = Server {
            name: "ns".into(),
            endpoint: Endpoint::Member(2),
            is_delegated: false,
            clients: [].into(),
        };
        Servers { servers: vec![server], ..Servers::default() }
    }

    async fn ask(&self, _: &Server, question: &AddressQuery) -> Result<Reply, NoReply> {
        let key = record_key(&question.name, question.family, &LineCode::default_line());
        let set = match &*self.stale.lock() {
            Some(sets) => sets.iter().find(|it| it.key == key).cloned(),
            None => self.twin.get(&key),
        };
        let values = set.into_iter().flat_map(|it| it.data.values);
        Ok(Reply::Addresses {
            addresses: values.map(|it| it.content.parse().unwrap()).collect(),
            echoes_subnet: false,
        })
    }

    async fn resolve(&self, _: &DomainName, _: Family, _: bool) -> Result<HostAnswer, NoReply> {
        Err(NoReply("no site is a host".into()))
    }
}

/// Each fake cluster has its master at the site `a`, and a replica at `b`.
#[async_trait]
impl Clusters for Outside {
    async fn nodes(&self, _: &ClusterTarget) -> Result<Vec<IpAddr>, NodesUnknown> {
        Ok(vec![[198, 18, 0, 9].into()])
    }

    async fn placement(&self, _: &ClusterTarget) -> Vec<PlacedNode> {
        let node = |(index, site): (u8, &str)| PlacedNode {
            shard: 0,
            addr: format!("198.18.{index}.9:6379"),
            site: Some(site.to_owned()),
            is_master: index == 0,
            is_readable: index > 0,
            is_drained: false,
        };
        [(0, "a"), (1, "b")].map(node).into()
    }
}

pub(super) struct Rig {
    pub(super) twin: Arc<Twin>,
    pub(super) outside: Outside,
    pub(super) steering: Arc<Steering>,
    pub(super) traffic: SiteTraffic,
    _running: (DropGuard, TempDir),
}

impl Rig {
    /// Starts a member with these sites and services, and returns once the provider has their records.
    pub(super) async fn start(sites: Vec<Value>, services: Vec<Value>) -> Self {
        let data = TempDir::new_in("/dev/shm").or_else(|_| TempDir::new()).unwrap();
        let (member, twin) =
            (testing::start_ready(data.path()).await, Twin::of(vec![zone()], 1_000));
        let outside =
            Outside { twin: Arc::clone(&twin), dead: Arc::default(), stale: Arc::default() };
        let ports = Ports {
            adopter: Default::default(),
            providers: Arc::new(Twins(Arc::clone(&twin))),
            clusters: Arc::new(outside.clone()),
            prober: Box::new(outside.clone()),
            detector: Detector::new(DetectOptions::default()).unwrap(),
            verifier: Verifier::new(Arc::new(outside.clone()), VerifyOptions::default()),
            line_data: LineData::new(member.clone()),
            data: data.path().to_owned(),
        };
        let options = SteeringOptions {
            calls_per_second: 10_000,
            judge_interval_ms: 100,
            ..SteeringOptions::default()
        };
        let steering = Steering::new(member, ports, options, &Registry::new()).unwrap();
        let (catalogue, stop) = (&steering.catalogue, CancellationToken::new());
        let binding = json!({"plugin": "twin", "zones": ["example.com"]});
        catalogue.bindings.put("main", binding, None, false).await.unwrap();
        for site in &sites {
            catalogue.sites.put(site["code"].as_str().unwrap(), site.clone(), None).await.unwrap();
        }
        for service in &services {
            catalogue
                .services
                .put(service["name"].as_str().unwrap(), service.clone(), None)
                .await
                .unwrap();
        }
        tokio::spawn(Arc::clone(&steering).run(stop.clone()));
        let rig = Self {
            twin,
            outside,
            traffic: SiteTraffic::new(Arc::clone(&steering)),
            steering,
            _running: (stop.drop_guard(), data),
        };
        rig.set_dead(&[]).await;
        rig
    }

    /// Makes the probes of exactly these sites fail, and waits until steering has nothing left to do.
    pub(super) async fn set_dead(&self, dead: &[&'static str]) {
        *self.outside.dead.lock() = dead.to_vec();
        eventually("steering is idle", async || self.is_idle(dead).await.then_some(())).await;
    }

    async fn is_idle(&self, dead: &[&str]) -> bool {
        let snapshot = self.steering.store.current_snapshot().await.unwrap();
        let is_judged = snapshot.purposes().iter().all(|(id, (target, _))| {
            let is_up = !matches!(target, Target::Server { address, .. } if dead.contains(&site_of(*address)));
            snapshot.verdict(id).is_some_and(|it| it.up == is_up)
        });
        let addresses = snapshot.addresses();
        let health = SnapshotHealth::new(&snapshot, &addresses, now_ms());
        let is_decided = is_judged
            && snapshot.services.iter().all(|(name, service)| {
                let owners =
                    snapshot.owners.get(name).map(|it| it.document.clone()).unwrap_or_default();
                health.assign(&service.document, &owners, &Advice::Pending) == owners
            });
        is_decided && {
            let plan = self.steering.reconciler.plan(None).await.unwrap().remove(0);
            plan.error.is_none() && plan.actions.iter().all(|it| it.action == ActionKind::None)
        }
    }

    pub(super) async fn forecast(&self, site: &str, change: SiteChange) -> TrafficForecast {
        self.traffic
            .forecast(
                &scenario(site, change),
                &whole_group(),
                &DataForecast::default(),
                Effort::Full,
            )
            .await
            .unwrap()
    }

    pub(super) async fn move_lines(&self, scenario: &Scenario) {
        step(async || self.traffic.move_lines(scenario).await).await;
    }

    /// Waits until the name server answers with the sites to which the DNS lines have moved, and returns the TTL in
    /// seconds.
    pub(super) async fn verify(&self, scenario: &Scenario, services: Services) -> u64 {
        step(async || self.traffic.verify(scenario, services, false).await).await.as_secs()
    }

    /// The site that a record set at the provider points to. `set` is a key such as `www A CT`.
    pub(super) fn site_in(&self, set: &str) -> &'static str {
        site_of(self.twin.get(&key(set)).unwrap().data.values[0].content.parse().unwrap())
    }
}
