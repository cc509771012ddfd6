//! One machine, and the process that runs on it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use tokio::time::Instant;

use super::cluster::NodeTable;
use super::data::{Entry, HexId, Keys, ReplicationHistory, key_count, library_key};
use super::disk::{AppendOnlyFile, Disk, Snapshot};
use super::event_loop::Connection;
use super::replication::{Follower, Packet, Upstream};
use super::resp::Reply;
use super::sentinel::Sentinel;
use super::setup::{ConfigFile, Persistence, Settings, Setup};

/// The port of every database server (`PORT`) and of every Sentinel (`SENTINEL_PORT`).
pub(super) const PORT: u16 = 6_379;
pub(super) const SENTINEL_PORT: u16 = 26_379;
/// How long a server takes to load its keys, at most.
const MOST_LOADING_MS: u64 = 300;

/// What `INFO` counts since the start of a process.
#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) sets: u64,
    pub(super) deletes: u64,
    pub(super) full_copies: u64,
    pub(super) partial_copies: u64,
    pub(super) flushes: u64,
    pub(super) loaded_keys: usize,
    pub(super) saves: u64,
    /// When the last snapshot was saved, in seconds since the start.
    pub(super) saved_at: u64,
    /// The number of changes since the last snapshot.
    pub(super) unsaved: u64,
}

/// The state of a server that is lost when its process ends.
#[derive(Debug, Default)]
pub(super) struct Process {
    pub(super) run_id: HexId,
    pub(super) settings: Settings,
    pub(super) keys: Keys,
    pub(super) history: ReplicationHistory,
    /// The master that this server follows; `None` if it is a master itself.
    pub(super) upstream: Option<Upstream>,
    pub(super) followers: Vec<Follower>,
    /// Whether a `SELECT` has been written to the replication stream. `log_has_select` says the same of the append-only
    /// file.
    pub(super) stream_has_select: bool,
    pub(super) log_has_select: bool,
    pub(super) paused_until: Option<Instant>,
    pub(super) loading_until: Option<Instant>,
    /// Until when the server answers no client because `MIGRATE` waits for its target.
    pub(super) busy_until: Option<Instant>,
    pub(super) counters: Counters,
    /// How many times the server's timer has fired.
    pub(super) ticks: u64,
}

pub(super) struct Server {
    pub(super) setup: Setup,
    pub(super) ip: IpAddr,
    pub(super) disk: Disk,
    /// The node's view of its cluster, used only in cluster mode. It also stands for `nodes.conf`, so it survives a
    /// restart.
    pub(super) table: NodeTable,
    pub(super) sentinel: Option<Sentinel>,
    pub(super) process: Process,
    pub(super) started_at: Instant,
    pub(super) is_running: bool,
    pub(super) is_stalled: bool,
    /// Whether the server's event loop may have something to do.
    pub(super) is_due: bool,
    /// How long the replication stream takes to arrive from the server's master.
    pub(super) lag: Duration,
    /// The server's connections by id. A connection is removed once both ends have closed it.
    pub(super) connections: BTreeMap<u64, Connection>,
    pub(super) random: StdRng,
}

impl Server {
    pub(super) fn new(setup: Setup, ip: IpAddr, mut random: StdRng) -> Self {
        Self {
            disk: Disk::new(&setup),
            table: NodeTable::new(HexId(random.random())),
            sentinel: None,
            process: Process::default(),
            started_at: Instant::now(),
            is_running: false,
            is_stalled: false,
            is_due: false,
            lag: Duration::ZERO,
            connections: BTreeMap::new(),
            setup,
            ip,
            random,
        }
    }

    pub(super) fn port(&self) -> u16 {
        if self.sentinel.is_some() { SENTINEL_PORT } else { PORT }
    }

    pub(super) fn new_id(&mut self) -> HexId {
        HexId(self.random.random())
    }

    /// Whether the server's event loop runs: the process is up, and neither stalled nor busy.
    pub(super) fn is_awake(&self, now: Instant) -> bool {
        self.is_running && !self.is_stalled && self.process.busy_until.is_none_or(|it| it <= now)
    }

    pub(super) fn is_loading(&self, now: Instant) -> bool {
        self.process.loading_until.is_some_and(|until| now < until)
    }

    pub(super) fn is_paused(&self, now: Instant) -> bool {
        self.process.paused_until.is_some_and(|until| now < until)
    }

    pub(super) fn is_master(&self) -> bool {
        self.process.upstream.is_none()
    }

    /// Starts the server's process with the data and configuration on its disk.
    pub(super) fn start(&mut self, now: Instant) {
        if self.setup.file != ConfigFile::Rewritable {
            self.disk.settings = self.setup.settings();
            self.disk.replica_of.clone_from(&self.setup.replica_of);
        }
        let master = match self.setup.is_clustered {
            true => self.table.master_host(),
            false => self.disk.replica_of.clone(),
        };
        let Snapshot { keys, position } = match self.setup.persistence {
            Persistence::AppendOnly => Snapshot { keys: self.disk.log.load(), position: None },
            _ => self.disk.snapshot.clone(),
        };
        let id = self.new_id();
        let mut history = position.map_or(ReplicationHistory::new(id), ReplicationHistory::at);
        if position.is_some() && master.is_none() {
            // As on real servers, a master starts a new replication history, and keeps the replication id from its
            // snapshot as the previous one.
            history.fork(id);
        }
        self.process = Process {
            run_id: self.new_id(),
            settings: self.disk.settings.clone(),
            upstream: master.map(Upstream::new),
            counters: Counters { loaded_keys: key_count(&keys), ..Counters::default() },
            keys,
            history,
            ..Process::default()
        };
        (self.is_running, self.is_stalled, self.started_at) = (true, false, now);
        self.begin_loading(now);
        if self.setup.is_clustered {
            self.rejoin_cluster();
        }
    }

    pub(super) fn begin_loading(&mut self, now: Instant) {
        if key_count(&self.process.keys) > 0 {
            let ms = self.random.random_range(0..MOST_LOADING_MS);
            self.process.loading_until = Some(now + Duration::from_millis(ms));
        }
    }

    /// Ends the process at once.
    pub(super) fn kill(&mut self) {
        self.is_running = false;
        self.process = Process::default();
        self.connections.values_mut().for_each(Connection::close);
    }

    /// Writes a snapshot, and counts it.
    pub(super) fn save_snapshot(&mut self, now: Instant) {
        self.save();
        self.process.counters.saves += 1;
        self.process.counters.saved_at = (now - self.started_at).as_secs();
    }

    /// Writes a snapshot.
    pub(super) fn save(&mut self) {
        let Process { keys, history, counters, .. } = &mut self.process;
        let position = history.has_backlog.then(|| history.position());
        self.disk.snapshot = Snapshot { keys: keys.clone(), position };
        counters.unsaved = 0;
    }

    /// Replaces all keys, in memory and on the disk.
    pub(super) fn replace_keys(&mut self, keys: Keys) {
        self.disk.log = AppendOnlyFile::rewritten(&keys);
        self.process.counters.loaded_keys = key_count(&keys);
        (self.process.keys, self.process.log_has_select) = (keys, false);
    }

    /// Applies a change that originates at this server. Only a master replicates it.
    pub(super) fn originate(&mut self, entry: Entry) {
        self.apply(&entry);
        if !self.is_master() || !self.process.history.has_backlog {
            return;
        }
        if !matches!(entry, Entry::Ping) && !self.process.stream_has_select {
            self.process.stream_has_select = true;
            self.pass_on(Entry::Select);
        }
        self.pass_on(entry);
    }

    /// Applies a replicated command, such as a write, whether it comes from a client or from the master.
    pub(super) fn apply(&mut self, entry: &Entry) {
        let process = &mut self.process;
        if matches!(entry, Entry::Flush) {
            process.counters.unsaved += key_count(&process.keys) as u64;
        }
        entry.apply_to(&mut process.keys);
        match entry {
            Entry::Set(key, _) | Entry::Delete(key) if *key == library_key() => {}
            Entry::Flush => process.counters.flushes += 1,
            Entry::Set(..) => process.counters.sets += 1,
            Entry::Delete(_) => process.counters.deletes += 1,
            Entry::Publish(channel, text) => return self.publish(channel, text),
            Entry::SetSlot(slot, change) => return self.table.change_slot(*slot, *change),
            Entry::Select | Entry::Ping => {}
        }
        process.counters.unsaved += u64::from(entry.is_write());
        if entry.is_write() && self.setup.persistence == Persistence::AppendOnly {
            if !std::mem::replace(&mut process.log_has_select, true) {
                self.disk.log.append(Entry::Select);
            }
            self.disk.log.append(entry.clone());
        }
    }

    /// Adds a command to the replication backlog, and to the output buffers of the replicas.
    pub(super) fn pass_on(&mut self, entry: Entry) {
        let Process { followers, history, settings, .. } = &mut self.process;
        for follower in followers.iter_mut().filter(|it| it.is_online) {
            follower.unsent.push(Packet::Entry(entry.clone()));
        }
        history.append(entry, settings.number("repl-backlog-size"));
    }

    /// Delivers a message to subscribers. Wildcards are not simulated: a pattern matches only the channel of the same
    /// name.
    fn publish(&mut self, channel: &str, text: &str) {
        for connection in self.connections.values_mut().filter(|it| !it.is_closed) {
            let session = &connection.session;
            if session.channels.iter().any(|it| it == channel) {
                connection.unsent.push(Reply::texts(["message", channel, text]));
            }
            if session.patterns.iter().any(|it| it == channel) {
                connection.unsent.push(Reply::texts(["pmessage", channel, channel, text]));
            }
        }
    }
}
