//! The link between a replica and its master: the handshake, partial and full copies, and the stream.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

use super::cluster::OpenSlot;
use super::data::{Entry, HexId, Keys, Position, ReplicationHistory, key_count};
use super::server::{PORT, Process, Server};
use super::state::{Origin, ServerId, State, TICKS_PER_SECOND};

/// The default of `repl-timeout`.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The default of `repl-ping-replica-period`, in ticks.
const TICKS_PER_PING: u64 = 10 * TICKS_PER_SECOND;

/// What a master sends to a replica.
#[derive(Debug)]
pub(super) enum Packet {
    /// The answer to a `PSYNC` that needs no copy, with the master's replication id.
    Continue(HexId),
    /// A full copy of the data. Valkey's copy includes the migrating and importing marks of slots.
    Copy(Keys, Position, BTreeMap<u16, OpenSlot>),
    Entry(Entry),
}

/// A replica as its master knows it.
#[derive(Debug)]
pub(super) struct Follower {
    pub(super) replica: usize,
    link_id: u64,
    /// False while the replica waits for its full copy.
    pub(super) is_online: bool,
    pub(super) unsent: Vec<Packet>,
    pub(super) acknowledged: u64,
    /// The time of the replica's last acknowledgement, or of its handshake.
    pub(super) heard_at: Instant,
}

/// A replica's connection to its master.
#[derive(Debug)]
pub(super) struct Link {
    id: u64,
    pub(super) master: usize,
    /// The packets under way, each with the time of its arrival.
    arriving: VecDeque<(Instant, Packet)>,
    is_up: bool,
    pub(super) heard_at: Instant,
    /// The replication offset that the replica has acknowledged (`REPLCONF ACK`), while the master has not read that
    /// message yet.
    acknowledgement: Option<u64>,
}

/// The master that a replica is told to follow.
#[derive(Debug)]
pub(super) struct Upstream {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) link: Option<Link>,
    /// Whether the master refused the last connection attempt. The replica tries again at the next full second.
    is_refused: bool,
    /// When this process last had a link that was up.
    pub(super) last_up_at: Option<Instant>,
}

impl Upstream {
    pub(super) fn new(host: String) -> Self {
        Self { host, port: PORT, link: None, is_refused: false, last_up_at: None }
    }
}

impl Server {
    /// This replica's link to its master, if the link is up.
    pub(super) fn link(&self) -> Option<&Link> {
        self.process.upstream.as_ref()?.link.as_ref().filter(|link| link.is_up)
    }

    fn link_mut(&mut self) -> Option<&mut Link> {
        self.process.upstream.as_mut()?.link.as_mut()
    }

    /// Makes this simulated server a replica of `host`. A former master keeps its replication id and offset until it
    /// has connected to `host`, as real servers do.
    pub(super) fn set_master(&mut self, host: String) {
        self.process.upstream = Some(Upstream::new(host));
        self.is_due = true;
    }

    /// Makes this replica a master. As recorded from real servers, its history continues under a new id, and its own
    /// replicas reconnect to learn that id.
    pub(super) fn unset_master(&mut self) {
        if self.process.upstream.take().is_some() {
            let id = self.new_id();
            self.process.history.fork(id);
            self.process.followers.clear();
            self.process.stream_has_select = false;
        }
    }

    /// How many replicas count for `min-replicas-to-write`; `None` if that setting is off.
    pub(super) fn good_replicas(&self, now: Instant) -> Option<u64> {
        let Process { settings, followers, .. } = &self.process;
        (settings.number("min-replicas-to-write") > 0).then_some(())?;
        let most_lag = Some(settings.number("min-replicas-max-lag")).filter(|it| *it > 0)?;
        let is_good = |it: &&Follower| it.is_online && (now - it.heard_at).as_secs() <= most_lag;
        Some(followers.iter().filter(is_good).count() as u64)
    }

    fn receive(&mut self, packet: Packet, now: Instant) {
        match packet {
            Packet::Entry(entry) => {
                self.apply(&entry);
                self.pass_on(entry);
            }
            Packet::Continue(id) => {
                self.process.history.has_backlog = true;
                if id != self.process.history.id {
                    self.process.history.fork(id);
                    self.process.followers.clear();
                }
            }
            Packet::Copy(keys, position, open) => {
                self.process.history = ReplicationHistory::at(position);
                self.process.followers.clear();
                self.table.open = open;
                self.replace_keys(keys);
                // A replica saves a full copy to its disk, even if it is configured without persistence.
                self.save();
                self.begin_loading(now);
            }
        }
    }

    /// Sends a full copy to the replicas that wait for one, once the first has waited for `repl-diskless-sync-delay`.
    fn send_copies(&mut self, now: Instant) {
        let Process { settings, followers, keys, history, .. } = &mut self.process;
        let waiting = || followers.iter().filter(|it| !it.is_online);
        let Some(longest) = waiting().map(|it| (now - it.heard_at).as_secs()).max() else {
            return;
        };
        let enough = settings.number("repl-diskless-sync-max-replicas");
        if settings.is_on("repl-diskless-sync")
            && longest < settings.number("repl-diskless-sync-delay")
            && !(1..=waiting().count() as u64).contains(&enough)
        {
            return;
        }
        let mut open = self.table.open.clone();
        open.retain(|_, _| self.setup.release.is_valkey());
        for follower in followers.iter_mut().filter(|it| !it.is_online) {
            follower.unsent.push(Packet::Copy(keys.clone(), history.position(), open.clone()));
            (follower.is_online, follower.heard_at) = (true, now);
        }
        (self.process.stream_has_select, self.is_due) = (false, true);
    }
}

impl State {
    /// Processes the packets that a replica has received from its master, and connects to the master if there is no
    /// link.
    pub(super) fn follow_master(&mut self, at: usize) {
        while let Some(packet) = self.next_packet(at) {
            if let Packet::Copy(keys, ..) = &packet {
                self.note(at, format_args!("gets a full copy of {} keys", key_count(keys)));
            }
            self.servers[at].receive(packet, self.now);
        }
        if self.servers[at].is_loading(self.now) {
            return;
        }
        let link = self.servers[at].process.upstream.as_ref().and_then(|it| it.link.as_ref());
        let is_broken = link.is_some_and(|link| {
            let mut followers = self.servers[link.master].process.followers.iter();
            let is_closed = link.arriving.is_empty() && !followers.any(|it| it.link_id == link.id);
            is_closed && self.routes.connects(at, link.master)
                || link.is_up && self.now - link.heard_at > TIMEOUT
        });
        let Some(upstream) = &mut self.servers[at].process.upstream else {
            return;
        };
        if upstream.link.as_ref().is_some_and(|link| link.is_up) {
            upstream.last_up_at = Some(self.now);
        }
        upstream.link.take_if(|_| is_broken);
        if upstream.link.is_none() && !upstream.is_refused {
            let host = upstream.host.clone();
            self.connect_to_master(at, &host);
        }
    }

    fn next_packet(&mut self, at: usize) -> Option<Packet> {
        let (now, server) = (self.now, &mut self.servers[at]);
        (!server.is_loading(now)).then_some(())?;
        let link = server.link_mut().filter(|link| self.routes.connects(at, link.master))?;
        let (_, packet) = link.arriving.pop_front_if(|(due, _)| *due <= now)?;
        (link.is_up, link.heard_at) = (true, now);
        Some(packet)
    }

    /// Tries to connect a replica to its master. If the master is stalled or unreachable, the attempt stays pending.
    fn connect_to_master(&mut self, at: usize, host: &str) {
        let origin = Origin::Machine(ServerId(at));
        let Some(master) = self.resolve(host).and_then(|ip| self.reached(origin, ip)) else {
            return;
        };
        let (ours, theirs) = (&self.servers[at], &self.servers[master]);
        if theirs.is_running && !theirs.is_awake(self.now) {
            return;
        }
        // Require equal passwords even if the master has none: a real server without a password refuses `AUTH`.
        let is_admitted = theirs.is_running
            && ours.process.settings.text("masterauth")
                == theirs.process.settings.text("requirepass")
            && !theirs.is_loading(self.now)
            && (theirs.is_master() || theirs.link().is_some());
        let position = ours.process.history.position();
        let link = is_admitted.then(|| self.admit(master, at, position));
        if let Some(upstream) = &mut self.servers[at].process.upstream {
            (upstream.link, upstream.is_refused) = (link, !is_admitted);
        }
    }

    /// Handles a replica's `PSYNC` request on the master with the index `at`, and returns their replication link.
    fn admit(&mut self, at: usize, replica: usize, position: Position) -> Link {
        let (id, now) = (self.next_serial(), self.now);
        let server = &mut self.servers[at];
        let missing = server.process.history.since(position);
        let is_online = missing.is_some();
        if !server.process.history.has_backlog {
            // As on real servers, a master takes a new replication id when its first replica connects.
            let position = (server.new_id(), server.process.history.offset);
            server.process.history = ReplicationHistory::at(position);
        }
        let Process { history, counters, followers, settings, .. } = &mut server.process;
        let mut unsent = Vec::from_iter(is_online.then_some(Packet::Continue(history.id)));
        unsent.extend(missing.into_iter().flatten().map(Packet::Entry));
        counters.partial_copies += u64::from(is_online);
        counters.full_copies += u64::from(!is_online);
        let (link_id, acknowledged) = (id, 0);
        followers.push(Follower {
            replica,
            link_id,
            is_online,
            unsent,
            acknowledged,
            heard_at: now,
        });
        if settings.number("repl-diskless-sync-delay") == 0 {
            server.send_copies(now);
        }
        server.is_due = true;
        let arriving = VecDeque::new();
        Link { id, master: at, arriving, is_up: false, heard_at: now, acknowledgement: None }
    }

    /// Sends a master's buffered packets to its replicas, reads their acknowledgements, and drops replicas that have
    /// disconnected.
    pub(super) fn flush_to_replicas(&mut self, at: usize) {
        let (now, mut followers) =
            (self.now, std::mem::take(&mut self.servers[at].process.followers));
        followers.retain_mut(|follower| {
            let is_open = self.routes.connects(at, follower.replica);
            let replica = &mut self.servers[follower.replica];
            let (due, has_news) = (now + replica.lag, !follower.unsent.is_empty());
            replica.is_due |= has_news;
            let Some(link) = replica.link_mut().filter(|it| it.id == follower.link_id) else {
                follower.unsent.clear();
                return !is_open;
            };
            if has_news {
                link.arriving.extend(follower.unsent.drain(..).map(|packet| (due, packet)));
            }
            if let Some(offset) = link.acknowledgement.take_if(|_| is_open) {
                (follower.acknowledged, follower.heard_at) = (offset, now);
            }
            !follower.is_online || now - follower.heard_at <= TIMEOUT
        });
        self.servers[at].process.followers = followers;
    }

    /// Drops the packets of a master that have not reached the machines of its replicas.
    pub(super) fn drop_undelivered(&mut self, at: usize) {
        for (replica, server) in self.servers.iter_mut().enumerate() {
            if let Some(link) = server.link_mut().filter(|link| link.master == at) {
                let is_open = self.routes.connects(at, replica);
                link.arriving.retain(|(due, _)| is_open && *due <= self.now);
            }
        }
    }

    /// The replication work that a server does once a second: acknowledgements, pings and full copies.
    pub(super) fn replication_tick(&mut self, at: usize) {
        let server = &mut self.servers[at];
        let Process { upstream, history, followers, ticks, .. } = &mut server.process;
        if let Some(upstream) = upstream {
            server.is_due |= std::mem::take(&mut upstream.is_refused);
            if let Some(link) = upstream.link.as_mut().filter(|link| link.is_up) {
                link.acknowledgement = Some(history.offset);
            }
        } else if !followers.is_empty() && ticks.is_multiple_of(TICKS_PER_PING) {
            server.originate(Entry::Ping);
            server.is_due = true;
        }
        server.send_copies(self.now);
    }
}
