//! One member: the real binary, its data directory, its configuration, its port. In a story on
//! [virtual time](crate::virtual_time), the same daemon runs in the test's process.

use std::env;
use std::fs::{self, File};
use std::io::Read as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output};
use std::sync::{Arc, Once};
use std::time::Duration;

use serde_json::Value;

use crate::client::Client;
use crate::daemon_process::DaemonProcess;
use crate::network::Network;
use crate::ports::Port;
use crate::process::{Process, runs};
use crate::virtual_time::{self, VirtualProcess};
use crate::wait::{PATIENCE, eventually_within};
use crate::wire::Endpoint;

/// Longer than the ten seconds that the daemon gives running requests when it stops.
const STOPS_WITHIN: Duration = Duration::from_secs(30);

/// A loopback address for DNS alone: the API uses the port's TCP on 127.0.0.1, and DNS needs TCP too.
const DNS_HOST: Ipv4Addr = Ipv4Addr::new(127, 53, 0, 1);

/// Sets the directory of compiled plugins.
const CACHE_VARIABLE: &str = "PORTOLAN_SANDBOX_CACHE_DIR";

/// A member with a home of its own. It keeps port, data and configuration over restarts.
#[derive(Debug)]
pub struct Daemon {
    id: u64,
    tells_id: bool,
    host: String,
    port: Port,
    home: PathBuf,
    data: PathBuf,
    config: String,
    arguments: Vec<String>,
    /// The program to run instead of the daemon's binary.
    program: Option<PathBuf>,
    variables: Vec<(String, String)>,
    /// The network host to run on; `None` for this one.
    at: Option<(Arc<Network>, u8)>,
    /// Whether its clients speak TLS.
    is_secure: bool,
    /// The token that its clients show.
    token: Option<String>,
    /// Where it speaks Sentinel's protocol, if it does.
    sentinel_port: Option<Port>,
    dns_port: Option<Port>,
    /// The limit of open files, as `prlimit` takes it; `None` for that of this process.
    open_files: Option<String>,
    process: Option<DaemonProcess>,
}

impl Daemon {
    /// Member `id`, not started, that would bootstrap a group of its own; its files go below
    /// `home/member-<id>`.
    pub fn new(home: &Path, id: u64) -> Self {
        let home = home.join(format!("member-{id}"));
        fs::create_dir_all(&home).expect("create the member's home");
        let data = home.join("data");
        Self {
            id,
            tells_id: true,
            host: "127.0.0.1".to_owned(),
            port: Port::reserve(),
            home,
            data,
            config: String::new(),
            arguments: vec![],
            program: None,
            variables: vec![],
            at: None,
            is_secure: false,
            token: None,
            sentinel_port: None,
            dns_port: None,
            open_files: None,
            process: None,
        }
    }

    /// Uses this configuration file (TOML).
    #[must_use]
    pub fn config(mut self, toml: &str) -> Self {
        toml.clone_into(&mut self.config);
        self
    }

    /// Uses another data directory.
    #[must_use]
    pub fn data_at(mut self, data: &Path) -> Self {
        data.clone_into(&mut self.data);
        self
    }

    /// Listens on another host's address than loopback's.
    #[must_use]
    pub fn host(mut self, host: &str) -> Self {
        host.clone_into(&mut self.host);
        self
    }

    /// Runs on a host of a network, and listens at its address, in clear.
    #[must_use]
    pub fn at(self, network: &Arc<Network>, host: u8) -> Self {
        let mut member = self.secure_at(network, host).argument("--insecure");
        member.is_secure = false;
        member
    }

    /// Runs on a host of a network, and speaks TLS at its address.
    #[must_use]
    pub fn secure_at(mut self, network: &Arc<Network>, host: u8) -> Self {
        self.host = network.address(host).to_string();
        self.at = Some((Arc::clone(network), host));
        self.is_secure = true;
        self
    }

    /// Requires credentials on loopback, and speaks TLS there with its clients and with other members.
    #[must_use]
    pub fn secure(mut self) -> Self {
        self.is_secure = true;
        self.variable("PORTOLAN_ACCESS_REQUIRED", "true")
    }

    /// Has its clients show this token.
    #[must_use]
    pub fn token(mut self, token: &str) -> Self {
        self.token = Some(token.to_owned());
        self
    }

    /// Starts without an id, so that it has to get one from the group.
    #[must_use]
    pub fn without_id(mut self) -> Self {
        self.tells_id = false;
        self
    }

    /// Drops all arguments that were added, and keeps its id, address and files.
    #[must_use]
    pub fn plainly(mut self) -> Self {
        self.arguments.clear();
        self
    }

    /// Joins the group of the member at `address`.
    #[must_use]
    pub fn join(self, address: &str) -> Self {
        self.argument("--join").argument(address)
    }

    /// Starts empty and waits to be added.
    #[must_use]
    pub fn standby(self) -> Self {
        self.argument("--standby")
    }

    /// Loads the plugins of a directory.
    #[must_use]
    pub fn plugins(self, directory: &Path) -> Self {
        self.argument("--plugins").argument(directory.to_str().expect("a UTF-8 path"))
    }

    /// Answers DNS queries at [`Daemon::dns_address`].
    #[must_use]
    pub fn with_dns(mut self) -> Self {
        self.dns_port = self.at.is_some().then(Port::reserve);
        let address = self.dns_address().to_string();
        self.argument("--dns-listen").argument(&address)
    }

    /// Speaks Sentinel's protocol at [`Daemon::sentinel_address`].
    #[must_use]
    pub fn with_sentinel(mut self) -> Self {
        self.sentinel_port = Some(Port::reserve());
        self
    }

    /// Has no Sentinel port from its next start on.
    pub fn close_sentinel_port(&mut self) {
        self.sentinel_port = None;
    }

    /// Adds a command line argument.
    #[must_use]
    pub fn argument(mut self, argument: &str) -> Self {
        self.arguments.push(argument.to_owned());
        self
    }

    /// Runs another program, which takes the daemon's flags.
    #[must_use]
    pub fn program(mut self, program: &Path) -> Self {
        self.program = Some(program.to_owned());
        self
    }

    /// Sets an environment variable.
    #[must_use]
    pub fn variable(mut self, name: &str, value: &str) -> Self {
        self.variables.push((name.to_owned(), value.to_owned()));
        self
    }

    /// The member's id.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The port that it listens on.
    pub fn port(&self) -> &Port {
        &self.port
    }

    /// The address that it listens on.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port.number())
    }

    /// Where it answers DNS queries, if that is enabled: at its port, on another address of loopback. In a network, it
    /// is another port of its host.
    pub fn dns_address(&self) -> SocketAddr {
        match self.at.as_ref().zip(self.dns_port.as_ref()) {
            Some(((network, host), port)) => (network.address(*host), port.number()).into(),
            None => (DNS_HOST, self.port.number()).into(),
        }
    }

    /// Where it speaks Sentinel's protocol.
    pub fn sentinel_address(&self) -> String {
        let port = self.sentinel_port.as_ref().expect("a port for Sentinel");
        format!("{}:{}", self.host, port.number())
    }

    /// Its data directory.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// A client of this member.
    pub fn client(&self) -> Client {
        let mut client = Client::new(self.address());
        if self.is_secure {
            client = client.trusting(self.certificates());
        }
        match &self.token {
            Some(token) => client.with_token(token),
            None => client,
        }
    }

    /// Where its clients send load.
    pub fn endpoint(&self) -> Endpoint {
        let mut endpoint = Endpoint::new(self.address());
        if self.is_secure {
            endpoint = endpoint.trusting(&self.certificates());
        }
        match &self.token {
            Some(token) => endpoint.with_token(token),
            None => endpoint,
        }
    }

    /// The token that its clients show.
    pub(crate) fn shown_token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    /// The directory with its certificates.
    pub fn certificates(&self) -> PathBuf {
        self.data.join("tls")
    }

    /// Listens at another port from its next start on.
    pub fn listen_at(&mut self, port: Port) {
        self.port = port;
    }

    /// Limits the files that it may have open from its next start on.
    pub fn limit_open_files(&mut self, limit: Option<u64>) {
        self.open_files = limit.map(|limit| limit.to_string());
    }

    /// Starts with so few open files, and may raise that limit itself.
    #[must_use]
    pub fn open_files_at_first(mut self, limit: u64) -> Self {
        self.open_files = Some(format!("{limit}:"));
        self
    }

    /// Starts the process.
    pub fn start(&mut self) {
        assert!(self.process.is_none(), "member {} runs already", self.id);
        let mut command = clean(Command::new(self.executable()));
        if virtual_time::is_on() {
            let is_plain = self.program.is_none() && self.open_files.is_none() && self.at.is_none();
            assert!(is_plain, "another program, a limit or a network needs a real process");
        } else if self.arguments.iter().any(|it| it == "--plugins") {
            command.env(CACHE_VARIABLE, compiled_plugins());
        } else {
            command.env(CACHE_VARIABLE, plugin_cache());
        }
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        if self.sentinel_port.is_some() {
            command.env("PORTOLAN_SENTINEL_LISTEN", self.sentinel_address());
        }
        command.arg("serve");
        command.args(["--listen", &self.address()]);
        if self.tells_id {
            command.args(["--id", &self.id.to_string()]);
        }
        command.arg("--data").arg(&self.data);
        if !self.config.is_empty() {
            command.arg("--config").arg(self.write_config());
        }
        command.args(&self.arguments);
        if let Some((network, host)) = &self.at {
            command = network.on(*host, &command);
        }
        if let Some(limit) = &self.open_files {
            command = limited(&command, limit);
        }
        let name = format!("member {} at {}", self.id, self.address());
        let log = self.home.join("log");
        self.process = Some(if virtual_time::is_on() {
            let (address, data) = (self.address(), &self.data);
            DaemonProcess::Virtual(VirtualProcess::start(&name, &command, &log, address, data))
        } else {
            DaemonProcess::Real(Process::start(&name, command, &log))
        });
    }

    /// Starts the process and waits until it is ready.
    pub async fn start_ready(&mut self) {
        self.start();
        self.ready().await;
    }

    /// Waits until `/readyz` answers 200.
    pub async fn ready(&mut self) {
        let client = self.client();
        let id = self.id;
        let process = self.running_mut();
        eventually_within(PATIENCE, &format!("member {id} is ready"), async || {
            if let Some(status) = process.ended() {
                panic!("member {id} ended with {status} instead of getting ready");
            }
            match client.send("GET", "/readyz", &[], "").await? {
                reply if reply.status == 200 => Ok(()),
                reply => Err(format!("{} {}", reply.status, reply.body)),
            }
        })
        .await;
    }

    /// Waits until it has loaded its data and answers requests, ready or not.
    pub async fn listening(&mut self) {
        let client = self.client();
        let what = format!("member {} listens", self.id);
        eventually_within(PATIENCE, &what, async || {
            let ready = client.send("GET", "/readyz", &[], "").await?;
            if ready.body.contains("\"starting\"") { Err(ready.body) } else { Ok(()) }
        })
        .await;
    }

    /// Starts a process that is expected to end by itself; returns its exit status and what it logged.
    pub async fn start_and_fail(&mut self) -> (ExitStatus, String) {
        let said_before = self.log().len();
        self.start();
        let (status, said) = self.fails().await;
        (status, said[said_before..].to_owned())
    }

    /// Whether the process that was started has ended by itself.
    pub fn has_ended(&mut self) -> bool {
        self.running_mut().ended().is_some()
    }

    /// Waits for the running process to end by itself; returns its exit status and the log of all its
    /// starts.
    pub async fn fails(&mut self) -> (ExitStatus, String) {
        (self.exit().await, self.log())
    }

    async fn exit(&mut self) -> ExitStatus {
        let mut process = self.process.take().expect("it runs");
        let what = format!("member {} exits", self.id);
        eventually_within(STOPS_WITHIN, &what, async || process.ended().ok_or("it still runs"))
            .await
    }

    /// Runs `portolan config <subcommand>` on its configuration file.
    pub fn config_command(&self, subcommand: &str) -> Output {
        let mut command = command();
        command.args(["config", subcommand, "--config"]).arg(self.write_config());
        command.output().expect("run the daemon's binary")
    }

    /// Founds its group with `portolan init`, and has its clients show the first administrator's token. Returns the
    /// variables that this prints for a shell.
    pub fn found(&mut self) -> Vec<(String, String)> {
        let mut command = command();
        command.args(["init", "--listen", &self.address()]);
        command.args(["--id", &self.id.to_string()]);
        command.arg("--data").arg(&self.data);
        let output = command.output().expect("run the daemon's binary");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{said}");
        let printed = String::from_utf8_lossy(&output.stdout);
        let variables = printed.lines().map(|line| {
            let variable = line.strip_prefix("export ").expect("a variable");
            let (name, value) = variable.split_once('=').expect("a value");
            (name.to_owned(), value.to_owned())
        });
        let variables: Vec<(String, String)> = variables.collect();
        let token = variables.iter().find(|(name, _)| name == "PORTOLAN_TOKEN");
        self.token = token.map(|(_, token)| token.clone());
        variables
    }

    /// Runs `portolan recover` on its data directory.
    pub fn recover(&self, arguments: &[&str]) -> Output {
        let mut command = command();
        command.args(["recover", "--data"]).arg(&self.data);
        command.args(arguments);
        command.output().expect("run the daemon's binary")
    }

    fn write_config(&self) -> PathBuf {
        let file = self.home.join("portolan.toml");
        fs::write(&file, &self.config).expect("write the configuration");
        file
    }

    /// `kill -9`.
    pub fn kill9(&mut self) {
        drop(self.process.take().expect("it runs"));
    }

    /// Its exit status, if it ended by itself since it was started; it can be started again then.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        let status = self.process.as_mut()?.ended();
        if status.is_some() {
            self.process = None;
        }
        status
    }

    /// SIGTERM, and waits for the end.
    pub async fn stop(&mut self) -> ExitStatus {
        self.running_mut().sigterm();
        self.exit().await
    }

    /// Suspends it (SIGSTOP): it stops answering, and does not notice that time passes.
    pub fn pause(&self) {
        self.process.as_ref().expect("it runs").set_paused(true);
    }

    /// Resumes it.
    pub fn resume(&self) {
        self.process.as_ref().expect("it runs").set_paused(false);
    }

    /// The running process.
    pub fn running(&self) -> &Process {
        match self.process.as_ref().expect("the member runs") {
            DaemonProcess::Real(process) => process,
            DaemonProcess::Virtual(_) => panic!("on virtual time, a member has no process"),
        }
    }

    /// The program that it runs, and whose commands fit it.
    pub fn executable(&self) -> PathBuf {
        self.program.clone().unwrap_or_else(binary)
    }

    fn running_mut(&mut self) -> &mut DaemonProcess {
        self.process.as_mut().expect("the member runs")
    }

    /// Whether the process was started and not stopped by the harness.
    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Everything that it has logged over all of its starts.
    pub fn log(&self) -> String {
        let bytes = fs::read(self.home.join("log")).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Waits until its log has this text, and returns within a few milliseconds of that. The caller limits the wait.
    pub async fn logs(&self, text: &str) {
        let mut log = File::open(self.home.join("log")).expect("open the log");
        let mut end = vec![];
        loop {
            log.read_to_end(&mut end).expect("read the log");
            if String::from_utf8_lossy(&end).contains(text) {
                return;
            }
            end.drain(..end.len().saturating_sub(text.len()));
            tokio::time::sleep(Duration::from_millis(3)).await;
        }
    }

    /// The inside of `Ok` of the KV contract's metrics.
    pub async fn metrics(&self) -> Result<Value, String> {
        Ok(self.client().raft_metrics().await?["Ok"].take())
    }

    /// A Prometheus metric, summed over the series that contain `label`. Zero if there is none.
    pub async fn sum(&self, metric: &str, label: &str) -> f64 {
        let text = self.client().get("/metrics").await.body;
        let series = text.lines().filter(|line| line.starts_with(metric) && line.contains(label));
        let value = |line: &str| line.rsplit(' ').next()?.parse::<f64>().ok();
        series.filter_map(value).sum()
    }
}

/// The real binary.
fn command() -> Command {
    clean(Command::new(binary()))
}

/// Removes the caller's configuration from the environment.
fn clean(mut command: Command) -> Command {
    for (name, _) in env::vars() {
        if name.starts_with("PORTOLAN_") {
            command.env_remove(name);
        }
    }
    command
}

/// The same command with a limit of open files.
fn limited(command: &Command, open_files: &str) -> Command {
    let mut run = Command::new("prlimit");
    run.arg(format!("--nofile={open_files}"));
    runs(run, command)
}

/// The checkout's `target`. Test programs themselves are in the build cache.
pub fn target() -> &'static Path {
    Path::new(env!("PORTOLAN_TARGET_DIR"))
}

/// The daemon's binary: `PORTOLAN_BIN`, the one beside this program if that is the benchmark, or that of `make daemon`.
pub fn binary() -> PathBuf {
    if let Some(path) = env::var_os("PORTOLAN_BIN") {
        return PathBuf::from(path);
    }
    let this = env::current_exe().expect("this executable's path");
    let places = [this.with_file_name("portolan"), target().join("debug/portolan")];
    let found = places.into_iter().find(|path| path.is_file());
    found.expect("the daemon is not built: run `make daemon`, or name one in PORTOLAN_BIN")
}

/// The directory of compiled plugins that all daemons of all tests share.
pub fn plugin_cache() -> PathBuf {
    binary().with_file_name("compiled-plugins")
}

/// The same, with the code of all [`built_plugins`]. So each daemon has its plugins when it is ready.
pub fn compiled_plugins() -> PathBuf {
    static COMPILED: Once = Once::new();
    let cache = plugin_cache();
    COMPILED.call_once(|| {
        // One test compiles them, and the others wait.
        let lock = File::create(cache.with_extension("lock")).expect("create a lock");
        lock.lock().expect("lock the cache");
        let compiled = compile_plugins(&built_plugins(), &cache);
        let said = String::from_utf8_lossy(&compiled.stderr);
        assert!(compiled.status.success(), "cannot compile plugins: {said}");
    });
    cache
}

/// Runs `portolan plugin compile` on plugins, or a directory of them, with this cache.
pub fn compile_plugins(plugins: &Path, cache: &Path) -> Output {
    let mut command = command();
    command.env(CACHE_VARIABLE, cache);
    command.args(["plugin", "compile"]).arg(plugins);
    command.output().expect("run the daemon's binary")
}

/// What `make guests` has built of the crate `portolan-NAME`.
pub fn built_component(name: &str) -> PathBuf {
    let file = format!("portolan_{}.wasm", name.replace('-', "_"));
    target().join("wasm32-wasip2/plugin").join(file)
}

/// The directory that `make plugins` fills.
pub fn built_plugins() -> PathBuf {
    let dist = Path::new(env!("CARGO_MANIFEST_DIR")).join("../plugins/dist");
    for name in ["powerdns.wasm", "alidns.wasm", "even-slots.wasm"] {
        assert!(dist.join(name).is_file(), "no {name} in {}: run `make plugins`", dist.display());
    }
    dist.canonicalize().expect("it exists")
}
