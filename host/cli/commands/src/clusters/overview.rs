//! The texts of `portolan cluster show` and `portolan cluster preview`.

use portolan_shards::{
    ClusterRef, ClusterView, NodeStatus, ShardUsage, ShardView, TakeoverPreview, TlsView,
};

use super::load::{USAGE, usage_cells};
use super::shard::slots;
use super::slot_map::slot_map;
use crate::table::{count, or_empty, table, time, word};

const NODE_COLUMNS: [&str; 12] = [
    "SHARD",
    "ROLE",
    "ADDRESS",
    "NODE",
    "SITE",
    "PRIORITY",
    "DRAINED",
    "PASSWORD",
    "LINK",
    "LAG",
    "LAST CONTACT",
    "STATUS",
];

/// Formats a cluster: a headline, its nodes, its slots if it is sharded, and its TLS settings.
pub(super) fn overview(
    name: &ClusterRef,
    cluster: &ClusterView,
    usage: &[ShardUsage],
    width: Option<u16>,
) -> String {
    let shards = cluster.shards.iter().enumerate();
    let nodes = table(NODE_COLUMNS, shards.clone().flat_map(node_rows), width);
    let watched = if cluster.watched { ", only watched" } else { "" };
    let moving = shards.clone().filter_map(|(index, it)| {
        Some(format!(
            "\nMoving: slots {} from shard {index} to shard {}",
            it.leaving()?,
            it.target_shard_index
        ))
    });
    let mut parts = vec![headline(name, cluster) + watched + &String::from_iter(moving), nodes];
    let is_sharded = cluster.mode.is_sharded();
    let rows = shards.map(|(index, it)| {
        let [keys, memory, disk, commands] = usage.get(index).map(usage_cells).unwrap_or_default();
        let slots = or_empty(is_sharded.then(|| slots(it.slots())));
        [index.to_string(), slots, keys, memory, disk, commands, moves(it)]
    });
    if is_sharded || usage.iter().any(|it| it.keys.is_some()) {
        let [keys, memory, disk, commands] = USAGE;
        parts.push(table(["SHARD", "SLOTS", keys, memory, disk, commands, "MOVES"], rows, width));
    }
    if is_sharded {
        parts.push(slot_map(&cluster.shards, width));
    }
    parts.extend(cluster.tls.as_ref().map(|tls| tls_text(tls, width)));
    parts.join("\n\n")
}

pub(crate) fn preview(name: &ClusterRef, preview: &TakeoverPreview) -> String {
    let mut lines =
        vec![format!("{name} has the mode {}. While Portolan manages it:", preview.mode)];
    lines.extend(preview.changes.iter().map(|it| format!("- {it}")));
    lines.extend(preview.warnings.iter().map(|it| format!("warning: {it}")));
    lines.extend(preview.obstacles.iter().map(|it| format!("It cannot be taken over now: {it}")));
    lines.join("\n")
}

fn headline(name: &ClusterRef, cluster: &ClusterView) -> String {
    let (engine, version, shards) = (cluster.engine, cluster.version, &cluster.shards);
    let nodes = count(shards.iter().map(|it| it.nodes.len()).sum(), "node");
    let shards = count(shards.len(), "shard");
    let home = cluster.home_site.as_ref();
    let home = or_empty(home.map(|site| format!(", home site {site}")));
    match cluster.mode.is_sharded() {
        true => format!("{name}: {engine}, topology version {version}, {shards}, {nodes}{home}"),
        false => format!("{name}: {engine} replica set, topology version {version}, {nodes}{home}"),
    }
}

fn tls_text(tls: &TlsView, width: Option<u16>) -> String {
    let whose = if tls.has_ca { "its own" } else { "the system's" };
    let name = tls.server_name.as_ref();
    let name = or_empty(name.map(|name| format!(", server name {name}")));
    let rows = tls.certificates.iter().map(|it| {
        let until = time(it.not_after.saturating_mul(1_000));
        [word(&it.usage), it.name.clone(), until]
    });
    let certificates = table(["CERTIFICATE", "NAME", "VALID UNTIL"], rows, width);
    format!("TLS: {whose} authorities{name}\n{certificates}")
}

/// A row for each node. Only a shard's first row shows its index.
fn node_rows((index, shard): (usize, &ShardView)) -> impl Iterator<Item = [String; 12]> {
    shard.nodes.iter().enumerate().map(move |(row, node)| {
        let (status, link) = match &node.status {
            None => (String::new(), None),
            Some(NodeStatus::Up(report)) => ("up".into(), report.replication.as_ref()),
            Some(NodeStatus::Behind(report)) => ("behind".into(), report.replication.as_ref()),
            Some(NodeStatus::Loading) => ("loading".into(), None),
            Some(NodeStatus::Refusing { reason }) => (format!("refusing: {reason}"), None),
            Some(NodeStatus::Down { reason }) => (format!("down: {reason}"), None),
        };
        let last_contact_s = link.and_then(|link| link.last_contact_s);
        [
            or_empty((row == 0).then_some(index)),
            super::words::role_name(node.role).to_owned(),
            node.addr.to_string(),
            node.id.to_string(),
            or_empty(node.site.as_ref()),
            or_empty(node.priority),
            or_empty(node.drained.then_some("yes")),
            node.password.to_string(),
            or_empty(link.map(|link| word(&link.link))),
            or_empty(link.and_then(|link| link.lag)),
            or_empty(last_contact_s.map(|seconds| format!("{seconds} s ago"))),
            status,
        ]
    })
}

fn moves(shard: &ShardView) -> String {
    let to = or_empty(usize::try_from(shard.target_shard_index).ok());
    let (leaving, arriving) = (shard.leaving(), shard.arriving());
    let leaving = leaving.map(|slots| format!("{slots} to shard {to}"));
    let arriving = arriving.map(|slots| format!("{slots} arriving"));
    let moves: Vec<String> = leaving.into_iter().chain(arriving).collect();
    moves.join(", ")
}
