//! Reads texts in the format of `INFO`.

use portolan_types::message;

use crate::node::{ClusterState, NodeError, Probe};
use crate::topology::Role;

/// A field of a text in the format of `INFO`.
pub(crate) fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    // A probe reads some twenty fields from 200 lines, so search for the name instead of parsing line by line.
    let starts = memchr::memmem::find_iter(text.as_bytes(), name.as_bytes());
    let mut starts = starts.filter(|at| *at == 0 || text.as_bytes()[at - 1] == b'\n');
    let rest = starts.find_map(|at| text[at + name.len()..].strip_prefix(':'))?;
    rest.split('\n').next().map(str::trim)
}

/// Parses a numeric field of an `INFO` reply.
pub(crate) fn number<T: std::str::FromStr>(text: &str, name: &str) -> Option<T> {
    field(text, name)?.parse().ok()
}

/// Sums one counter over all databases in an `INFO` reply, whose lines look like `db0:keys=5,expires=1`. `name`
/// includes the separators, as in `,expires=`.
pub(crate) fn keyspace(text: &str, name: &str) -> u64 {
    // Search from the end: in Redis, `Keyspace` is the last section.
    let section = memchr::memmem::rfind(text.as_bytes(), b"# Keyspace").unwrap_or(0);
    let databases = text[section..].lines().filter(|line| line.contains(":keys="));
    let counts = databases.filter_map(|line| {
        let (_, rest) = line.split_once(name)?;
        rest.split(',').next()?.parse::<u64>().ok()
    });
    counts.sum()
}

/// The total number of calls, since the server started, of the commands that `is_counted` selects.
pub(crate) fn command_calls(text: &str, is_counted: impl Fn(&str) -> bool) -> u64 {
    let counts = text.lines().filter_map(|line| {
        let (name, rest) = line.strip_prefix("cmdstat_")?.split_once(":calls=")?;
        let calls: u64 = rest.split(',').next()?.parse().ok()?;
        is_counted(name).then_some(calls)
    });
    counts.sum()
}

/// The replication state of a node, from `INFO replication`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ReplicationInfo {
    pub(crate) role: Role,
    /// Whether the node follows a master and its initial copy is complete.
    pub(crate) is_linked: bool,
    /// Seconds since the replica last heard from its master.
    pub(crate) last_contact_s: Option<u64>,
    /// The node's sequence number (Kvrocks) or replication offset (Redis).
    pub(crate) sequence: u64,
}

/// Reads `INFO replication`.
pub(crate) fn replication(text: &str) -> Result<ReplicationInfo, NodeError> {
    let (role, offset) = match field(text, "role") {
        Some("slave") => (Role::Slave, "slave_repl_offset"),
        Some("master") => (Role::Master, "master_repl_offset"),
        other => {
            return Err(NodeError::InvalidReply(message!(
                "node-info-role",
                "INFO: role {other:?}"
            )));
        }
    };
    // A replica that has never heard from its master reports -1.
    let sequence: i64 = number(text, offset).ok_or_else(|| {
        NodeError::InvalidReply(message!(
            "node-info-replication-without",
            "INFO replication without {offset}"
        ))
    })?;
    Ok(ReplicationInfo {
        role,
        is_linked: role == Role::Slave && field(text, "master_link_status") == Some("up"),
        // The field is -1 while the link is down, which parses as `None`.
        last_contact_s: number(text, "master_last_io_seconds_ago"),
        sequence: u64::try_from(sequence).unwrap_or(0),
    })
}

/// Builds a probe from the `INFO` fields that all kinds of server have in common.
pub(crate) fn probe(info: &str, id: &str, cluster_state: ClusterState) -> Result<Probe, NodeError> {
    let replication = replication(info)?;
    let priority = number(info, "slave_priority");
    Ok(Probe {
        id: id.trim().parse().ok(),
        is_linked: replication.is_linked,
        last_contact_s: replication.last_contact_s,
        is_barred: priority == Some(0),
        priority,
        is_announced: field(info, "replica_announced") != Some("0"),
        ..Probe::new(cluster_state, replication.role, replication.sequence)
    })
}

/// The error for a server that runs without cluster mode although it needs that mode.
pub(crate) fn without_cluster_mode(info: &str) -> NodeError {
    let mut servers = ["kvrocks", "valkey", "redis"].into_iter();
    let found =
        servers.find_map(|server| Some((server, field(info, &format!("{server}_version"))?)));
    let (server, version) = found.unwrap_or_default();
    NodeError::WrongServer(message!(
        "node-without-cluster-mode",
        "is {server} {version} without cluster mode: start it with `cluster-enabled yes`, or create a replica set"
    ))
}

/// The databases that hold keys, as `INFO keyspace` lists them. Valkey 9 has several in cluster mode.
pub(crate) fn databases(info: &str) -> Vec<u32> {
    let names = info.lines().filter_map(|line| line.split_once(":keys="));
    names.filter_map(|(name, _)| name.strip_prefix("db")?.parse().ok()).collect()
}

/// An identifier of the server's process: its `run_id`. Kvrocks has none, so its process id is used, together with its
/// start time because in a container every process has the same id.
pub(crate) fn process(info: &str) -> Option<String> {
    if let Some(id) = field(info, "run_id") {
        return Some(id.to_owned());
    }
    let id = field(info, "process_id")?;
    let now_s = number::<u64>(info, "server_time_usec").map(|usec| usec / 1_000_000);
    let started = now_s.zip(number(info, "uptime_in_seconds"));
    let started = started.map_or(0, |(now_s, uptime_s)| now_s.saturating_sub(uptime_s));
    Some(format!("{id}@{started}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_found_whatever_ends_its_line() {
        let text = "# Server\r\nkvrocks_version:2.9.0\r\nmigrating_state: start\r\n";
        assert_eq!(field(text, "kvrocks_version"), Some("2.9.0"));
        assert_eq!(field(text, "migrating_state"), Some("start"));
        assert_eq!(field(text, "version"), None);
    }

    #[test]
    fn info_replication_yields_role_link_and_sequence() {
        let says = |text: &str| replication(text).map(|r| (r.role, r.is_linked, r.sequence));
        let master = "role:master\r\nmaster_repl_offset:42\r\n";
        assert_eq!(says(master), Ok((Role::Master, false, 42)));
        let fresh = "role:slave\r\nmaster_link_status:down\r\nslave_repl_offset:-1\r\n";
        assert_eq!(says(fresh), Ok((Role::Slave, false, 0)));
        let linked = "role:slave\r\nmaster_link_status:up\r\nslave_repl_offset:7\r\n";
        assert_eq!(says(linked), Ok((Role::Slave, true, 7)));
        assert!(replication("role:sentinel\r\n").is_err());
        assert!(replication("role:master\r\n").is_err());
    }
}
