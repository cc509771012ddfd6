//! Proxies between the members of a group. They can lose what one member sends to another, or slow it down.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, thread};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::runtime::Builder;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use crate::daemon::Daemon;
use crate::process::ahead_of_other_tests;
use crate::shaper::Shaper;
use crate::virtual_time;

/// How long a caller that has just been started may take to be registered.
const CALLER_KNOWN_WITHIN: Duration = Duration::from_secs(2);

/// Proxies, one before each member: members advertise its address and reach one another through it.
///
/// A cut works in one direction, as a broken route does: whatever one member sends to another (a request,
/// an answer, the end of a connection) waits until the route is mended. By then it is usually stale, which
/// is a fault too.
#[derive(Debug)]
pub struct Switchboard {
    addresses: Vec<String>,
    wires: Wires,
    // Dropping these ends the proxies on virtual time, and on real time.
    _proxies: JoinSet<()>,
    _running: oneshot::Sender<()>,
}

#[derive(Debug, Clone)]
struct Wires(Arc<watch::Sender<State>>);

#[derive(Debug, Default)]
struct State {
    /// By place.
    members: Vec<Option<Member>>,
    /// The routes that are cut: from whom, to whom.
    cut: BTreeSet<(usize, usize)>,
    /// By place: what the member there sends through.
    uplinks: Vec<Shaper>,
}

#[derive(Debug, Clone)]
struct Member {
    /// On virtual time it has none of its own.
    process: Option<u32>,
    listens_at: String,
}

impl Switchboard {
    /// Makes this many places, without members.
    pub fn new(places: usize) -> Self {
        let wires = Wires(Arc::new(watch::Sender::new(State {
            members: vec![None; places],
            cut: BTreeSet::new(),
            uplinks: (0..places).map(|_| Shaper::default()).collect(),
        })));
        let bind = |_| std::net::TcpListener::bind("127.0.0.1:0").expect("bind a proxy");
        let listeners = Vec::from_iter((0..places).map(bind));
        let addresses = listeners.iter().map(|it| it.local_addr().expect("the proxy's address"));
        let addresses = addresses.map(|it| it.to_string()).collect();
        let (_running, ended) = oneshot::channel();
        let mut proxies = JoinSet::new();
        if virtual_time::is_on() {
            for (place, listener) in listeners.into_iter().enumerate() {
                proxies.spawn(wires.clone().serve_in_process(place, listener));
            }
        } else {
            let wires = wires.clone();
            thread::spawn(move || wires.serve_all(listeners, ended));
        }
        Self { addresses, wires, _proxies: proxies, _running }
    }

    /// The address that the member at `place` advertises.
    pub fn address(&self, place: usize) -> &str {
        &self.addresses[place]
    }

    /// Registers the member at `place`, each time that it has been started.
    pub fn connect(&self, place: usize, member: &Daemon) {
        let member = Some(Member {
            process: (!virtual_time::is_on()).then(|| member.running().id()),
            listens_at: member.address(),
        });
        self.wires.0.send_modify(|state| state.members[place] = member);
    }

    /// Cuts the route from the member at `from` to the one at `to`.
    pub fn cut(&self, from: usize, to: usize) {
        self.wires.0.send_modify(|state| {
            state.cut.insert((from, to));
        });
    }

    /// The link through which the member at `place` sends to all others.
    pub fn uplink(&self, place: usize) -> Shaper {
        self.wires.0.borrow().uplinks[place].clone()
    }

    /// Mends that route.
    pub fn mend(&self, from: usize, to: usize) {
        self.wires.0.send_modify(|state| {
            state.cut.remove(&(from, to));
        });
    }
}

impl Wires {
    /// The wires have a thread of their own, at the usual priority. Beside the test's clients they would stand still
    /// whenever those are busy or get no processor, and the members would rightly take that for a partition.
    fn serve_all(self, listeners: Vec<std::net::TcpListener>, ended: oneshot::Receiver<()>) {
        ahead_of_other_tests();
        let runtime = Builder::new_current_thread().enable_all().build().expect("build a runtime");
        for (place, listener) in listeners.into_iter().enumerate() {
            runtime.spawn(self.clone().serve(place, listener));
        }
        let _ = runtime.block_on(ended);
    }

    async fn serve(self, place: usize, listener: std::net::TcpListener) {
        listener.set_nonblocking(true).expect("unblock a listener");
        let listener = TcpListener::from_std(listener).expect("register a listener");
        let mut calls = JoinSet::new();
        while let Ok((caller, _)) = listener.accept().await {
            calls.spawn(self.clone().pass(None, place, caller));
            while calls.try_join_next().is_some() {}
        }
    }

    /// On virtual time all members share a process, so a caller is known by the address at which it listens.
    async fn serve_in_process(self, place: usize, listener: std::net::TcpListener) {
        let mut callers = virtual_time::calls_to(listener);
        let mut calls = JoinSet::new();
        while let Some((address, caller)) = callers.recv().await {
            let is_caller = |member: &Option<Member>| {
                member.as_ref().is_some_and(|it| it.listens_at == address)
            };
            let from = self.0.borrow().members.iter().position(is_caller);
            caller.set_nonblocking(true).expect("unblock a connection");
            let caller = TcpStream::from_std(caller).expect("register a connection");
            let from = from.expect("the caller is connected");
            calls.spawn(self.clone().pass(Some(from), place, caller));
            while calls.try_join_next().is_some() {}
        }
    }

    /// One connection to the member at `to`, until either side ends it. `from` is the caller's place, if that is known.
    async fn pass(self, from: Option<usize>, to: usize, caller: TcpStream) {
        // Check first whether the member runs: a dead member has many callers, and they retry soon.
        let Some(member) = self.0.borrow().members[to].clone() else {
            return;
        };
        let Ok(member) = TcpStream::connect(member.listens_at).await else {
            return;
        };
        let from = match from {
            None => self.place_of(&caller).await,
            known => known,
        };
        let Some(from) = from else { return };
        for stream in [&caller, &member] {
            // A closed connection shows at the first read.
            let _ = stream.set_nodelay(true);
        }
        let (from_caller, to_caller) = caller.into_split();
        let (from_member, to_member) = member.into_split();
        tokio::select! {
            () = self.carry((from, to), from_caller, to_member) => {}
            () = self.carry((to, from), from_member, to_caller) => {}
        }
    }

    async fn carry(
        &self,
        (from, to): (usize, usize),
        mut source: impl AsyncRead + Unpin,
        mut sink: impl AsyncWrite + Unpin,
    ) {
        let mut buffer = vec![0; 64 << 10];
        let uplink = self.0.borrow().uplinks[from].clone();
        loop {
            let read = source.read(&mut buffer).await.unwrap_or(0);
            let passed = uplink.send(read);
            if passed > Instant::now() {
                sleep_until(passed).await;
            }
            self.passable(from, to).await;
            if read == 0 {
                return;
            }
            if sink.write_all(&buffer[..read]).await.is_err() {
                // The end of the other side is a message from there, so it needs that route.
                return self.passable(to, from).await;
            }
        }
    }

    async fn passable(&self, from: usize, to: usize) {
        let mut state = self.0.subscribe();
        // The sender lives in `self`: it cannot be gone while we are borrowed.
        let _ = state.wait_for(|state| !state.cut.contains(&(from, to))).await;
    }

    /// The place of the member that made this connection.
    async fn place_of(&self, connection: &TcpStream) -> Option<usize> {
        let by = connection.peer_addr().ok()?.port();
        let here = connection.local_addr().ok()?.port();
        let socket = socket_between(by, here).await?;
        let mut state = self.0.subscribe();
        let found = async {
            loop {
                let members = state.borrow_and_update().members.clone();
                let holds = |member: &Option<Member>| {
                    let process = member.as_ref().and_then(|it| it.process);
                    process.is_some_and(|it| holds(it, &socket))
                };
                if let Some(place) = members.iter().position(holds) {
                    return Some(place);
                }
                state.changed().await.ok()?;
            }
        };
        timeout(CALLER_KNOWN_WITHIN, found).await.ok()?
    }
}

/// What the kernel calls the socket at port `local` of loopback that is connected to port `remote`.
async fn socket_between(local: u16, remote: u16) -> Option<String> {
    let which = format!("sport = :{local} and dport = :{remote}");
    let shown = Command::new("ss").args(["-tneHO", &which]).output().await;
    let shown = shown.expect("run ss (package iproute2)").stdout;
    let shown = String::from_utf8_lossy(&shown).into_owned();
    let number = shown.split_whitespace().find_map(|field| field.strip_prefix("ino:"))?;
    Some(format!("socket:[{number}]"))
}

/// Whether a process has a socket open.
fn holds(process: u32, socket: &str) -> bool {
    let open = fs::read_dir(format!("/proc/{process}/fd"));
    let mut open = open.into_iter().flatten().flatten();
    open.any(|file| fs::read_link(file.path()).is_ok_and(|to| to.as_os_str() == socket))
}
