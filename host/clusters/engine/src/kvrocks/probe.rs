//! Reads the state of a node.

use portolan_types::{Message, message};
use redis::Pipeline;

use super::text::parse_version;
use super::{Kvrocks, hold, quarantine};
use crate::engine::Engine;
use crate::info::process;
use crate::info::{self, field, number};
use crate::link::command;
use crate::node::{ClusterState, NodeAccess, NodeError, Probe, WriteRefusal};
use crate::storage::Storage;
use crate::topology::Role;

/// Free disk space, in bytes, below which a node may refuse the next write.
const LITTLE_ROOM: u64 = 1 << 20;
/// Commands that nearly always write, named as in `INFO commandstats`.
const WRITING: [&str; 16] = [
    "set", "setex", "psetex", "mset", "incr", "incrby", "append", "hset", "hmset", "hincrby",
    "lpush", "rpush", "sadd", "zadd", "xadd", "json.set",
];

/// The write counters from the last probe of a master, used to guess whether it refuses writes. `INFO` does not report
/// that directly: its error count misses some causes, and is not reset when RocksDB recovers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct WriteProbe {
    calls: u64,
    sequence: u64,
    errors: u64,
    is_refused: bool,
    /// Whether a read-only probe has left a trial write to the next one that may write.
    is_trial_due: bool,
}

impl WriteProbe {
    fn of(info: &str, sequence: u64) -> Self {
        Self {
            calls: info::command_calls(info, |name| WRITING.contains(&name)),
            sequence,
            errors: number(info, "num_background_errors").unwrap_or(0),
            is_refused: false,
            is_trial_due: false,
        }
    }

    /// Whether the master may be refusing writes, judged by comparing these counters with those of the previous probe.
    fn are_doubtful(self, before: Self) -> bool {
        let go_nowhere = self.calls > before.calls && self.sequence == before.sequence;
        before.is_refused || go_nowhere || self.errors > before.errors
    }
}

impl Kvrocks {
    pub(super) async fn read_state(&self, node: &NodeAccess) -> Result<Probe, NodeError> {
        let mut commands = Pipeline::new();
        commands.cmd("CLUSTERX").arg("MYID");
        commands.cmd("CLUSTERX").arg("VERSION");
        commands.cmd("INFO");
        let (id, version, info): (String, String, String) =
            self.links.ask_all(node, &commands).await?;
        // While a node replaces its data with a full copy, its `INFO` has no replication section.
        if field(&info, "loading") == Some("1") {
            return Err(NodeError::Loading);
        }
        let cluster_state =
            parse_version(&version)?.map_or(ClusterState::Outside, ClusterState::At);
        let mut probe = info::probe(&info, &id, cluster_state)?;
        probe.is_held = hold::is_held(&info);
        if quarantine::is_quarantined(&info) {
            (probe.role, probe.is_fenced, probe.is_quarantined) = (Role::Master, true, true);
        }
        self.complete(node, probe, &info).await
    }

    /// Completes a probe with the fields that do not depend on cluster mode: the process and any refusal of writes.
    pub(crate) async fn complete(
        &self,
        node: &NodeAccess,
        mut probe: Probe,
        info: &str,
    ) -> Result<Probe, NodeError> {
        probe.process = process(info);
        probe.storage = Some(Storage::of(info));
        let mut writes = WriteProbe::of(info, probe.sequence);
        let before = self.writes.lock().get(&node.addr).copied().unwrap_or_default();
        // Decide whether to send a trial write, which shows whether the master still accepts writes. Never send one to
        // a server that is in no cluster, because it may belong to somebody else.
        let is_doubtful = probe.cluster_state != ClusterState::Outside
            && probe.role == Role::Master
            && (before.is_trial_due || writes.are_doubtful(before) || no_room(info).is_some());
        writes.is_trial_due = is_doubtful && node.is_read_only;
        probe.needs_trial_write = writes.is_trial_due;
        let reason = match probe.role {
            Role::Master if is_doubtful && !node.is_read_only => {
                self.try_write(node, &probe, info).await?
            }
            // Portolan has read-only access to this master, so it cannot test it with a write. Report that the master
            // refuses writes only if its storage is full and its sequence number has stopped growing.
            Role::Master
                if node.is_read_only
                    && writes.are_doubtful(before)
                    && probe.sequence == before.sequence =>
            {
                no_room(info)
            }
            Role::Master => None,
            Role::Slave => no_room(info).map(Message::verbatim),
        };
        writes.is_refused = reason.is_some();
        self.writes.lock().insert(node.addr.clone(), writes);
        probe.write_refusal = reason.map(|reason| WriteRefusal { reason, is_storage: true });
        Ok(probe)
    }

    /// Sends a trial write to a master, and returns the reason if it is refused.
    async fn try_write(
        &self,
        node: &NodeAccess,
        probe: &Probe,
        info: &str,
    ) -> Result<Option<Message>, NodeError> {
        if field(info, "cluster_enabled") != Some("0") {
            let members = self.topology(node).await?.unwrap_or_default().members;
            let me = members.iter().find(|it| Some(&it.id) == probe.id.as_ref());
            // Send no test write to a master without slots. Its slots may have been taken away to block writes during a
            // failover. Its sequence number must then stay unchanged.
            if me.is_none_or(|me| me.slots.is_empty()) {
                return Ok(None);
            }
        }
        match self.links.ask::<redis::Value>(node, &harmless_write()).await {
            Ok(_) => Ok(None),
            Err(NodeError::Refused(reason)) => Ok(Some(reason)),
            Err(error) => Err(error),
        }
    }
}

/// A `PUBLISH`, which goes through the log like any write but leaves no key.
pub(super) fn harmless_write() -> redis::Cmd {
    command(&["PUBLISH", "__portolan__:probe", ""])
}

/// The reason why a node has no room for more data, or `None` if it has room.
fn no_room(info: &str) -> Option<Message> {
    let count = |name| number::<u64>(info, name).unwrap_or(0);
    let is_full = |used, total, room| count(total) > 0 && count(used) + room >= count(total);
    if is_full("used_disk_size", "disk_capacity", LITTLE_ROOM) {
        Some(message!("node-its-disk-is-full", "its disk is full"))
    } else if is_full("used_db_size", "max_db_size", 0) {
        Some(message!("node-reached-max-db-size", "it has reached `max-db-size`"))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_keeps_its_name_until_it_is_restarted() {
        let named = |now_s: u64, uptime_s: u64| {
            process(&format!(
                "process_id:1\r\nserver_time_usec:{now_s}993236\r\nuptime_in_seconds:{uptime_s}\r\n"
            ))
        };
        assert_eq!(named(1_000, 10), named(1_500, 510));
        assert_ne!(named(1_000, 10), named(1_500, 3));
    }

    #[test]
    fn writes_are_doubtful_after_an_error_or_if_they_leave_no_trace() {
        let writes = |sets: u64, gets: u64, sequence, errors: u64| {
            let info = format!(
                "cmdstat_set:calls={sets},usec=9\r\ncmdstat_get:calls={gets},usec=9\r\n\
                 num_background_errors:{errors}\r\n"
            );
            WriteProbe::of(&info, sequence)
        };
        let before = writes(5, 5, 5, 1);
        assert!(!writes(9, 5, 9, 1).are_doubtful(before));
        assert!(!writes(5, 9, 5, 1).are_doubtful(before), "only reads");
        assert!(writes(9, 5, 5, 1).are_doubtful(before));
        assert!(writes(5, 5, 5, 2).are_doubtful(before));
    }

    #[test]
    fn the_disk_and_the_limit_of_the_database_can_be_full() {
        for info in
            ["disk_capacity:9000000\nused_disk_size:8999999", "used_db_size:11\nmax_db_size:10"]
        {
            assert!(no_room(info).is_some(), "{info}");
        }
        let well = "used_db_size:11\nmax_db_size:0\n\
                    disk_capacity:9000000\nused_disk_size:10";
        assert_eq!(no_room(well), None);
    }
}
