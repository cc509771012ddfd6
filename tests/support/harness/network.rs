//! Hosts in network namespaces on a bridge. They can be cut off from one another.

use std::fs::File;
use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::panic::resume_unwind;
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

use nix::sched::{CloneFlags, setns};
use tempfile::NamedTempFile;

use crate::process::runs;

/// A network of hosts, each with an address of its own. The caller is at the bridge and reaches all of
/// them. Dropping it removes the network.
#[derive(Debug)]
pub struct Network {
    name: String,
    subnet: [u8; 3],
    hosts: u8,
}

/// How many numbers this process has tried.
static TRIED: AtomicU32 = AtomicU32::new(0);

/// Creates a bridge, and returns its number. The kernel refuses a name that another process has taken.
fn claim_bridge() -> u32 {
    loop {
        let tried = TRIED.fetch_add(1, Ordering::Relaxed);
        let number = std::process::id().wrapping_mul(7).wrapping_add(tried) % 40_000;
        let output = run(&["link", "add", &format!("pt{number}"), "type", "bridge"]);
        if output.status.success() {
            return number;
        }
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(said.contains("File exists"), "cannot add a bridge: {said}; that needs root");
    }
}

impl Network {
    /// Makes a network with so many hosts.
    pub fn new(hosts: u8) -> Self {
        let number = claim_bridge();
        let octet = |value: u32| u8::try_from(value).expect("below 256");
        let subnet = [10, octet(64 + number / 256), octet(number % 256)];
        let network = Self::with(number, subnet, hosts);
        let address = format!("{}/24", network.caller());
        ip(&["addr", "add", &address, "dev", &network.name]);
        network
    }

    /// Makes a network with so many hosts at 10.0.0.1, 10.0.0.2 …, which the documentation names. The caller does
    /// not reach them, so several tests can have such a network; see [`Network::within`].
    pub fn documented(hosts: u8) -> Self {
        Self::with(claim_bridge(), [10, 0, 0], hosts)
    }

    fn with(number: u32, subnet: [u8; 3], hosts: u8) -> Self {
        let network = Self { name: format!("pt{number}"), subnet, hosts };
        // A bridge without an address of its own takes that of a port, and changes it when ports come and go.
        ip(&["link", "set", &network.name, "address", "02:00:00:00:00:fe", "up"]);
        for host in 0..hosts {
            network.add_host(host);
        }
        network
    }

    fn add_host(&self, host: u8) {
        let (space, outer, inner) = (self.space(host), self.link(host), "eth0");
        ip(&["netns", "add", &space]);
        ip(&["link", "add", &outer, "type", "veth", "peer", "name", inner, "netns", &space]);
        ip(&["link", "set", &outer, "master", &self.name]);
        ip(&["link", "set", &outer, "up"]);
        let address = format!("{}/24", self.address(host));
        self.ip_at(host, &["addr", "add", &address, "dev", inner]);
        self.ip_at(host, &["link", "set", inner, "up"]);
        self.ip_at(host, &["link", "set", "lo", "up"]);
    }

    /// A host's address.
    pub fn address(&self, host: u8) -> Ipv4Addr {
        let [a, b, c] = self.subnet;
        Ipv4Addr::new(a, b, c, host + 1)
    }

    /// The caller's own address in the network.
    pub fn caller(&self) -> Ipv4Addr {
        let [a, b, c] = self.subnet;
        Ipv4Addr::new(a, b, c, 254)
    }

    /// An address of the caller's with a port.
    pub fn caller_at(&self, port: u16) -> SocketAddr {
        (self.caller(), port).into()
    }

    /// Makes a command run on a host.
    pub fn on(&self, host: u8, command: &Command) -> Command {
        let mut run = Command::new("ip");
        run.args(["netns", "exec", &self.space(host)]);
        runs(run, command)
    }

    /// Does some work whose connections come from a host, and waits for its end.
    pub fn within<T: Send>(&self, host: u8, work: impl AsyncFnOnce() -> T + Send) -> T {
        let space = format!("/var/run/netns/{}", self.space(host));
        let space = File::open(space).expect("open the host's namespace");
        let done = thread::scope(|scope| {
            let thread = scope.spawn(|| {
                // Only this thread moves there.
                setns(&space, CloneFlags::CLONE_NEWNET).expect("enter the host's namespace");
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
                runtime.expect("start a runtime").block_on(work())
            });
            thread.join()
        });
        done.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Cuts a host off from all others.
    pub fn unplug(&self, host: u8) {
        ip(&["link", "set", &self.link(host), "down"]);
    }

    /// Connects a host again.
    pub fn plug_in(&self, host: u8) {
        ip(&["link", "set", &self.link(host), "up"]);
    }

    /// Cuts two hosts off from one another; the caller still reaches both.
    pub fn cut(&self, one: u8, other: u8) {
        self.cut_from(one, [other]);
        self.cut_from(other, [one]);
    }

    /// Connects two hosts again.
    pub fn mend(&self, one: u8, other: u8) {
        self.mend_from(one, [other]);
        self.mend_from(other, [one]);
    }

    /// Loses the packets from a host to some others, all from the same moment: they go to a link address that nobody
    /// has.
    pub fn cut_from(&self, host: u8, others: impl IntoIterator<Item = u8>) {
        let nobody = "lladdr 02:00:00:00:00:ff nud permanent";
        self.change_neighbours(host, others, "replace", nobody);
    }

    /// Ends what [`Network::cut_from`] began.
    pub fn mend_from(&self, host: u8, others: impl IntoIterator<Item = u8>) {
        self.change_neighbours(host, others, "del", "");
    }

    /// Loses the packets from a host to one TCP port.
    pub fn block(&self, host: u8, to: SocketAddr) {
        let rule = format!("rule add to {} ipproto tcp dport {} blackhole", to.ip(), to.port());
        self.ip_at(host, &Vec::from_iter(rule.split(' ')));
    }

    /// Keeps a port of a host from answering anybody but that host itself.
    pub fn firewall(&self, host: u8, port: u16) {
        self.ip_at(host, &["rule", "add", "sport", &port.to_string(), "blackhole"]);
    }

    fn change_neighbours(
        &self,
        host: u8,
        others: impl IntoIterator<Item = u8>,
        verb: &str,
        how: &str,
    ) {
        let mut batch = NamedTempFile::new().expect("create a temporary file");
        for other in others {
            let address = self.address(other);
            writeln!(batch, "neigh {verb} {address} dev eth0 {how}").expect("write a command");
        }
        self.ip_at(host, &["-batch", &batch.path().to_string_lossy()]);
    }

    /// Delays all that the hosts send, and loses so many of a hundred packets. An error says that this kernel
    /// cannot do that, and nothing has changed.
    pub fn impair(&self, delay: Duration, loss_percent: u64) -> Result<(), String> {
        let delay = format!("{}ms", delay.as_millis());
        let loss = format!("{loss_percent}%");
        self.queue(&["netem", "delay", &delay, "loss", &loss])
    }

    /// Loses so many of a hundred packets between hosts, at random. It needs no netem, and spares the caller's packets.
    pub fn lose(&self, percent: u8) {
        let (caller, share) = (self.caller(), f64::from(percent) / 100.0);
        let rule = format!(
            "-A INPUT -i eth0 ! -s {caller} -m statistic --mode random --probability {share} -j DROP"
        );
        self.filter(&rule);
    }

    /// Ends what [`Network::lose`] began.
    pub fn lose_nothing(&self) {
        self.filter("-F INPUT");
    }

    fn filter(&self, rule: &str) {
        for host in 0..self.hosts {
            let status = self.on(host, Command::new("iptables").args(rule.split(' '))).status();
            assert!(
                status.is_ok_and(|it| it.success()),
                "`iptables {rule}` failed (package iptables)"
            );
        }
    }

    /// Limits what each host sends to so many kbit/s, behind a queue of two seconds as modems have.
    /// An error says that this kernel cannot do that, and nothing has changed.
    pub fn limit(&self, kbit_per_s: u64) -> Result<(), String> {
        let rate = format!("{kbit_per_s}kbit");
        self.queue(&["tbf", "rate", &rate, "burst", "4k", "latency", "2s"])
    }

    /// Replaces the queueing discipline of every host.
    fn queue(&self, discipline: &[&str]) -> Result<(), String> {
        for host in 0..self.hosts {
            let mut command = Command::new("tc");
            command.args(["qdisc", "replace", "dev", "eth0", "root"]);
            command.args(discipline);
            let output = self.on(host, &command).output();
            let output = output.expect("run ip (package iproute2)");
            if !output.status.success() {
                let said = String::from_utf8_lossy(&output.stderr);
                return Err(format!("no {} here: {}", discipline[0], said.trim()));
            }
        }
        Ok(())
    }

    fn ip_at(&self, host: u8, arguments: &[&str]) {
        let space = self.space(host);
        ip(&[&["-n", &space], arguments].concat());
    }

    fn space(&self, host: u8) -> String {
        format!("{}h{host}", self.name)
    }

    /// The bridge's end of a host's cable.
    fn link(&self, host: u8) -> String {
        format!("{}v{host}", self.name)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // What is gone already needs no cleaning up.
        for host in 0..self.hosts {
            let _ = run(&["link", "del", &self.link(host)]);
            let _ = run(&["netns", "del", &self.space(host)]);
        }
        // The bridge goes last, because that frees the number.
        let _ = run(&["link", "del", &self.name]);
    }
}

/// A gap in a host's cable, between two tap devices. Dropping it closes the gap.
#[derive(Debug)]
pub(crate) struct Detour {
    /// The device on the host's side.
    pub(crate) near: String,
    /// The device on the side of all others.
    pub(crate) far: String,
    bridge: String,
    cable: String,
    network: Arc<Network>,
}

impl Detour {
    pub(crate) fn new(network: &Arc<Network>, host: u8) -> Self {
        let [near, far, bridge] = ["n", "f", "b"].map(|it| format!("{}{it}{host}", network.name));
        let detour =
            Self { near, far, bridge, cable: network.link(host), network: Arc::clone(network) };
        ip(&["link", "add", &detour.bridge, "up", "type", "bridge"]);
        for (tap, bridge) in [(&detour.near, &detour.bridge), (&detour.far, &network.name)] {
            ip(&["tuntap", "add", tap, "mode", "tap"]);
            ip(&["link", "set", tap, "master", bridge, "up"]);
        }
        ip(&["link", "set", &detour.cable, "master", &detour.bridge]);
        detour
    }

    /// Whether a process has opened a tap device.
    pub(crate) fn is_open(tap: &str) -> bool {
        String::from_utf8_lossy(&run(&["link", "show", tap]).stdout).contains("LOWER_UP")
    }
}

impl Drop for Detour {
    fn drop(&mut self) {
        let _ = run(&["link", "set", &self.cable, "master", &self.network.name]);
        for device in [&self.near, &self.far, &self.bridge] {
            let _ = run(&["link", "del", device]);
        }
    }
}

fn run(arguments: &[&str]) -> Output {
    Command::new("ip")
        .args(arguments)
        .output()
        .unwrap_or_else(|error| panic!("cannot run ip (package iproute2): {error}"))
}

fn ip(arguments: &[&str]) {
    let output = run(arguments);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        output.status.success(),
        "`ip {}` failed: {said}; network namespaces need root",
        arguments.join(" ")
    );
}
