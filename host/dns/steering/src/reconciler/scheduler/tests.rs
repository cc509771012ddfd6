//! Tests of failovers amid routine work that would wait hours for the quota. A failover completes only if it goes
//! first.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use async_trait::async_trait;
use portolan_dns::twin::{ApplyFault, Twin};
use portolan_dns::{
    Caps, Change, ConnectError, DnsProvider, DomainName, Line, Outcome, PerItem, ProviderError,
    Providers, RecordPage, RecordSet, UnsealedBinding, ZoneName, ZonePage,
};
use portolan_health::{DetectOptions, Detector, ProbeOptions, Prober};
use portolan_quota::QuotaAccount;
use portolan_steering_store::SteeringOptions;
use prometheus::Registry;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::catalogue::SiteOrder;
use crate::planner::NoClusters;
use crate::steering::{Ports, Steering};
use crate::tests::fixtures::{Rig, eventually, idle_verifier};

/// The vendor's quota, in requests per day. Periodic zone reads may send a burst of 10 requests, and all non-failover
/// calls together a burst of 20.
const QUOTA: usize = 200;
const HOME: &str = "192.0.2.1";
const STANDBY: &str = "192.0.2.2";

/// The in-memory DNS provider, limited by an API request quota. Like a plugin, it uses one request of the quota for
/// each page that it reads and for each change.
#[derive(Clone)]
struct Metered {
    twin: Arc<Twin>,
    is_limited: Arc<AtomicBool>,
    requests: Arc<AtomicUsize>,
    account: Option<Arc<QuotaAccount>>,
}

impl Metered {
    async fn send(&self, requests: usize) {
        if !self.is_limited.load(SeqCst) {
            return;
        }
        let rate = serde_json::from_value(json!({"requests": QUOTA, "seconds": 86_400})).unwrap();
        for _ in 0..requests {
            let account = self.account.as_ref().unwrap();
            account.take(&[rate], Duration::ZERO).await.unwrap();
            self.requests.fetch_add(1, SeqCst);
        }
    }
}

impl Providers for Metered {
    fn connect(&self, _: UnsealedBinding) -> Result<Arc<dyn DnsProvider>, ConnectError> {
        Ok(Arc::new(self.clone()))
    }

    fn changes(&self) -> watch::Receiver<u64> {
        watch::channel(0).1
    }
}

#[async_trait]
impl DnsProvider for Metered {
    fn charged_to(&self, account: Arc<QuotaAccount>) -> Option<Arc<dyn DnsProvider>> {
        Some(Arc::new(Self { account: Some(account), ..self.clone() }))
    }

    async fn describe(&self) -> Result<Caps, ProviderError> {
        self.twin.describe().await
    }

    async fn validate(&self) -> Result<(), ProviderError> {
        Ok(())
    }

    async fn zones(&self, cursor: Option<&str>) -> Result<ZonePage, ProviderError> {
        self.twin.zones(cursor).await
    }

    async fn lines(&self, zone: &ZoneName) -> Result<Vec<Line>, ProviderError> {
        self.twin.lines(zone).await
    }

    async fn read(
        &self,
        zone: &ZoneName,
        name: Option<&DomainName>,
        cursor: Option<&str>,
    ) -> Result<RecordPage, ProviderError> {
        self.send(1).await;
        self.twin.read(zone, name, cursor).await
    }

    async fn normalize(
        &self,
        zone: &ZoneName,
        desired: &[RecordSet],
    ) -> Result<PerItem<RecordSet>, ProviderError> {
        self.twin.normalize(zone, desired).await
    }

    async fn apply(
        &self,
        zone: &ZoneName,
        changes: &[Change],
    ) -> Result<PerItem<Outcome>, ProviderError> {
        self.send(changes.len()).await;
        self.twin.apply(zone, changes).await
    }
}

/// A test setup with forty DNS zones. Only the zone that is read last has a service at two sites. So that service's
/// failover competes with the reads of all other zones.
struct Stage {
    rig: Rig,
    vendor: Metered,
}

impl Stage {
    async fn new() -> Self {
        let mut names: Vec<String> = (0..39).map(|it| format!("a{it}.example")).collect();
        names.push("example.com".to_owned());
        let zones = names.iter().map(|it| ZoneName::parse(it).unwrap());
        let twin = Twin::of(zones.collect(), 1_000);
        twin.set_caps(|caps| caps.changes_per_call = 5);
        let rig = Rig::start_with(Arc::clone(&twin), SteeringOptions::default()).await;
        rig.bind(&names.iter().map(String::as_str).collect::<Vec<_>>()).await;
        let vendor =
            Metered { twin, is_limited: Arc::default(), requests: Arc::default(), account: None };
        let mut stage = Self { rig, vendor };
        stage.elect();
        for zone in &names {
            stage.import(zone, 1).await;
        }
        stage.site("home", HOME, 0).await;
        stage.site("standby", STANDBY, 1).await;
        let service = json!({"zone": "example.com", "record": "www", "types": ["A"], "ttl": 60});
        stage.rig.steering.catalogue.services.put("shop", service, None).await.unwrap();
        stage
    }

    /// Replaces the leader with a new one that has no in-memory state.
    fn elect(&mut self) {
        let ports = Ports {
            adopter: Default::default(),
            line_data: crate::LineData::new(self.rig.member.clone()),
            providers: Arc::new(self.vendor.clone()),
            clusters: Arc::new(NoClusters),
            prober: Box::new(Prober::new(ProbeOptions::default()).unwrap()),
            detector: Detector::new(DetectOptions::default()).unwrap(),
            verifier: idle_verifier(&self.vendor.twin),
            data: self.rig.data.path().to_owned(),
        };
        let options = SteeringOptions {
            interval_ms: 200,
            calls_per_second: 10_000,
            ..SteeringOptions::default()
        };
        let member = self.rig.member.clone();
        self.rig.steering = Steering::new(member, ports, options, &Registry::new()).unwrap();
    }

    async fn site(&self, code: &str, address: &str, priority: u32) {
        let lines = json!([{"line": "default", "priority": priority}]);
        let site = json!({"lines": lines, "addresses": {"ipv4": [address]}});
        self.rig.steering.catalogue.sites.put(code, site, None).await.unwrap();
    }

    async fn import(&self, zone: &str, count: usize) {
        let record =
            |it| json!({"name": format!("host-{it}"), "type": "A", "ttl": 60, "values": [HOME]});
        let records: Vec<Value> = (0..count).map(record).collect();
        let put = self.rig.steering.catalogue.records.put(
            zone,
            json!({ "records": records }),
            None,
            false,
        );
        put.await.unwrap();
    }

    async fn serves(&self, address: &str) {
        eventually(&format!("www is at {address}"), || {
            self.rig.at("www A").is_some_and(|data| data.values[0].content == address)
        })
        .await;
    }

    async fn has_spent(&self, requests: usize) {
        eventually("the share is spent", || self.vendor.requests.load(SeqCst) >= requests).await;
    }

    async fn home_fails(&self) {
        let down = SiteOrder::Force { up: false };
        self.rig.steering.catalogue.sites.order("home", down).await.unwrap();
        self.serves(STANDBY).await;
    }
}

#[tokio::test]
async fn failover_overtakes_reads_plans_site_edits_and_an_import() {
    let mut stage = Stage::new().await;
    let work = stage.rig.work();
    stage.serves(HOME).await;
    eventually("all stands", || stage.rig.twin.all().len() == 41).await;
    work.stop().await;

    stage.vendor.is_limited.store(true, SeqCst);
    stage.elect();
    let work = stage.rig.work();
    stage.has_spent(10).await;
    stage.import("example.com", 300).await;
    stage.has_spent(20).await;
    let steering = Arc::clone(&stage.rig.steering);
    let plan =
        AbortOnDropHandle::new(tokio::spawn(async move { steering.reconciler.plan(None).await }));
    stage.site("third", "192.0.2.3", 2).await;

    stage.home_fails().await;
    let requests = stage.vendor.requests.load(SeqCst);
    assert!(requests < QUOTA / 4, "{requests}");
    assert!(!plan.is_finished());
    work.kill().await;
}

#[tokio::test]
async fn failover_cancels_a_slow_write_that_is_completed_later() {
    let stage = Stage::new().await;
    let (work, twin) = (stage.rig.work(), &stage.rig.twin);
    stage.serves(HOME).await;
    eventually("all stands", || twin.all().len() == 41).await;
    twin.fail_apply(ApplyFault::HangAfter(2));
    stage.import("example.com", 20).await;
    twin.hanging.acquire().await.unwrap().forget();

    stage.home_fails().await;
    eventually("the import is complete", || twin.all().len() == 60).await;
    work.stop().await;
}

#[tokio::test]
async fn plans_are_provisional_for_as_long_as_a_round_from_before_the_sync_writes() {
    let stage = Stage::new().await;
    let (work, twin) = (stage.rig.work(), &stage.rig.twin);
    stage.serves(HOME).await;
    eventually("all stands", || twin.all().len() == 41).await;
    twin.fail_apply(ApplyFault::HangAfter(2));
    stage.import("example.com", 20).await;
    twin.hanging.acquire().await.unwrap().forget();

    let (reconciler, zone) = (&stage.rig.steering.reconciler, Some("example.com"));
    let is_provisional = async || reconciler.plan(zone).await.unwrap()[0].provisional;
    assert!(!is_provisional().await);
    assert!(reconciler.apply(zone, None).await.unwrap()[0].provisional);
    assert!(is_provisional().await);

    // The failover ends the round that hangs.
    stage.home_fails().await;
    assert!(!is_provisional().await);
    work.stop().await;
}
