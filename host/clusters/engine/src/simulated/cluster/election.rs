//! How a replica replaces its master with the votes of the other masters.

use std::time::Duration;

use rand::RngExt;
use tokio::time::Instant;

use super::KnownNode;
use crate::simulated::server::Server;
use crate::simulated::state::State;

/// The base delay before a replica asks for votes. It waits this long, plus a random time of up to the same length,
/// plus twice this for each replica that is ahead of it.
const DELAY_MS: u64 = 500;
/// The least time between two elections of one replica.
const LEAST_RETRY: Duration = Duration::from_secs(4);
/// The default of `cluster-replica-validity-factor`.
const VALIDITY_FACTOR: u32 = 10;

#[derive(Debug, Clone, Copy)]
pub(super) struct Election {
    begins_at: Instant,
    has_asked: bool,
}

impl Server {
    /// Promotes this replica: it takes its master's slots, under its current epoch.
    pub(super) fn replace_master(&mut self) {
        let table = &mut self.table;
        let (me, slots) = (table.me().id, table.head_of(table.me()).slots.clone());
        table.assign(&slots, me);
        (table.nodes[0].master, table.election, table.has_news) = (None, None, true);
        self.unset_master();
        self.is_due = true;
    }

    /// Whether this replica may start an election. A replica that has not been linked since its start may not.
    fn may_stand(&self, now: Instant) -> bool {
        let master = self.table.head_of(self.table.me());
        let last_up_at = self.process.upstream.as_ref().and_then(|it| it.last_up_at);
        master.contact.failed_at.is_some()
            && !master.slots.is_empty()
            && !self.process.settings.is_on("cluster-replica-no-failover")
            && last_up_at.is_some_and(|at| now - at < self.node_timeout() * (VALIDITY_FACTOR + 1))
    }

    /// Decides whether this master votes for a replica that wants to replace its own master. It votes at most once per
    /// epoch. For the replicas of one master, it votes at most once in twice the node timeout.
    fn vote(&mut self, replaced: &KnownNode, epoch: u64, is_forced: bool, now: Instant) -> bool {
        let (timeout, table) = (self.node_timeout(), &mut self.table);
        table.current_epoch = table.current_epoch.max(epoch);
        let Some(index) = table.index_of(replaced.id) else {
            return false;
        };
        let contact = &table.nodes[index].contact;
        let mut newer = table.nodes.iter().filter(|it| it.epoch > replaced.epoch);
        let agrees = !table.me().slots.is_empty()
            && epoch == table.current_epoch
            && epoch != table.voted_in_epoch
            && (is_forced || contact.failed_at.is_some())
            && contact.voted_at.is_none_or(|at| now - at >= 2 * timeout)
            && !newer.any(|it| !it.slots.common(&replaced.slots).is_empty());
        if agrees {
            (table.voted_in_epoch, table.nodes[index].contact.voted_at) = (epoch, Some(now));
        }
        agrees
    }
}

impl State {
    pub(super) fn stand_for_election(&mut self, at: usize) {
        let (now, server) = (self.now, &mut self.servers[at]);
        if !server.may_stand(now) {
            return;
        }
        let (retry, table) = (LEAST_RETRY.max(4 * server.node_timeout()), &mut server.table);
        match &mut table.election {
            Some(election) if now < election.begins_at => {}
            Some(election) if !election.has_asked => {
                election.has_asked = true;
                self.ask_for_votes(at, false);
            }
            Some(election) if now < election.begins_at + retry => {}
            _ => {
                let siblings = table.nodes.iter().filter(|it| it.master == table.me().master);
                let offset = server.process.history.offset;
                let rank = siblings.filter(|it| !it.abstains && it.contact.offset > offset).count();
                let ms = DELAY_MS * (1 + 2 * rank as u64) + server.random.random_range(0..DELAY_MS);
                let begins_at = now + Duration::from_millis(ms);
                (table.election, table.has_news) =
                    (Some(Election { begins_at, has_asked: false }), true);
            }
        }
    }

    /// Asks the masters for votes, and promotes the replica if it gets a majority. With `is_forced`, they vote although
    /// the replica's master has not failed.
    pub(super) fn ask_for_votes(&mut self, at: usize, is_forced: bool) {
        let table = &mut self.servers[at].table;
        table.current_epoch += 1;
        let (epoch, replaced) = (table.current_epoch, table.head_of(table.me()).clone());
        let (majority, voters) = (table.majority(), Vec::from_iter(table.voters().map(|it| it.id)));
        let mut votes = 0;
        for other in 0..self.servers.len() {
            if self.answers(at, other) && voters.contains(&self.servers[other].table.me().id) {
                votes +=
                    usize::from(self.servers[other].vote(&replaced, epoch, is_forced, self.now));
            }
        }
        if votes >= majority {
            self.note(at, format_args!("is elected in epoch {epoch}"));
            self.servers[at].table.nodes[0].epoch = epoch;
            self.servers[at].replace_master();
        }
    }
}
