//! The daemon: the order in which its parts start, and its shutdown.

mod descriptors;
mod error;
mod sentinel;
mod settings;
mod sites;
mod transfer_keys;

use std::io::{Write as _, stderr};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use portolan_access::{Access, Settings};
use portolan_alerts::{AlarmOptions, Sender};
use portolan_api::{
    ApiState, Certificates, Hosts, HttpMetrics, Security, StartupGate, register_process, router,
    serve,
};
use portolan_backup::Backups;
use portolan_consensus::{Member, Options, StartMode, Tls, Versions, holds_member, within};
use portolan_engine::Engines;
use portolan_health::{Detector, Prober};
use portolan_keyring::Keyring;
use portolan_kv::Kv;
use portolan_nameserver::{LocalProviders, Nameserver, ZoneSigning};
use portolan_plugins::PluginTrust;
use portolan_sandbox::{Plugins, Sandbox, SandboxOptions, Signers};
use portolan_shards::{Controller, Shards};
use portolan_sites::Sites;
use portolan_steering::line_data::{Downloader, LineData};
use portolan_steering::{OwnServer, PluginProviders, Ports, ServerFinder, Steering, Verifier};
use portolan_troubles::{ApiCertificate, Domains, StatusMonitor, Webhooks};
use prometheus::Registry;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

pub use self::error::DaemonError;
use self::sentinel::SentinelPort;
use self::settings::SettingsFollower;
use crate::cli::COMMIT;
use crate::cluster_nodes::ClusterNodes;
use crate::config::Config;
use crate::first_steps::FirstSteps;
use crate::plugin_users::PluginUsers;
use crate::sealed::sealed_documents;
use crate::{plugins, program_pages, systemd};

/// How often a starting daemon checks whether it is ready, and how often it logs that it is not.
const READY_POLL: Duration = Duration::from_millis(20);
const READY_REMINDER: Duration = Duration::from_secs(10);
/// How long a ready daemon waits before it releases the memory that only its start has needed.
const SETTLES: Duration = Duration::from_secs(2);

/// A daemon that has bound its listener and started nothing else.
pub struct Daemon {
    config: Config,
    registry: Registry,
    listener: TcpListener,
    address: SocketAddr,
    store: Handle,
}

impl Daemon {
    /// Binds the listener. All parts register their metrics in `registry`. `store` is the
    /// [runtime of the store](crate::runtimes::store).
    pub async fn from_config(
        config: Config,
        registry: Registry,
        store: Handle,
    ) -> Result<Self, DaemonError> {
        let listen = |source| DaemonError::Listen { address: config.listen, source };
        let listener =
            within(&store, async { portolan_api::listen(config.listen) }).await.map_err(listen)?;
        let address = listener.local_addr().map_err(listen)?;
        Ok(Self { config, registry, listener, address, store })
    }

    /// The listen address, with the real port if the configuration says 0.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Runs until `shutdown` completes, then finishes running requests, transfers leadership and flushes.
    ///
    /// The HTTP server starts first, so that a member that loads much data already answers liveness checks.
    /// All other requests get 503 until every part has started.
    pub fn run(
        self,
        shutdown: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Result<(), DaemonError>> {
        // Box the future, so that the daemon's code is compiled once in this library, and not again in the binary and
        // the tests.
        Box::pin(self.run_until(shutdown))
    }

    async fn run_until(self, mut shutdown: BoxFuture<'static, ()>) -> Result<(), DaemonError> {
        let Self { mut config, registry, listener, address, store } = self;
        let follower = SettingsFollower::new(&mut config);
        let is_open = config.is_open();
        // Print the greeting with commands to try only if the API needs no token, because those commands send none.
        let is_greeted = config.log.is_at_terminal() && config.lets_all_in();
        let tls = config.certificates()?;
        let certificates = Certificates::open(tls.clone(), config.tls.clone())?;
        let certificates = Arc::new(certificates);
        let handshakes = config.access.limits.handshakes;
        let sentinel = SentinelPort::new(&config, Arc::clone(&certificates));
        let http_connections = match config.sentinel.listen {
            Some(_) => descriptors::http_connections_beside_sentinel,
            None => descriptors::http_connections,
        };
        let door = StartupGate::new();
        let stop = CancellationToken::new();
        // `parts` holds the daemon's long-running tasks, which run until the shutdown.
        let mut parts = JoinSet::new();
        let serving = serve(
            listener,
            door.clone(),
            Security::new(is_open, Arc::clone(&certificates), handshakes),
            http_connections,
            stop.clone(),
        );
        parts.spawn_on(serving, &store);
        parts.spawn(Arc::clone(&certificates).follow(stop.clone()));
        let api_certificate = ApiCertificate(Box::new(move || certificates.of_operator()));

        let (state, nameserver, downloader) = tokio::select! {
            started = start(config, registry, address, tls, api_certificate, &store) => started?,
            () = &mut shutdown => return Ok(()),
        };
        let state = Arc::new(state);
        let member = state.member.clone();
        let access = Arc::clone(&state.access);
        let dns = nameserver.as_ref().map(Nameserver::address);
        let _sentinel_runtime = sentinel.start(&state, &mut parts, &stop)?;
        parts.spawn(follower.run(state.settings.clone(), Arc::clone(&state.backups), stop.clone()));
        parts.spawn(Arc::clone(&access).run(stop.clone()));
        parts.spawn_on(Arc::clone(&state.kv).run(stop.clone()), &store);
        parts.spawn(Arc::clone(&state.steering).run(stop.clone()));
        parts.spawn(Controller::new(Arc::clone(&state.shards)).run(member.clone(), stop.clone()));
        parts.spawn(Arc::clone(&state.steering.line_data).run(downloader, stop.clone()));
        parts.spawn(Arc::clone(&state.sites).run(stop.clone()));
        parts.spawn(Arc::clone(&state.keyring).run(stop.clone()));
        parts.spawn(Arc::clone(&state.backups).run(stop.clone()));
        parts.spawn(Arc::clone(&state.plugins).run(stop.clone()));
        parts.spawn(Arc::clone(&state.signing).run(stop.clone()));
        parts.spawn(answer_queries(nameserver, member.clone(), stop.clone()));
        parts.spawn(Arc::clone(&state.monitor).run(stop.clone()));
        door.admit_members(member.clone());
        door.add_shortcuts(Arc::clone(&state));
        let api = router(state);
        door.open(portolan_console::router(api.clone(), access.has_identity_provider()).merge(api));
        systemd::started();
        let _watchdog = AbortOnDropHandle::new(tokio::spawn(systemd::report(member.clone())));
        let announced = member.clone();
        let announcement = AbortOnDropHandle::new(tokio::spawn(async move {
            announce(&announced, address).await;
            if is_greeted {
                let steps = FirstSteps::new(&announced, address, dns);
                // Not `eprintln`, which panics if stderr cannot be written.
                let _ = writeln!(stderr(), "\n{steps}");
            }
            // Wait until each part has done its first round of work.
            tokio::time::sleep(SETTLES).await;
            let _ = tokio::task::spawn_blocking(program_pages::release).await;
        }));

        tokio::select! {
            () = shutdown => {}
            reason = member.lifecycle().failed() => return Err(DaemonError::Failed { reason }),
            () = one_panics(&mut parts) => return Err(DaemonError::Panicked),
        }
        tracing::info!("shutting down: finishing running requests");
        systemd::stopping();
        drop(announcement);
        stop.cancel();
        while let Some(ended) = parts.join_next().await {
            if let Err(error) = ended {
                tracing::error!(%error, "a part of the daemon did not end cleanly");
            }
        }
        access.flush().await;
        tracing::info!("shutting down: transferring leadership and flushing");
        let stopped = member.lifecycle().shutdown().await;
        stopped.map_err(DaemonError::Stop)?;
        tracing::info!("portolan has stopped");
        Ok(())
    }
}

/// Returns when one of the daemon's long-running tasks has panicked. The daemon must then exit, because without that
/// task it would look healthy while part of its work is not done.
async fn one_panics(parts: &mut JoinSet<()>) {
    while let Some(ended) = parts.join_next().await {
        if ended.is_err_and(|error| error.is_panic()) {
            return;
        }
    }
    std::future::pending().await
}

/// Answers DNS queries until `stop`, if this member has a DNS server.
async fn answer_queries(nameserver: Option<Nameserver>, member: Member, stop: CancellationToken) {
    if let Some(nameserver) = nameserver {
        tracing::info!(listen = %nameserver.address(), "answering DNS queries");
        transfer_keys::serve(nameserver, member, stop).await;
    }
}

/// Starts the daemon's subsystems, each after those that it depends on.
async fn start(
    mut config: Config,
    registry: Registry,
    address: SocketAddr,
    tls: Tls,
    api_certificate: ApiCertificate,
    store: &Handle,
) -> Result<(ApiState, Option<Nameserver>, Downloader), DaemonError> {
    let start = config.start_mode()?;
    refuse_to_lock_everybody_out(&config, &start)?;
    let lets_all_in = config.lets_all_in();
    register_process(&registry)?;
    let contract = config.contract.read()?;
    let names = config.host_names()?;
    let http = HttpMetrics::register(&registry)?;
    let advertise = config.advertise.unwrap_or_else(|| address.to_string());
    let own_data = config.data.clone();
    let sandbox = sandbox_options(config.sandbox, &config.data, tls.url(&advertise));
    let versions = Versions { commit: Some(COMMIT.to_owned()), ..Versions::default() };
    let options = Options {
        id: config.id,
        advertise,
        data: config.data,
        start,
        raft: config.raft,
        limits: config.limits.clone(),
        tls,
        registry: registry.clone(),
        awaits_level_check: true,
    };
    // Loading the member's data blocks its thread. Do it on this thread, not on the store's runtime, which must stay
    // free to tell HTTP clients that the daemon is starting.
    let member = within(store, Member::start_as(options, versions)).await?;
    let settings = Settings::new(member.clone(), config.access.group_settings);
    let access = Access::new(member.clone(), config.access, lets_all_in, own_data.clone())?;
    let sandbox = Sandbox::with_compiler(sandbox, &registry, plugins::compiler())?;
    sandbox.reuse_user_cache();
    // Register backups with the disk budget first, so that old backups are evicted before compiled plugins.
    let backups = Backups::new(member.clone(), config.backup, &registry)?;
    plugins::put_cache_under(member.lifecycle().disk_budget(), &sandbox);
    let signers =
        Signers { keys: config.plugins_keys, are_required: config.plugins_require_signature };
    let plugins = Plugins::open_signed(sandbox, config.plugins, signers).await?;
    plugins.include(portolan_included::COMPONENTS)?;
    let mode = config.plugins_trust;
    let trust = PluginTrust::new(member.clone(), plugins.clone(), mode, &own_data);
    let attached = Arc::clone(&trust);
    backups.attach(move |state| attached.files_for_backup(state));
    let engines = Engines::new(&format!("portolan-{}", member.id()));
    let policies = Arc::new(plugins.clone());
    let shards =
        Shards::new(member.clone(), engines, policies, trust.adopter(), config.shards, &registry)?;
    let downloader = Downloader::new(config.downloads)?;
    let line_data = LineData::new(member.clone());
    line_data.load().await;
    let installed = PluginProviders(plugins.clone());
    let providers = LocalProviders::new(member.clone(), Arc::new(installed))
        .with_lines_files(&config.dns)
        .with_imported_lines(line_data.table());
    config.dns.data = Some(own_data.clone());
    config.dns.tcp_connections = descriptors::dns_connections().min(config.dns.tcp_connections);
    config.checks.descriptors = descriptors::probes(config.sentinel.listen.is_some());
    let parents = ServerFinder::new(&config.verify, config.checks.private_networks.clone());
    let interval = Duration::from_millis(config.verify.interval_ms);
    let signing = ZoneSigning::new(member.clone(), &config.dns, Box::new(parents), interval);
    let nameserver = Nameserver::start(member.clone(), config.dns, &registry).await?;
    let own = nameserver.as_ref().map(|server| {
        let lines = server.lines();
        lines.fall_back_to(line_data.table());
        OwnServer { address: server.address(), clients: Arc::new(move || lines.clients()) }
    });
    let networks = config.checks.private_networks.clone();
    let ports = Ports {
        line_data,
        adopter: trust.adopter(),
        verifier: Verifier::on_network(member.clone(), own, config.verify, networks),
        providers: Arc::new(providers),
        clusters: Arc::new(ClusterNodes::new(Arc::clone(&shards), member.clone())),
        prober: Box::new(portolan_sites::CredentialProber {
            member: member.clone(),
            prober: Prober::new(config.checks)?,
        }),
        detector: Detector::new(config.addresses)?,
        data: own_data.clone(),
    };
    let alarms = AlarmOptions {
        hold_ms: config.steering.alarm_hold_ms,
        repeat_ms: config.steering.alarm_repeat_ms,
    };
    let steering = Steering::new(member.clone(), ports, config.steering, &registry)?;
    steering.policies.use_plugins(plugins.clone());
    let ports = sites::ports(
        &member,
        (&steering, &shards),
        (plugins.clone(), trust.adopter()),
        &config.notify,
        (&config.sentinel, nameserver.as_ref().map(|it| it.address())),
    )?;
    let sites = Sites::new(member.clone(), ports, &registry)?;
    let sender = Sender::new(config.notify)?.with_plugins(plugins.clone());
    let webhooks = Webhooks::new(member.clone(), sender, trust.adopter());
    trust.used_by(Arc::new(PluginUsers {
        webhooks: webhooks.clone(),
        sites: Arc::clone(&sites),
        steering: Arc::clone(&steering),
        shards: Arc::clone(&shards),
    }));
    trust.guard_feature_level();

    let domains = Domains {
        api_certificate,
        member: member.clone(),
        plugins: Arc::clone(&trust),
        backups: Arc::clone(&backups),
        lines: nameserver.as_ref().map(Nameserver::lines),
        steering: Arc::clone(&steering),
        shards: Arc::clone(&shards),
        sites: Arc::clone(&sites),
        data: own_data,
    };
    let state = ApiState {
        adoption: portolan_adoption::Adoption::new(&steering),
        lines: nameserver.as_ref().map(Nameserver::lines),
        webhooks: webhooks.clone(),
        monitor: StatusMonitor::new(domains, webhooks, alarms, &registry)?,
        kv: Kv::new(member.clone(), &registry)?,
        backups,
        keyring: Keyring::new(member.clone(), sealed_documents(), config.key),
        hosts: Arc::new(Hosts::new(member.clone(), names)),
        member,
        access,
        settings,
        shards,
        steering,
        sites,
        signing,
        plugins: trust,
        contract,
        limits: config.limits,
        registry,
        http,
    };
    Ok((state, nameserver, downloader))
}

/// Refuses to create a new group that requires credentials if no administrator's token is configured.
fn refuse_to_lock_everybody_out(config: &Config, start: &StartMode) -> Result<(), DaemonError> {
    let founds = *start == StartMode::Bootstrap;
    let has_administrator = config.access.admin_token_file.is_some();
    if config.lets_all_in() || !founds || has_administrator || holds_member(&config.data)? {
        return Ok(());
    }
    Err(DaemonError::NobodyCouldAdminister { data: config.data.clone() })
}

/// Completes the plugin sandbox's options with defaults for the cache directory and the daemon's own URL.
fn sandbox_options(options: SandboxOptions, data: &std::path::Path, url: String) -> SandboxOptions {
    let standard = SandboxOptions::default();
    let cache_dir = plugins::cache_dir(&options, data);
    let server = if options.server == standard.server { url } else { options.server };
    SandboxOptions { cache_dir: Some(cache_dir), server, ..options }
}

/// Logs when the daemon is ready and, until then, why it is not.
async fn announce(member: &Member, listen: SocketAddr) {
    let mut reminder = Instant::now() + READY_REMINDER;
    while let Err(reason) = member.lifecycle().ready().await {
        if Instant::now() >= reminder {
            tracing::warn!(%reason, "portolan is not ready yet");
            reminder += READY_REMINDER;
        }
        tokio::time::sleep(READY_POLL).await;
    }
    tracing::info!(
        id = member.id(),
        %listen,
        advertise = member.advertise(),
        "portolan is ready"
    );
}
