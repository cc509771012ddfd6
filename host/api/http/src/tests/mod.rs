//! The test fixture: an API over a member that is alone in its group, with its data in a temporary directory.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::response::Response;
use http::{HeaderValue, Request};
use portolan_access::{Access, AccessOptions, LimitOptions};
use portolan_alerts::{AlarmOptions, SendOptions, Sender};
use portolan_backup::{BackupOptions, Backups};
use portolan_consensus::{Limits, Member, Options, StartMode, Tls, testing};
use portolan_engine::Engines;
use portolan_health::{DetectOptions, Detector, ProbeOptions, Prober};
use portolan_keyring::{KeyOptions, Keyring};
use portolan_plugins::{PluginTrust, TrustMode};
use portolan_sandbox::{Plugins, Sandbox, SandboxOptions};
use portolan_shards::{Shards, ShardsOptions};
use portolan_sites::data::SiteData;
use portolan_sites::traffic::SiteTraffic;
use portolan_sites::{HookCaller, Sites};
use portolan_steering::{
    NoClusters, PluginProviders, Ports, Steering, SteeringOptions, Verifier, VerifyOptions,
};
use portolan_troubles::{Domains, StatusMonitor, Webhooks};
use prometheus::Registry;
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use crate::{ApiState, ContractSecret, Hosts, HttpMetrics, router};

mod access;
mod backup;
mod contract;
mod dns;
mod keys;
mod nodes;
mod openapi;
mod secure;
mod server;
mod sites;
mod strangers;

pub(super) struct Daemon {
    pub(super) router: Router,
    pub(super) member: Member,
    pub(super) tls: Tls,
    pub(super) steering: Arc<Steering>,
    pub(super) access: Arc<Access>,
    _data: TempDir,
}

impl Daemon {
    /// Starts a member that is the leader of a group of one.
    pub(super) async fn start() -> Self {
        Self::start_with(StartMode::Bootstrap, None).await
    }

    /// Starts a member whose CocoaSyncer-compatible API expects the shared secret `contract` from other nodes.
    pub(super) async fn start_with(start: StartMode, contract: Option<&str>) -> Self {
        Self::start_in(start, contract, AccessOptions::default()).await
    }

    /// Starts a single-member group that requires credentials.
    pub(super) async fn closed() -> Self {
        Self::closed_within(LimitOptions::default()).await
    }

    /// Starts a test daemon, as a single-member Raft group, that requires authentication and enforces `limits` on each
    /// client.
    pub(super) async fn closed_within(limits: LimitOptions) -> Self {
        let options = AccessOptions { required: true, limits, ..AccessOptions::default() };
        let daemon = Self::start_in(StartMode::Bootstrap, None, options).await;
        let never = CancellationToken::new();
        tokio::spawn(Arc::clone(&daemon.access).run(never));
        let ready = async {
            while !daemon.access.is_ready() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(10), ready).await.expect("the tokens are known");
        daemon
    }

    async fn start_in(start: StartMode, contract: Option<&str>, access: AccessOptions) -> Self {
        let leads = matches!(start, StartMode::Bootstrap);
        let data = tempfile::tempdir().unwrap();
        let home = data.path().join("data");
        let (registry, tls) = (Registry::new(), Tls::default());
        let limits = Limits { max_key_bytes: 64, max_value_bytes: 1024, ..Limits::default() };
        let member = Member::start(Options {
            advertise: "127.0.0.1:21001".to_owned(),
            start,
            limits: limits.clone(),
            tls: tls.clone(),
            registry: registry.clone(),
            ..testing::options(&home)
        })
        .await
        .unwrap();
        if leads {
            testing::until_ready(&member).await;
        }
        let sandbox = Sandbox::new(SandboxOptions::default(), &registry).unwrap();
        let plugins = Plugins::open(sandbox, None).await.unwrap();
        let http = HttpMetrics::register(&registry).unwrap();
        let ports = Ports {
            adopter: Default::default(),
            line_data: portolan_steering::LineData::new(member.clone()),
            providers: Arc::new(PluginProviders(plugins.clone())),
            clusters: Arc::new(NoClusters),
            prober: Box::new(Prober::new(ProbeOptions::default()).unwrap()),
            detector: Detector::new(DetectOptions::default()).unwrap(),
            verifier: Verifier::on_network(
                member.clone(),
                None,
                VerifyOptions::default(),
                Default::default(),
            ),
            data: data.path().to_owned(),
        };
        let options = SteeringOptions::default();
        let steering = Steering::new(member.clone(), ports, options, &registry).unwrap();
        let lets_all_in = !access.required;
        let access = Access::new(member.clone(), access, lets_all_in, home).unwrap();
        let shards = Shards::new(
            member.clone(),
            Engines::new("portolan"),
            Arc::new(plugins.clone()),
            Default::default(),
            ShardsOptions::default(),
            &registry,
        )
        .unwrap();
        let ports = portolan_sites::Ports {
            traffic: Arc::new(SiteTraffic::new(Arc::clone(&steering))),
            data: Arc::new(SiteData::new(member.clone(), Arc::clone(&shards))),
            caller: HookCaller::new(None, Default::default()).unwrap(),
            sentinel_port: None,
            dns_port: None,
            plugins: None,
            adopter: Default::default(),
        };
        let domains = Domains {
            api_certificate: portolan_troubles::ApiCertificate(Box::new(|| None)),
            member: member.clone(),
            shards,
            sites: Sites::new(member.clone(), ports, &registry).unwrap(),
            backups: Backups::new(member.clone(), BackupOptions::default(), &registry).unwrap(),
            plugins: PluginTrust::new(member.clone(), plugins, TrustMode::Accepted, data.path()),
            lines: None,
            data: data.path().to_owned(),
            steering: Arc::clone(&steering),
        };
        let webhooks = Webhooks::new(
            member.clone(),
            Sender::new(SendOptions::default()).unwrap(),
            Default::default(),
        );
        let alarms = AlarmOptions { hold_ms: 0, repeat_ms: 0 };
        let parents =
            portolan_steering::ServerFinder::new(&VerifyOptions::default(), Default::default());
        let state = ApiState {
            adoption: portolan_adoption::Adoption::new(&steering),
            settings: portolan_access::Settings::new(member.clone(), None),
            lines: None,
            signing: portolan_nameserver::ZoneSigning::new(
                member.clone(),
                &portolan_nameserver::Options::default(),
                Box::new(parents),
                std::time::Duration::from_secs(30),
            ),
            access: Arc::clone(&access),
            shards: Arc::clone(&domains.shards),
            sites: Arc::clone(&domains.sites),
            hosts: Arc::new(Hosts::new(member.clone(), vec!["portolan.example".parse().unwrap()])),
            kv: portolan_kv::Kv::new(member.clone(), &registry).unwrap(),
            backups: Arc::clone(&domains.backups),
            keyring: Keyring::new(member.clone(), Vec::new(), KeyOptions::default()),
            member: member.clone(),
            steering: Arc::clone(&steering),
            plugins: Arc::clone(&domains.plugins),
            contract: ContractSecret::new(contract),
            limits,
            webhooks: webhooks.clone(),
            monitor: StatusMonitor::new(domains, webhooks, alarms, &registry).unwrap(),
            registry,
            http,
        };
        Self { router: router(Arc::new(state)), steering, access, member, tls, _data: data }
    }

    /// Sends a request, with this member as `Host` unless the request names one.
    pub(super) async fn send(&self, mut request: Request<Body>) -> Response {
        let headers = request.headers_mut();
        if !headers.contains_key("host") {
            headers.insert("host", HeaderValue::from_static("127.0.0.1:21001"));
        }
        self.router.clone().oneshot(request).await.unwrap()
    }

    /// Sends a request as `curl -d` would, and returns the response's status and body.
    pub(super) async fn call(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header("content-type", "application/x-www-form-urlencoded")
            .body(Body::from(body.to_owned()))
            .unwrap();
        text(self.send(request).await).await
    }
}

pub(super) async fn text(response: Response) -> (u16, String) {
    let status = response.status().as_u16();
    let body = axum::body::to_bytes(response.into_body(), 1 << 24).await.unwrap();
    (status, String::from_utf8(body.to_vec()).unwrap())
}
