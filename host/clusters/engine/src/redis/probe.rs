//! Reads the state of a node.

use portolan_types::message;
use redis::Pipeline;

use super::{Redis, stranger};
use crate::info::{self, field, keyspace, number};
use crate::node::{ClusterState, Lineage, NodeAccess, NodeError, Probe, WriteRefusal};
use crate::release::Release;
use crate::storage::Storage;
use crate::topology::Role;

impl Redis {
    pub(super) async fn read_state(&self, node: &NodeAccess) -> Result<Probe, NodeError> {
        let mut commands = Pipeline::new();
        commands.cmd("CLUSTER").arg("MYID");
        commands.cmd("CLUSTER").arg("INFO");
        commands.cmd("INFO");
        let answers = self.links.ask_all(node, &commands).await;
        let (id, cluster, info): (String, String, String) = answers.map_err(stranger)?;
        // Valkey answers while it loads its data, and then reports that it is a master.
        if field(&info, "loading") == Some("1") {
            return Err(NodeError::Loading);
        }
        let mut probe = info::probe(&info, &id, ClusterState::Gossip)?;
        probe.is_cluster_down = field(&cluster, "cluster_state") != Some("ok");
        probe.is_alone = field(&cluster, "cluster_known_nodes") == Some("1");
        self.complete(node, probe, &info).await
    }

    /// Completes a probe with the fields that do not depend on cluster mode.
    pub(crate) async fn complete(
        &self,
        node: &NodeAccess,
        mut probe: Probe,
        info: &str,
    ) -> Result<Probe, NodeError> {
        probe.process = info::process(info);
        probe.release = Release::of(info);
        probe.lineage = lineage(info);
        let flushes = self.count_flushes(node, &probe).await?;
        probe.storage = Some(Storage { flushes, ..Storage::of(info) });
        probe.last_write = self.last_writes.note(&node.addr, &probe);
        probe.is_withholding =
            info.contains("state=wait_bgsave") && self.is_withholding(node).await?;
        probe.is_sending_copy = !probe.is_withholding && has_replica_without_copy(info);
        let may_be_replica =
            probe.role == Role::Slave || probe.cluster_state == ClusterState::Outside;
        probe.is_held = may_be_replica && !probe.is_linked && self.is_held(node).await?;
        probe.write_refusal = match self.storage_error(node, info).await? {
            None if probe.role == Role::Master => limit_error(info),
            error => error,
        };
        Ok(probe)
    }

    /// The error with which a node refuses writes after a failed snapshot or append. Whether such a failure stops
    /// writes depends on settings, so this sends `PING`, which gets the same error as a write.
    async fn storage_error(
        &self,
        node: &NodeAccess,
        info: &str,
    ) -> Result<Option<WriteRefusal>, NodeError> {
        let has_failed = |name| field(info, name) == Some("err");
        if !has_failed("rdb_last_bgsave_status") && !has_failed("aof_last_write_status") {
            return Ok(None);
        }
        match self.execute(node, &["PING"]).await {
            Err(NodeError::Refused(reason)) => Ok(Some(WriteRefusal { reason, is_storage: true })),
            answer => answer.map(|()| None),
        }
    }
}

/// Whether a master lists a replica that is not `online` yet.
fn has_replica_without_copy(info: &str) -> bool {
    let replicas = number(info, "connected_slaves").unwrap_or(0);
    replicas > 0 && info.matches(",state=online").count() < replicas
}

/// The refusal of a master that has hit a limit set by its operator: `maxmemory` or `min-replicas-to-write`.
fn limit_error(info: &str) -> Option<WriteRefusal> {
    let bytes = |name| number::<u64>(info, name).unwrap_or(0);
    let used = bytes("used_memory").saturating_sub(bytes("mem_not_counted_for_evict"));
    let evicts = field(info, "maxmemory_policy") != Some("noeviction");
    let reason = if !evicts && (1..used).contains(&bytes("maxmemory")) {
        message!(
            "node-oom-reached-maxmemory-evicts-nothing",
            "OOM it has reached `maxmemory`, and evicts nothing"
        )
    } else if field(info, "min_slaves_good_slaves") == Some("0") {
        message!(
            "node-noreplicas-fewer-replicas-than-min",
            "NOREPLICAS it has fewer replicas than `min-replicas-to-write`"
        )
    } else {
        return None;
    };
    Some(WriteRefusal { reason: reason.to_owned(), is_storage: false })
}

/// The size of the append-only file, adjusted so that a restart does not change it: buffered writes are added, and a
/// base snapshot without keys is subtracted. `None` during a rewrite.
fn log_bytes(info: &str) -> Option<u64> {
    let bytes = |name| number::<u64>(info, name);
    let empty = bytes("aof_base_size").filter(|it| *it <= Lineage::EMPTY_BASE_BYTES);
    let size = bytes("aof_current_size")? + bytes("aof_buffer_length").unwrap_or(0);
    (field(info, "aof_rewrite_in_progress") == Some("0"))
        .then(|| size.saturating_sub(empty.unwrap_or(0)))
}

fn lineage(info: &str) -> Option<Lineage> {
    // `second_repl_offset` is the first offset that does not belong to the parent history; -1 without a parent.
    let own = number::<u64>(info, "second_repl_offset");
    let parent = field(info, "master_replid2").zip(own);
    Some(Lineage {
        id: field(info, "master_replid")?.to_owned(),
        parent: parent.map(|(id, own)| (id.to_owned(), own.saturating_sub(1))),
        keys: keyspace(info, ":keys="),
        expiring: keyspace(info, ",expires="),
        is_logged: field(info, "aof_enabled") == Some("1"),
        log_bytes: log_bytes(info),
        base_bytes: number(info, "aof_base_size"),
        unsaved: number(info, "rdb_changes_since_last_save").unwrap_or(0),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_master_that_loaded_a_snapshot_has_its_history_as_parent() {
        let info = |own: i64| {
            format!(
                "master_replid:new\r\nmaster_replid2:old\r\nsecond_repl_offset:{own}\r\n\
                 db0:keys=5,expires=0\r\ndb3:keys=2,expires=1\r\n"
            )
        };
        let loaded = lineage(&info(101)).unwrap();
        assert_eq!(loaded.parent, Some(("old".into(), 100)));
        assert_eq!((loaded.keys, loaded.expiring), (7, 1));
        assert_eq!(lineage(&info(-1)).unwrap().parent, None);
    }

    /// A server may count the empty base snapshot of its append-only file differently before and after a restart. That
    /// must not look like growth of the file. The sizes are those that Redis 7.0 reports.
    #[test]
    fn a_file_keeps_its_size_however_the_server_counts_an_empty_base() {
        let with = |size: u64, base: u64| {
            lineage(&format!("master_replid:a\naof_rewrite_in_progress:0\naof_current_size:{size}\naof_base_size:{base}\n")).unwrap()
        };
        for before in [with(113, 0), with(202, 89), with(202, 202)] {
            assert_eq!([202, 197].map(|it| with(it, 89).log_growth(&before)), [Some(0), Some(-5)]);
        }
    }

    #[test]
    fn a_full_memory_refuses_writes_only_if_nothing_is_evicted() {
        let refuses = |limit: u64, policy: &str| {
            let info = format!("used_memory:100\nmaxmemory:{limit}\nmaxmemory_policy:{policy}");
            limit_error(&info).is_some()
        };
        assert!(refuses(99, "noeviction"));
        assert!(!refuses(99, "allkeys-lru") && !refuses(0, "noeviction"));
        assert!(!refuses(100, "noeviction"));
    }
}
