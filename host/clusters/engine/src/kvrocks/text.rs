//! The text formats of Kvrocks.

use std::fmt::Write as _;

use portolan_types::{Message, message};

use super::hold::NOBODY;
use crate::info::field;
use crate::migration::{Migration, MigrationState};
use crate::names::NodeAddr;
use crate::node::NodeError;
use crate::slots::{SlotRange, SlotSet};
use crate::topology::{Role, Topology, TopologyNode};

/// Reads the lines of `CLUSTER INFO` about the last migration. Older servers name only one slot.
pub(super) fn parse_migration(info: &str) -> Option<Migration> {
    let slots = field(info, "migrating_slot(s)").or_else(|| field(info, "migrating_slot"))?;
    let destination = field(info, "destination_node")?.parse().ok()?;
    let state = match field(info, "migrating_state")? {
        "start" => MigrationState::Running,
        "success" => MigrationState::Succeeded,
        "fail" => MigrationState::Failed,
        _ => return None,
    };
    Some(Migration::new(slots.parse().ok()?, destination, state))
}

/// Reads the slots and the state of the last import, from `CLUSTER INFO` of the target.
pub(super) fn parse_import(info: &str) -> Option<(SlotRange, &str)> {
    let slots = field(info, "importing_slot(s)").or_else(|| field(info, "importing_slot"))?;
    slots.parse().ok().zip(field(info, "import_state"))
}

/// Reads `CLUSTERX VERSION`: -1 for a node that is in no cluster.
pub(super) fn parse_version(text: &str) -> Result<Option<u64>, NodeError> {
    let version: i64 = text.trim().parse().map_err(|_| {
        NodeError::InvalidReply(message!("node-clusterx-version", "CLUSTERX VERSION: {text:?}"))
    })?;
    Ok(u64::try_from(version).ok())
}

/// The argument of `SETNODES`: one line per node. Slots that no line names stay with their old owner, so a
/// topology must name all slots.
pub(super) fn lines(topology: &Topology) -> String {
    let mut text = String::new();
    for member in &topology.members {
        if !text.is_empty() {
            text.push('\n');
        }
        let TopologyNode { id, addr, role, master, slots } = member;
        let (host, port) = (addr.host(), addr.port());
        // Writing to a string does not fail.
        let _ = match (role, master) {
            (Role::Slave, Some(master)) => write!(text, "{id} {host} {port} slave {master}"),
            _ => write!(text, "{id} {host} {port} master -"),
        };
        for range in slots.ranges() {
            let _ = write!(text, " {range}");
        }
    }
    text
}

/// Reads `CLUSTER NODES`: `<id> <host:port@bus> <flags> <master> <ping> <pong> <epoch> <link> <slots>`.
pub(super) fn parse_nodes(text: &str) -> Result<Vec<TopologyNode>, Message> {
    let line = |line: &str| -> Option<TopologyNode> {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        let is_slave = fields.get(2)?.split(',').any(|flag| flag == "slave" || flag == "replica");
        let mut slots = SlotSet::default();
        for word in fields.iter().skip(8) {
            // Square brackets mark a running migration: `[5->-<id>]`, `[5-<-<id>]`.
            if !word.starts_with('[') {
                slots.insert(word.parse::<SlotRange>().ok()?);
            }
        }
        Some(TopologyNode {
            id: fields[0].parse().ok()?,
            addr: NodeAddr::listed(fields[1])?,
            role: if is_slave { Role::Slave } else { Role::Master },
            master: fields.get(3)?.parse().ok(),
            slots,
        })
    };
    text.lines()
        .filter(|text| !text.trim().is_empty() && !text.starts_with(NOBODY))
        .map(|text| {
            line(text).ok_or_else(|| message!("node-cluster-nodes", "CLUSTER NODES: {text:?}"))
        })
        .collect()
}

/// Reads the slots of the answering node from `CLUSTER NODES`.
pub(super) fn parse_own_slots(text: &str) -> Result<SlotSet, Message> {
    let own = parse_nodes(text.lines().find(|it| it.contains("myself")).unwrap_or_default())?;
    Ok(own.into_iter().next().map(|it| it.slots).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    const MASTER: &str = "0123456789012345678901234567890123456789";
    const REPLICA: &str = "abcdefghijabcdefghijabcdefghijabcdefghij";

    fn topology() -> Topology {
        let mut slots = SlotSet::all();
        slots.remove("3300".parse().unwrap());
        let master = TopologyNode {
            id: MASTER.parse().unwrap(),
            addr: "127.0.0.1:17001".parse().unwrap(),
            role: Role::Master,
            master: None,
            slots,
        };
        let replica = TopologyNode {
            id: REPLICA.parse().unwrap(),
            addr: "127.0.0.1:17002".parse().unwrap(),
            role: Role::Slave,
            master: Some(MASTER.parse().unwrap()),
            slots: SlotSet::default(),
        };
        Topology { version: 7, members: vec![master, replica], ..Topology::default() }
    }

    #[test]
    fn a_topology_is_written_as_setnodes_takes_it() {
        assert_eq!(
            lines(&topology()),
            format!(
                "{MASTER} 127.0.0.1 17001 master - 0-3299 3301-16383\n\
                 {REPLICA} 127.0.0.1 17002 slave {MASTER}"
            )
        );
    }

    #[test]
    fn cluster_nodes_reads_back_with_a_migration_under_way() {
        let text = format!(
            "{MASTER} 127.0.0.1:17001@27001 myself,master - 1 1 7 connected 0-3299 3301-16383 \
             [3300->-{REPLICA}]\n\
             {REPLICA} 127.0.0.1:17002@27002 slave {MASTER} 1 1 7 connected\n"
        );
        assert_eq!(parse_nodes(&text).unwrap(), topology().members);
        let six = format!("{MASTER} ::1:15738@25738 myself,master - 1 1 7 connected");
        assert_eq!(parse_nodes(&six).unwrap()[0].addr.as_str(), "[::1]:15738");
        assert!(parse_nodes("nothing of the kind").is_err());
        assert!(parse_nodes(&format!("{MASTER} x y z")).is_err());
    }

    #[test]
    fn migration_info_of_newer_and_older_servers_is_parsed() {
        let text = |slots: &str, state: &str| {
            format!("{slots}\r\ndestination_node: {REPLICA}\r\nmigrating_state: {state}\r\n")
        };
        let read = parse_migration(&text("migrating_slot(s): 5-9", "success")).unwrap();
        assert_eq!(read.slots.to_string(), "5-9");
        assert_eq!(read.destination.as_str(), REPLICA);
        assert_eq!(read.state, MigrationState::Succeeded);
        let old = parse_migration(&text("migrating_slot: 7", "fail")).unwrap();
        assert_eq!((old.slots.to_string(), old.state), ("7".into(), MigrationState::Failed));
        assert_eq!(parse_migration(&text("migrating_slot: -1", "none")), None);
        assert_eq!(parse_migration("cluster_state:ok\r\n"), None);
    }

    #[test]
    fn an_import_has_its_slots_and_its_state() {
        let text = |state: &str| format!("importing_slot(s): 5-9\r\nimport_state: {state}\r\n");
        for state in ["start", "success", "error"] {
            let slots = "5-9".parse().unwrap();
            assert_eq!(parse_import(&text(state)), Some((slots, state)));
        }
        assert_eq!(parse_import("cluster_state:ok\r\n"), None);
    }
}
