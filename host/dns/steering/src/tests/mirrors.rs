//! Tests of one zone that is served by several providers.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use portolan_dns::fixtures::{key, set, zone};
use portolan_dns::twin::{ApplyFault, Twin};
use portolan_dns::{
    ConnectError, DnsProvider, LineCode, ProviderError, Providers, RecordType, UnsealedBinding,
};
use portolan_steering_store::{SteeringError, SteeringOptions};
use portolan_verify::{
    AddressQuery, NameServers, NoReply, Reply, Server, Servers, Verdict, Verifier, VerifyOptions,
    ZoneSetup,
};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::fixtures::{PATIENCE, Rig, eventually};
use super::name_server::TwinServer;
use crate::catalogue::{RefusalView, SiteOrder};
use crate::reconciler::ZoneState;

const SH: &str = "192.0.2.1";
const BJ: &str = "192.0.2.2";

/// Two in-memory vendors. The binding `main` connects to the first, and all other bindings to the second.
pub(super) struct Vendors(pub(super) [Arc<Twin>; 2]);

impl Providers for Vendors {
    fn connect(&self, account: UnsealedBinding) -> Result<Arc<dyn DnsProvider>, ConnectError> {
        let twin = &self.0[usize::from(account.binding.as_str() != "main")];
        Ok(Arc::clone(twin) as _)
    }

    fn changes(&self) -> watch::Receiver<u64> {
        watch::channel(0).1
    }
}

/// Simulates a zone that is delegated to the name servers of both DNS vendors. The first vendor's server answers the
/// leader's queries as if they came from the ISP line `CT`.
#[async_trait]
impl NameServers for Vendors {
    async fn resolve(
        &self,
        host: &portolan_dns::DomainName,
        family: portolan_dns::Family,
        private: bool,
    ) -> Result<portolan_verify::HostAnswer, NoReply> {
        TwinServer::of(&self.0[0]).resolve(host, family, private).await
    }

    async fn find(&self, setup: &ZoneSetup<'_>) -> Servers {
        let mut found = TwinServer::of(&self.0[0]).find(setup).await;
        found.servers[0].is_delegated = true;
        let mut first = found.servers[0].clone();
        let on_ct = first.clients[&LineCode::parse("CT").unwrap()];
        first.clients.insert(LineCode::default_line(), on_ct);
        first.name = "first".into();
        found.servers.push(first);
        found
    }

    async fn ask(&self, server: &Server, question: &AddressQuery) -> Result<Reply, NoReply> {
        let twin = &self.0[usize::from(server.name != "first")];
        TwinServer::of(twin).ask(server, question).await
    }
}

/// A test setup with the service `shop`, whose line CT is at `sh` and `default` at `bj`, in a zone that the provider
/// `main` serves.
struct Stage {
    rig: Rig,
    second: Arc<Twin>,
}

impl Stage {
    async fn new() -> Self {
        let twins = [Twin::new(&zone()), Twin::new(&zone())];
        let vendors = Arc::new(Vendors(twins.clone()));
        let options = SteeringOptions {
            interval_ms: 100,
            calls_per_second: 10_000,
            backoff_min_ms: 20,
            backoff_max_ms: 100,
            ..SteeringOptions::default()
        };
        let on_request = VerifyOptions {
            interval_ms: 86_400_000,
            grace_ms: 86_400_000,
            ..VerifyOptions::default()
        };
        let [first, second] = twins;
        let rig = Rig::start_among(first, options, |ports| {
            ports.providers = Arc::clone(&vendors) as _;
            ports.verifier = Verifier::new(vendors, on_request);
        });
        let rig = rig.await;
        rig.bind(&["example.com"]).await;
        for (code, line, address) in [("sh", "CT", SH), ("bj", "default", BJ)] {
            let site = json!({"lines": [line], "addresses": {"ipv4": [address]}});
            let sites = &rig.steering.catalogue.sites;
            sites.put(code, site, None).await.unwrap();
        }
        let stage = Self { rig, second };
        stage.shop(Value::Null).await.unwrap();
        stage
    }

    async fn shop(&self, survivor: Value) -> Result<(), SteeringError> {
        let service =
            json!({"zone": "example.com", "record": "www", "types": ["A"], "survivor": survivor});
        let services = &self.rig.steering.catalogue.services;
        services.put("shop", service, None).await.map(drop)
    }

    async fn join(&self, name: &str) -> Result<(), SteeringError> {
        let body = json!({"plugin": "twin", "zones": ["example.com"]});
        let bindings = &self.rig.steering.catalogue.bindings;
        bindings.put(name, body, None, false).await.map(drop)
    }

    async fn leave(&self, name: &str, force: bool) -> Result<(), SteeringError> {
        let bindings = &self.rig.steering.catalogue.bindings;
        let patched = bindings.patch(name, json!({"zones": []}), None, force);
        patched.await.map(drop)
    }

    /// Waits until the zone has these states, one for each of its providers.
    async fn states(&self, states: &[ZoneState]) {
        eventually(&format!("{states:?}"), || {
            let live = self.rig.steering.reconciler.statuses.live();
            live.iter().map(|it| &it.state).eq(states)
        })
        .await;
    }
}

async fn has(twin: &Twin, at: &str, address: Option<&str>) {
    eventually(&format!("{at} is {address:?}"), || {
        let set = twin.get(&key(at));
        set.as_ref().map(|it| it.data.values[0].content.as_str()) == address
    })
    .await;
}

fn refused(result: Result<(), SteeringError>, words: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(words), "{error}");
}

#[tokio::test]
async fn failing_provider_is_named_and_does_not_delay_the_other() {
    let stage = Stage::new().await;
    let (rig, second) = (&stage.rig, &stage.second);
    stage.join("spare").await.unwrap();
    let work = rig.work();
    for twin in [&rig.twin, second] {
        has(twin, "www A CT", Some(SH)).await;
    }
    stage.states(&[ZoneState::InSync; 2]).await;

    let sites = &rig.steering.catalogue.sites;
    rig.twin.fail_apply(ApplyFault::HangAfter(0));
    let down = SiteOrder::Force { up: false };
    sites.order("sh", down).await.unwrap();
    rig.twin.hanging.acquire().await.unwrap().forget();
    has(second, "www A CT", Some(BJ)).await;
    has(&rig.twin, "www A CT", Some(SH)).await;
    let reads = second.read_calls();
    eventually("more rounds", || second.read_calls() > reads + 2).await;
    assert_eq!(rig.metric("portolan_dns_plan_changes"), 1.0);

    // A change of the provider's configuration ends the provider call that hangs.
    let outage = ProviderError::Transient("gone".into());
    rig.twin.set_outage(outage);
    rig.bind(&["example.com"]).await;
    stage.states(&[ZoneState::Failing, ZoneState::InSync]).await;
    let status = rig.status().await;
    assert_eq!((status.state, status.providers.len()), (ZoneState::Failing, 2));
    assert!(status.error.unwrap().starts_with("at main: "));
    let troubles = rig.steering.troubles().await.unwrap();
    let subjects: Vec<&str> = troubles.iter().map(|it| &*it.subject).collect();
    assert!(subjects.contains(&"example.com at main"), "{subjects:?}");
    assert!(!subjects.iter().any(|it| it.contains("spare")), "{subjects:?}");
    let plans = rig.steering.reconciler.plan(Some("example.com")).await;
    let failed: Vec<bool> = plans.unwrap().iter().map(|it| it.error.is_some()).collect();
    assert_eq!(failed, [true, false]);

    rig.twin.heal();
    has(&rig.twin, "www A CT", Some(BJ)).await;
    stage.states(&[ZoneState::InSync; 2]).await;
    for provider in ["main", "spare"] {
        let history = rig.steering.store.histories().at(Some(provider));
        let history = history.of_zone("example.com").await.unwrap();
        let actions: Vec<&str> = history.iter().map(|it| &*it.action).collect();
        assert_eq!(actions, ["update", "create", "create"], "{provider}");
    }
    work.stop().await;
}

#[tokio::test]
async fn moving_a_zone_to_another_provider_and_back_keeps_ownership() {
    let stage = Stage::new().await;
    stage.rig.want(&[("mail A", &[SH]), ("old A", &[SH])]).await;
    let work = stage.rig.work();
    has(&stage.rig.twin, "www A CT", Some(SH)).await;
    let (rig, second) = (&stage.rig, &stage.second);

    second.set_outage(ProviderError::Transient("not yet".into()));
    stage.join("next").await.unwrap();
    refused(stage.leave("main", false).await, "next is not in sync");
    second.put(set("mail A", &[BJ]));
    second.heal();
    let leaves = async |words: Option<&str>| loop {
        match stage.leave("main", false).await {
            Ok(()) => return assert_eq!(words, None),
            Err(error) if words.is_some_and(|it| error.to_string().contains(it)) => return,
            Err(_) => sleep(Duration::from_millis(20)).await,
        }
    };
    timeout(PATIENCE, leaves(Some("next refuses 1 of"))).await.unwrap();
    second.remove(&key("mail A"));
    timeout(PATIENCE, leaves(None)).await.unwrap();

    rig.want(&[("mail A", &[BJ])]).await;
    has(second, "mail A", Some(BJ)).await;
    has(second, "old A", None).await;
    let status = rig.in_sync().await;
    assert_eq!(status.provider.unwrap().as_str(), "next");
    assert_eq!((status.refused, status.providers), (0, vec![]));
    assert_eq!((rig.twin.all().len(), rig.twin.applied().len()), (4, 4));

    // Bind the same account under another name, and then add the first vendor again.
    stage.leave("next", true).await.unwrap();
    stage.join("renamed").await.unwrap();
    stage.join("main").await.unwrap();
    has(&rig.twin, "old A", None).await;
    rig.want(&[("mail A", &["192.0.2.9"])]).await;
    for twin in [&rig.twin, second] {
        has(twin, "mail A", Some("192.0.2.9")).await;
    }

    let services = &rig.steering.catalogue.services;
    services.delete("shop", None, true).await.unwrap();
    rig.want(&[]).await;
    for twin in [&rig.twin, second] {
        has(twin, "mail A", None).await;
        assert_eq!(twin.all().len(), 2, "the records of the service are kept");
    }
    work.stop().await;
}

#[tokio::test]
async fn each_provider_gets_the_records_it_supports_and_both_are_verified() {
    let stage = Stage::new().await;
    let (rig, second) = (&stage.rig, &stage.second);
    second.set_caps(|caps| {
        (caps.features.lines, caps.features.weights) = (false, false);
        caps.record_types.retain(|it| !it.is("CAA"));
    });
    stage.join("plain").await.unwrap();
    let record = |name, rtype, value: Value| json!({"name": name, "type": rtype, "ttl": 60, "values": [value]});
    let held = [
        record("pool", "A", json!({"content": SH, "weight": 3})),
        record("@", "CAA", json!("0 issue \"ca.example\"")),
    ];
    let records = &rig.steering.catalogue.records;
    let more = [&held[0], &held[1], &record("host", "PTR", json!("a.example"))];
    let tried = records.try_put("example.com", json!({"records": more}), None, false);
    let tried = tried.await.unwrap();
    assert_eq!(tried.unsupported_types, [RecordType::parse("PTR").unwrap()].into());
    assert_eq!(tried.refused, []);
    let put = records.put("example.com", json!({"records": held}), None, false);
    put.await.unwrap();

    let work = rig.work();
    has(&rig.twin, "www A CT", Some(SH)).await;
    has(second, "www A", Some(BJ)).await;
    has(second, "pool A", Some(SH)).await;
    work.stop().await;
    let plans = rig.steering.reconciler.plan(None).await.unwrap();
    assert_eq!((plans[0].refused.len(), plans[0].warnings.len()), (0, 0));
    let keys = |notes: &[RefusalView]| Vec::from_iter(notes.iter().map(|it| it.key.clone()));
    assert_eq!(keys(&plans[1].refused), [key("@ CAA")]);
    assert_eq!(keys(&plans[1].warnings), [key("pool A"), key("www A CT")]);

    let verdicts = async || {
        let zones = rig.steering.verifier.verify(None, None, None).await;
        Vec::from_iter(zones.unwrap().iter().map(|it| it.names[0].verdict))
    };
    assert_eq!(verdicts().await, [Verdict::Right; 2]);
    second.put(set("www A", &["192.0.2.66"]));
    assert_eq!(verdicts().await, [Verdict::Wrong; 2]);
}

#[tokio::test]
async fn survivor_mode_excludes_a_second_provider_and_a_fourth_is_refused() {
    let stage = Stage::new().await;
    let survivor = || stage.shop(json!({"interval_ms": 20_000}));
    survivor().await.unwrap();
    refused(stage.join("two").await, "shop is in survivor mode");
    stage.shop(Value::Null).await.unwrap();
    let (joined, survives) = tokio::join!(stage.join("two"), survivor());
    assert!(joined.is_ok() != survives.is_ok(), "{joined:?} {survives:?}");
    stage.shop(Value::Null).await.unwrap();
    stage.join("two").await.unwrap();
    refused(survivor().await, "served by main and two, and survivor mode");

    let (three, four) = tokio::join!(stage.join("three"), stage.join("four"));
    assert!(three.is_ok() != four.is_ok(), "{three:?} {four:?}");
    refused(three.and(four), "at most 3 providers");
}
