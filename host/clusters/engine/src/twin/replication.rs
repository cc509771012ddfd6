//! The connection from a replica to its master.

use std::time::Duration;

use tokio::time::Instant;

use super::node::{Liveness, TwinNode};
use crate::names::NodeAddr;

/// The pause before a replica connects again.
const RECONNECT: Duration = Duration::from_secs(1);
/// How long it takes to connect (`CONNECT`), and to make a full copy (`FULL_COPY`). Both are guesses.
const CONNECT: Duration = Duration::from_millis(2);
const FULL_COPY: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LinkPhase {
    /// The replica will connect at this time.
    Connecting(Instant),
    /// The replica's last attempt has failed, and it sleeps until this time.
    Sleeping(Instant),
    /// The replica is receiving a full copy, and keeps its own data until that has arrived.
    Copying {
        feed: u64,
        until: Instant,
    },
    Up {
        feed: u64,
    },
}

/// A replica's link to its master.
#[derive(Debug, Clone)]
pub(super) struct ReplicaLink {
    /// The master's address; `None` if the replica was told to follow a made-up master, to keep it from its real one.
    pub(super) master: Option<NodeAddr>,
    /// When the replica last heard from its master.
    pub(super) heard: Instant,
    state: LinkPhase,
}

impl ReplicaLink {
    pub(super) fn new(master: Option<NodeAddr>, from: Instant) -> Self {
        Self { master, heard: Instant::now(), state: LinkPhase::Connecting(from + CONNECT) }
    }

    pub(super) fn is_up(&self) -> bool {
        matches!(self.state, LinkPhase::Up { .. })
    }

    /// Until when the link sleeps between connection attempts. Replication cannot be stopped during that sleep.
    pub(super) fn sleeps_until(&self) -> Option<Instant> {
        match self.state {
            LinkPhase::Sleeping(until) => Some(until),
            _ => None,
        }
    }
}

impl TwinNode {
    /// Advances this replica's replication to the current time. Assumes that neither node has changed since the last
    /// call, except for new writes.
    pub(super) fn replicate(&mut self, master: Option<&TwinNode>) {
        let Some(mut link) = self.run.link.take() else {
            return;
        };
        if self.liveness == Liveness::Up {
            let master = master.filter(|master| master.liveness != Liveness::Down);
            while let Some(state) = self.next_state(link.state, master) {
                link.state = state;
            }
            if let Some(master) = master.filter(|it| link.is_up() && it.liveness == Liveness::Up) {
                link.heard = Instant::now();
                if !self.is_full {
                    self.data.follow(&master.data, self.lag);
                }
            }
        }
        self.run.link = Some(link);
    }

    /// The next phase of a replication link; `None` if the phase stays. `master` is `None` if the master's process is
    /// not running.
    fn next_state(&mut self, state: LinkPhase, master: Option<&TwinNode>) -> Option<LinkPhase> {
        let now = Instant::now();
        let answering = master.filter(|master| master.liveness == Liveness::Up);
        match state {
            LinkPhase::Up { feed } | LinkPhase::Copying { feed, .. }
                if master.is_none_or(|master| master.feed != feed) =>
            {
                Some(LinkPhase::Sleeping(now + RECONNECT))
            }
            LinkPhase::Up { .. } => None,
            LinkPhase::Copying { feed, until } => {
                let master = answering.filter(|_| until <= now && !self.is_full)?;
                self.data.clone_from(&master.data);
                self.feed += 1;
                Some(LinkPhase::Up { feed })
            }
            LinkPhase::Connecting(at) | LinkPhase::Sleeping(at) if now < at => None,
            LinkPhase::Connecting(at) | LinkPhase::Sleeping(at) => Some(match answering {
                None => LinkPhase::Sleeping(at + RECONNECT),
                Some(master) if self.can_continue(master) => LinkPhase::Up { feed: master.feed },
                Some(master) => LinkPhase::Copying { feed: master.feed, until: at + FULL_COPY },
            }),
        }
    }

    fn can_continue(&self, master: &TwinNode) -> bool {
        match self.settings.compares_histories && master.settings.compares_histories {
            true => self.data.is_continued_by(&master.data),
            false => self.data.sequence() <= master.data.sequence(),
        }
    }
}
