//! A simulated Redis Sentinel, which can control a replica set alongside Portolan.
//!
//! A simulated Sentinel subscribes, publishes hello messages and changes roles over connections, as clients do. It
//! reads the state of the nodes and of the other Sentinels directly, as long as they would answer. Its elections never
//! end in a split vote.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

use super::commands::Request;
use super::resp::{Answer, OK, Reply, command};
use super::server::{PORT, SENTINEL_PORT, Server};
use super::state::{Origin, ServerId, State, TICKS_PER_SECOND};

const HELLO: &str = "__sentinel__:hello";
const TICKS_PER_HELLO: u64 = 2 * TICKS_PER_SECOND;
/// How long a node may have the wrong role or the wrong master before a Sentinel corrects it.
const CORRECT_AFTER: Duration = Duration::from_secs(8);
/// A Sentinel considers its monitored master down once that server has reported itself as a replica for this time plus
/// `down-after-milliseconds`.
const DEMOTED_FOR: Duration = Duration::from_secs(20);
/// The simulated Sentinels' `failover-timeout`.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// What a Sentinel is told to watch.
#[derive(Debug, Clone)]
pub struct SentinelSetup {
    /// The name by which clients ask for the master.
    pub name: &'static str,
    pub master: ServerId,
    pub quorum: usize,
    pub down_after: Duration,
    /// Simulates a faulty Sentinel that neither subscribes nor publishes hello messages, so that the nodes show no sign
    /// of it.
    pub is_hidden: bool,
}

/// A node that a Sentinel watches.
#[derive(Debug)]
struct Watched {
    answered_at: Instant,
    /// Since when the node has had a role or a master that the Sentinel does not expect.
    astray_since: Option<Instant>,
    /// The index of the watched server in the simulation, and the ids of the Sentinel's two connections to it: one for
    /// commands, one for the pub/sub subscription.
    connections: Option<(usize, [u64; 2])>,
}

/// A Sentinel's state. It survives a restart, because a Sentinel rewrites its configuration file.
#[derive(Debug)]
pub(super) struct Sentinel {
    setup: SentinelSetup,
    master: IpAddr,
    epoch: u64,
    nodes: BTreeMap<IpAddr, Watched>,
    /// The replica that the Sentinel has told to take over, and when.
    promoting: Option<(IpAddr, Instant)>,
    /// When the Sentinel last voted for a failover of the current master.
    voted_at: Option<Instant>,
    sees_master_down: bool,
}

impl Sentinel {
    pub(super) fn new(setup: SentinelSetup, master: IpAddr) -> Self {
        let (nodes, promoting, voted_at) = (BTreeMap::new(), None, None);
        Self { setup, master, epoch: 0, nodes, promoting, voted_at, sees_master_down: false }
    }

    fn switch_to(&mut self, master: IpAddr, epoch: u64) {
        (self.master, self.epoch) = (master, epoch);
        (self.promoting, self.voted_at, self.sees_master_down) = (None, None, false);
        self.nodes.values_mut().for_each(|node| node.astray_since = None);
    }
}

impl State {
    /// Runs one periodic step of a simulated Sentinel: checks its nodes, and starts or continues a failover if the
    /// master is down.
    pub(super) fn watch_master(&mut self, at: usize) {
        self.with_sentinel(at, |state, sentinel| {
            let newest = state.other_sentinels(at).max_by_key(|it| it.epoch);
            if let Some(newer) = newest.filter(|it| it.epoch > sentinel.epoch) {
                sentinel.switch_to(newer.master, newer.epoch);
            }
            state.look_at_nodes(at, sentinel);
            state.keep_connections(at, sentinel);
            match sentinel.promoting {
                Some(promoting) => state.complete_failover(at, sentinel, promoting),
                None if sentinel.sees_master_down => state.seek_agreement(at, sentinel),
                None => state.correct_nodes(at, sentinel),
            }
        });
    }

    /// Runs `act` with a Sentinel's state temporarily taken out of its server, so that both can be borrowed mutably.
    fn with_sentinel<T>(
        &mut self,
        at: usize,
        act: impl FnOnce(&mut Self, &mut Sentinel) -> T,
    ) -> Option<T> {
        let mut sentinel = self.servers[at].sentinel.take()?;
        let result = act(self, &mut sentinel);
        self.servers[at].sentinel = Some(sentinel);
        Some(result)
    }

    /// The other Sentinels that answer.
    fn other_sentinels(&self, at: usize) -> impl Iterator<Item = &Sentinel> {
        let answering = (0..self.servers.len()).filter(move |other| self.answers(at, *other));
        answering.filter_map(|other| self.servers[other].sentinel.as_ref())
    }

    /// The servers of all other Sentinels, including dead ones: a Sentinel never forgets another.
    fn known_sentinels(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter().filter(|server| server.sentinel.is_some())
    }

    fn answering(&self, at: usize, ip: IpAddr) -> Option<&Server> {
        self.machine_at(ip).filter(|node| self.answers(at, *node)).map(|node| &self.servers[node])
    }

    fn look_at_nodes(&self, at: usize, sentinel: &mut Sentinel) {
        let (now, master) = (self.now, sentinel.master);
        let followers = self.answering(at, master).into_iter().flat_map(|it| &it.process.followers);
        for ip in followers.map(|it| self.servers[it.replica].ip).chain([master]) {
            let new = Watched { answered_at: now, astray_since: None, connections: None };
            sentinel.nodes.entry(ip).or_insert(new);
        }
        for (ip, node) in &mut sentinel.nodes {
            node.answered_at = node.answered_at.max(self.servers[at].started_at);
            if let Some(server) = self.answering(at, *ip) {
                let followed =
                    server.process.upstream.as_ref().and_then(|it| self.resolve(&it.host));
                let is_astray = followed != (*ip != master).then_some(master);
                node.answered_at = now;
                node.astray_since = node.astray_since.or(Some(now)).filter(|_| is_astray);
            }
            if *ip == master {
                let patience = sentinel.setup.down_after;
                sentinel.sees_master_down = now - node.answered_at > patience
                    || node.astray_since.is_some_and(|it| now - it > patience + DEMOTED_FOR);
            }
        }
    }

    /// Reconnects once a second to nodes that have closed the Sentinel's connections, and publishes a hello message
    /// every two seconds.
    fn keep_connections(&mut self, at: usize, sentinel: &mut Sentinel) {
        let Server { process, ip: own_ip, .. } = &self.servers[at];
        let (ticks, Sentinel { setup, master, epoch, nodes, .. }) = (process.ticks, sentinel);
        if !ticks.is_multiple_of(TICKS_PER_SECOND) {
            return;
        }
        let (name, run_id) = (setup.name, process.run_id);
        let hello =
            format!("{own_ip},{SENTINEL_PORT},{run_id},{epoch},{name},{master},{PORT},{epoch}");
        for (ip, node) in nodes {
            if !node.connections.is_some_and(|(server, ids)| self.drain(server, ids)) {
                node.connections = self.connect_sentinel(at, *ip, setup.is_hidden);
            }
            if let Some((server, [commands, _])) = node.connections
                && ticks.is_multiple_of(TICKS_PER_HELLO)
                && !setup.is_hidden
            {
                self.send(server, commands, command(&["PUBLISH", HELLO, &hello]));
            }
        }
    }

    /// Discards the replies on a Sentinel's two connections to a node, and returns whether both are open. If one is
    /// closed, closes the other too.
    fn drain(&mut self, server: usize, ids: [u64; 2]) -> bool {
        let is_open = ids.iter().all(|id| {
            let connection = self.servers[server].connections.get_mut(id);
            connection.is_some_and(|it| {
                it.sent.clear();
                !it.is_closed
            })
        });
        if !is_open {
            ids.into_iter().for_each(|id| self.abandon(server, id));
        }
        is_open
    }

    fn connect_sentinel(
        &mut self,
        at: usize,
        ip: IpAddr,
        is_hidden: bool,
    ) -> Option<(usize, [u64; 2])> {
        let origin = Origin::Machine(ServerId(at));
        let server = self.reached(origin, ip).filter(|it| self.servers[*it].is_running)?;
        let ids = [(); 2].map(|()| self.open(origin, server));
        let password = self.servers[server].setup.password;
        for id in ids.into_iter().filter(|_| !password.is_empty()) {
            self.send(server, id, command(&["AUTH", password]));
        }
        if !is_hidden {
            self.send(server, ids[1], command(&["SUBSCRIBE", HELLO]));
        }
        Some((server, ids))
    }

    /// Changes a node's master, and disconnects its clients.
    fn send_role(&mut self, at: usize, node: IpAddr, master: Option<IpAddr>) {
        let Some((server, [id, spare])) = self.connect_sentinel(at, node, true) else {
            return;
        };
        let (host, port) =
            master.map_or(("NO".into(), "ONE".into()), |it| (it.to_string(), PORT.to_string()));
        self.note(
            server,
            format_args!("<- SLAVEOF {host} {port}, from the Sentinel {}", ServerId(at)),
        );
        self.send(server, id, command(&["SLAVEOF", &host, &port]));
        self.send(server, id, command(&["CONFIG", "REWRITE"]));
        self.send(server, id, command(&["CLIENT", "KILL", "TYPE", "normal"]));
        self.send(server, id, command(&["CLIENT", "KILL", "TYPE", "pubsub"]));
        [id, spare].into_iter().for_each(|id| self.abandon(server, id));
    }

    fn correct_nodes(&mut self, at: usize, sentinel: &mut Sentinel) {
        let (now, master) = (self.now, sentinel.master);
        if !self.answering(at, master).is_some_and(Server::is_master) {
            return;
        }
        for (ip, node) in sentinel.nodes.iter_mut().filter(|(ip, _)| **ip != master) {
            if node.answered_at == now
                && node.astray_since.take_if(|it| now - *it > CORRECT_AFTER).is_some()
            {
                self.send_role(at, *ip, Some(master));
            }
        }
    }

    /// Begins a failover if a quorum of Sentinels sees the master down and a majority can vote.
    fn seek_agreement(&mut self, at: usize, sentinel: &mut Sentinel) {
        let now = self.now;
        let is_free = |it: &Sentinel| it.voted_at.is_none_or(|at| now - at > 2 * FAILOVER_TIMEOUT);
        let agreeing = 1 + self.other_sentinels(at).filter(|it| it.sees_master_down).count();
        let votes = 1 + self.other_sentinels(at).filter(|it| is_free(it)).count();
        let has_majority = 2 * votes > 1 + self.known_sentinels().count();
        if is_free(sentinel) && agreeing >= sentinel.setup.quorum && has_majority {
            let others = self.servers.iter_mut().filter_map(|server| server.sentinel.as_mut());
            others.for_each(|other| other.voted_at = Some(now));
            // Ignore the error that no replica is suitable for promotion: the Sentinel tries the failover again once
            // the votes cast for this attempt have expired.
            let _ = self.begin_failover(at, sentinel);
        }
    }

    fn begin_failover(&mut self, at: usize, sentinel: &mut Sentinel) -> Answer {
        sentinel.voted_at = Some(self.now);
        let others = sentinel.nodes.keys().filter(|ip| **ip != sentinel.master);
        let replicas = others.filter_map(|ip| self.answering(at, *ip)).filter(|it| !it.is_master());
        let fit = replicas.filter(|it| it.process.settings.number("replica-priority") > 0);
        let best = fit.max_by_key(|it| it.process.history.offset);
        let best = best.ok_or("NOGOODSLAVE No suitable replica to promote")?.ip;
        sentinel.promoting = Some((best, self.now));
        self.send_role(at, best, None);
        OK
    }

    fn complete_failover(
        &mut self,
        at: usize,
        sentinel: &mut Sentinel,
        (new, since): (IpAddr, Instant),
    ) {
        if !self.answering(at, new).is_some_and(Server::is_master) {
            sentinel.promoting.take_if(|_| self.now - since > FAILOVER_TIMEOUT);
            return;
        }
        // The old master is not demoted here. The Sentinel does that later, as for any node with the wrong role.
        for ip in sentinel.nodes.keys().filter(|ip| ![new, sentinel.master].contains(ip)) {
            self.send_role(at, *ip, Some(new));
        }
        sentinel.switch_to(new, sentinel.epoch + 1);
    }

    pub(super) fn sentinel_command(&mut self, at: usize, request: &Request<'_>) -> Answer {
        let answer =
            self.with_sentinel(at, |state, sentinel| match (&*request.sub, request.rest()) {
                ("masters", []) => Ok(Reply::List(vec![state.describe_master(sentinel)])),
                (_, [name]) if *name != sentinel.setup.name => {
                    Err("ERR No such master with that name".into())
                }
                ("master", [_]) => Ok(state.describe_master(sentinel)),
                ("get-master-addr-by-name", [_]) => {
                    Ok(Reply::texts([sentinel.master.to_string(), PORT.to_string()]))
                }
                ("slaves" | "replicas", [_]) => {
                    let replicas = sentinel.nodes.keys().filter(|ip| **ip != sentinel.master);
                    Ok(Reply::List(
                        replicas.map(|ip| Reply::fields(&[("ip", ip), ("port", &PORT)])).collect(),
                    ))
                }
                ("failover", [_]) if sentinel.promoting.is_some() => {
                    Err("INPROG Failover already in progress".into())
                }
                ("failover", [_]) => state.begin_failover(at, sentinel),
                _ => request.unknown_subcommand(),
            });
        answer.unwrap_or_else(|| request.unknown())
    }

    fn describe_master(&self, sentinel: &Sentinel) -> Reply {
        let flags = match (sentinel.sees_master_down, sentinel.promoting) {
            (_, Some(_)) => "master,failover_in_progress",
            (true, None) => "s_down,master",
            (false, None) => "master",
        };
        Reply::fields(&[
            ("name", &sentinel.setup.name),
            ("ip", &sentinel.master),
            ("port", &PORT),
            ("flags", &flags),
            ("down-after-milliseconds", &sentinel.setup.down_after.as_millis()),
            ("config-epoch", &sentinel.epoch),
            ("num-slaves", &sentinel.nodes.len().saturating_sub(1)),
            ("num-other-sentinels", &self.known_sentinels().count()),
            ("quorum", &sentinel.setup.quorum),
            ("failover-timeout", &FAILOVER_TIMEOUT.as_millis()),
        ])
    }
}
