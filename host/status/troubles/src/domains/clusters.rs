//! Troubles of database clusters: their nodes, data, topology and migrations.

mod certificates;
pub(crate) mod sites;
mod warnings;

use std::collections::BTreeMap;

use portolan_engine::Role;
use portolan_shards::{
    ClusterStatus, ClusterView, JobState, JobView, LinkState, NodeStatus, NodeView, Outage,
    ShardView, Shards, ShardsError,
};
use portolan_types::mode::Mode;
use portolan_types::{MemberId, Message, Trouble, TroubleKind, message, now_ms};

use crate::conditions::{ConditionSource, Conditions};

/// A migration is reported as stalled when it has made no progress for this many minutes and a reason for the delay is
/// stored with it.
const STALLED_MINUTES: u64 = 5;

/// Reports the troubles of database clusters. The `View` has the state of each cluster, keyed by `namespace/cluster`.
impl ConditionSource for Shards {
    const SUBJECT: &'static str = "clusters";
    type View = BTreeMap<String, ClusterView>;
    type Error = ShardsError;

    async fn conditions(&self, _: MemberId) -> Result<(Self::View, Conditions), Self::Error> {
        let clusters = self.inventory.status().await?;
        let warnings = clusters.iter().flat_map(|cluster| {
            let warnings = cluster.view.warnings.iter();
            warnings.map(|warning| (cluster.name.as_str(), warning))
        });
        let now_s = now_ms() / 1_000;
        let conditions = Conditions {
            troubles: clusters.iter().flat_map(|it| troubles(it, now_s)).collect(),
            warnings: warnings::summarise(warnings),
        };
        let views = clusters.into_iter().map(|it| (it.name, it.view));
        Ok((views.collect(), conditions))
    }
}

/// What is wrong with a cluster.
fn troubles(cluster: &ClusterStatus, now_s: u64) -> Vec<Trouble> {
    let ClusterStatus { name, view, jobs, yielded, needs_spread, schedule_stop } = cluster;
    let shards = view.shards.iter().enumerate().flat_map(|(index, shard)| {
        let stray = || {
            Some((TroubleKind::WritesLost, shard.hidden_keys.clone().or(shard.stray_loss.clone())?))
        };
        let found = [
            lost(name, index, shard).or_else(stray),
            unwritable(index, shard),
            open_slots(cluster, index, shard),
        ];
        let found = found.into_iter().flatten();
        found.map(move |found| (message!("cluster-shard", "shard {index}"), found))
    });
    let nodes = view.shards.iter().enumerate();
    let nodes =
        nodes.flat_map(|(index, shard)| shard.nodes.iter().map(move |node| (index, shard, node)));
    let nodes = nodes.flat_map(|(index, shard, node)| {
        let is_reported = node.role == Role::Master && shard.unwritable.is_some();
        let faults = [
            down(name, node).filter(|_| !is_reported).map(|(kind, text)| match node.role {
                Role::Master => (kind, with_way_out(text, view, index)),
                Role::Slave => (kind, text),
            }),
            behind(node).or_else(|| lagging(node)),
            node.needs_resync.then(|| needs_resync(node)),
            blocked(node),
        ];
        let faults = faults.into_iter().filter(|_| !is_out_of_service(node));
        let others = [
            ahead(node, view.version).filter(|_| !view.watched),
            node.drained.then(|| drained(name, node)),
        ];
        let found = faults.chain(others).flatten();
        found.map(move |(kind, text)| {
            let text = text.filled(&[("SHARD", &index), ("NODE_ID", &node.id)]);
            (Message::verbatim(&node.addr), (kind, text))
        })
    });
    let jobs = jobs.iter().filter_map(|view| {
        let part = message!("cluster-migration", "migration {id}", id = view.job.id);
        Some((part, migration(view)?))
    });
    let certificates = certificates::ending(view, now_s);
    let certificates =
        certificates.map(|(part, text)| (part, (TroubleKind::ClusterCertificate, text)));
    let yielded = yielded
        .clone()
        .map(|text| (Message::verbatim("(yielded)"), (TroubleKind::VersionConflict, text)));
    let spread = needs_spread.as_ref().map(|need| {
        let text = message!(
            "status-spread-needed",
            "{need}; run `portolan rebalance {name} --policy spread --apply`, which erases the copy of any replica that it moves"
        );
        (Message::verbatim("(spread)"), (TroubleKind::SpreadNeeded, text))
    });
    let stop = schedule_stop
        .clone()
        .map(|text| (Message::verbatim("(balancing)"), (TroubleKind::BalancingStopped, text)));
    let found = shards
        .chain(nodes)
        .chain(jobs)
        .chain(certificates)
        .chain(yielded)
        .chain(spread)
        .chain(stop)
        .chain(without_replicas(view).filter(|_| needs_spread.is_none()));
    let troubles = found.map(|(part, (kind, text))| {
        let (subject, text) = (format!("{name} {part}"), Mode::of(view.watched).mark(text));
        let text = message!("status-cluster", "cluster {name}: {text}");
        Trouble::new(kind, subject, text.filled(&[("NS/NAME", name)]))
    });
    troubles.collect()
}

/// One notice for all shards that serve clients from a single node.
fn without_replicas(view: &ClusterView) -> Option<(Message, (TroubleKind, Message))> {
    let is_single =
        |it: &ShardView| it.nodes.len() == 1 && (!it.slots().is_empty() || !view.mode.is_sharded());
    let index = view.shards.iter().position(is_single)?;
    let (count, all) = (view.shards.iter().filter(|it| is_single(it)).count(), view.shards.len());
    let text = message!(
        "status-shards-without-replica",
        "{count} of {all} shards have no replica, and cannot fail over; add one to shard {index} with \
         `portolan node add NS/NAME {index} HOST:PORT`"
    );
    Some((Message::verbatim("(replicas)"), (TroubleKind::NoReplica, text)))
}

pub(crate) fn nodes(view: &ClusterView) -> impl Iterator<Item = &NodeView> {
    view.shards.iter().flat_map(|shard| &shard.nodes)
}

/// Whether the node is a drained replica. A drained master is not out of service, because it still takes the writes of
/// its shard.
fn is_out_of_service(node: &NodeView) -> bool {
    node.drained && node.role == Role::Slave
}

fn drained(cluster: &str, node: &NodeView) -> (TroubleKind, Message) {
    let addr = &node.addr;
    let text = message!(
        "status-drained-after",
        "{addr} is drained; after its maintenance, run `portolan node resume {cluster} {addr}`"
    );
    (TroubleKind::NodeDrained, text)
}

fn lost(cluster: &str, index: usize, shard: &ShardView) -> Option<(TroubleKind, Message)> {
    let loss = shard.loss.as_ref()?;
    let master = shard.nodes.iter().find(|it| it.role == Role::Master);
    if let Some((master, replica)) = master.zip(loss.kept_by.as_ref()).filter(|_| loss.is_restore) {
        let text = message!(
            "status-restore-awaits-consent",
            "shard {index} has two sets of data: {reason}. To keep the master's and overwrite its replicas, run \
             `portolan node adopt {cluster} {addr} --keep-data`. To go back to that of {replica} and overwrite the master, run \
             `portolan failover {cluster} {index}`",
            reason = loss.reason,
            addr = master.addr
        );
        return Some((TroubleKind::WritesLost, text));
    }
    let remedy = match &loss.kept_by {
        Some(replica) => message!(
            "status-still-data",
            "{replica} still has its data: start it if it is down and fail over to it, or give them up"
        ),
        None => message!(
            "status-restore-backup-then-clear",
            "restore them from a backup, then clear this"
        ),
    };
    let text = message!(
        "status-shard-lost-portolan-shard-set",
        "shard {index} has lost {amount}: {reason}; {remedy} with `portolan shard set {cluster} {index} --accept-loss`",
        amount = loss.amount(),
        reason = loss.reason
    );
    Some((TroubleKind::WritesLost, text))
}

fn unwritable(index: usize, shard: &ShardView) -> Option<(TroubleKind, Message)> {
    let reason = shard.unwritable.as_ref()?;
    let text = message!("status-shard-takes-no-writes", "shard {index} takes no writes: {reason}");
    Some((TroubleKind::ShardUnwritable, text))
}

fn open_slots(
    ClusterStatus { view, jobs, .. }: &ClusterStatus,
    index: usize,
    shard: &ShardView,
) -> Option<(TroubleKind, Message)> {
    let open = Some(&shard.open_slots).filter(|slots| !slots.is_empty())?;
    // The target is the shard that has the slots open and does not own them.
    let target = view.shards.iter().enumerate().find_map(|(at, it)| {
        let slots = it.open_slots.common(open).without(&it.slots().to_vec().into());
        (!slots.is_empty()).then_some((at, it.id, slots))
    });
    let slots = target.as_ref().map_or(open, |(.., slots)| slots);
    let migrate = Message::verbatim(format!("`portolan migrate NS/NAME {slots} --to SHARD`"));
    let found = jobs.iter().find(|it| !it.state.is_over() && slots.overlaps(it.job.slots));
    let remedy = match found.map(|it| (it.state, &it.job)) {
        None => migrate,
        Some((state, job)) if state.is_under_way() => {
            let text = message!(
                "status-half-moved-slots-delay-stop",
                "the slots {slots} are half moved at shard {index}, and migration {id} can neither finish nor undo them \
                 until its target answers, takes writes and has room for them",
                id = job.id
            );
            return Some((TroubleKind::MigrationStalled, text));
        }
        Some((_, job)) if target.as_ref().is_none_or(|(_, id, _)| *id == job.target) => {
            Message::verbatim(format!("`portolan migration resume NS/NAME {}`", job.id))
        }
        Some((_, job)) => message!(
            "status-cancel-then-migrate",
            "`portolan migration cancel NS/NAME {id}` and then {migrate}",
            id = job.id
        ),
    };
    let text = message!(
        "status-slots-stay-half-moved",
        "the slots {slots} are half moved at shard {index}, and no migration is moving them; once shard SHARD takes \
         writes and has room, finish that with {remedy}"
    );
    let text = match target {
        Some((target, ..)) => text.filled(&[("SHARD", &target)]),
        None => text,
    };
    Some((TroubleKind::MigrationStalled, text))
}

fn down(cluster: &str, node: &NodeView) -> Option<(TroubleKind, Message)> {
    let state = match node.status.as_ref()? {
        NodeStatus::Up(_) | NodeStatus::Behind(_) => return None,
        NodeStatus::Loading => message!("status-loads-its-data", "loads its data"),
        NodeStatus::Refusing { reason } => {
            message!("status-answers-and-refuses", "answers and refuses: {reason}")
        }
        NodeStatus::Down { reason } if node.awaits_adoption => message!(
            "status-stranger-awaits-adoption",
            "{reason}. If that server is somebody else's, remove the node with `portolan node delete NS/NAME SHARD NODE_ID`. If \
             it is this node, run \
             `portolan node adopt {cluster} {addr}`: as a replica, it then loses its data. With `--keep-data`, it becomes the \
             master, and the other nodes lose theirs",
            addr = node.addr
        ),
        NodeStatus::Down { reason } if node.outage == Some(Outage::Stranger) => message!(
            "status-stranger-may-get-writes",
            "is down: {reason}. Clients may be writing to that server"
        ),
        NodeStatus::Down { reason } => message!("status-is-down", "is down: {reason}"),
    };
    let role = match node.role {
        Role::Master => "master",
        Role::Slave => "replica",
    };
    let text = message!(
        "status-the",
        "the {role} {addr} {state}",
        addr = node.addr,
        role = Message::word(role)
    );
    Some((TroubleKind::NodeDown, text))
}

/// Adds to the trouble of a shard's master why it is not replaced, and what to do.
fn with_way_out(text: Message, view: &ClusterView, index: usize) -> Message {
    let shard = &view.shards[index];
    let is_gone =
        |it: &NodeView| matches!(it.status, Some(NodeStatus::Down { .. })) && !it.awaits_adoption;
    match &shard.failover_refusal {
        _ if shard.nodes.iter().all(is_gone) && view.mode.is_sharded() && !view.watched => {
            let nodes = Vec::from_iter(shard.nodes.iter().map(|it| it.addr.as_str())).join(",");
            message!(
                "status-shard-is-lost",
                "{text}. No node of shard {index} is left: start one with its data, or give the shard's keys up and its slots to \
                 empty servers with `portolan shard set NS/NAME {index} --nodes {nodes} --accept-loss`"
            )
        }
        Some(refusal) => message!("{text}; {refusal}"),
        None => text,
    }
}

fn behind(node: &NodeView) -> Option<(TroubleKind, Message)> {
    let Some(NodeStatus::Behind(report)) = &node.status else {
        return None;
    };
    let state = match report.replication.as_ref().map(|it| it.link) {
        Some(LinkState::Up) if node.needs_resync => return None,
        Some(LinkState::Up) => message!(
            "status-not-copied-all-master-data",
            "has not copied all of its master's data yet"
        ),
        _ => message!("status-not-hear-master", "does not hear from its master"),
    };
    let text = message!("status-replica", "the replica {addr} {state}", addr = node.addr);
    Some((TroubleKind::ReplicaBehind, text))
}

/// Reports a replica whose replication link is up, but which the leader no longer offers to readers because it lags.
fn lagging(node: &NodeView) -> Option<(TroubleKind, Message)> {
    let (Some(NodeStatus::Up(report)), Some(Outage::Behind)) = (&node.status, &node.outage) else {
        return None;
    };
    // Check the replica's current lag too. Its stored "too far behind for reads" flag is cleared one probe late, and
    // alone would cause a false report.
    report.replication.as_ref()?.lag.filter(|lag| *lag > 0)?;
    let text = message!(
        "status-replica-lags-more-than-replica",
        "the replica {addr} lags by more than `replica_max_lag`, so readers are not sent to it",
        addr = node.addr
    );
    Some((TroubleKind::ReplicaBehind, text))
}

fn blocked(node: &NodeView) -> Option<(TroubleKind, Message)> {
    let blocker = node.failover_blockers.first()?;
    let text = message!(
        "status-failover-not-work",
        "a failover would not work: {addr} {blocker}",
        addr = node.addr
    );
    Some((TroubleKind::FailoverBlocked, text))
}

fn needs_resync(node: &NodeView) -> (TroubleKind, Message) {
    let text = message!(
        "status-may-hold-writes-master-not",
        "{addr} may hold writes that its master does not have, or lack keys, and cannot become the master until it is \
         resynchronised; that follows by itself once its master is stable and no loss waits to be accepted",
        addr = node.addr
    );
    (TroubleKind::NeedsResync, text)
}

fn ahead(node: &NodeView, version: u64) -> Option<(TroubleKind, Message)> {
    let reported = match &node.status {
        Some(NodeStatus::Up(report) | NodeStatus::Behind(report)) => report.version,
        _ => None,
    };
    let theirs = node.version_ahead.max(reported);
    let theirs = theirs.filter(|theirs| *theirs > version)?;
    let text = message!(
        "status-version-topology-ahead-here",
        "{addr} has version {theirs} of the topology, ahead of {version} here: something else has changed it; \
         take that topology over with `portolan cluster sync NS/NAME --adopt`, or overwrite it with \
         `portolan cluster sync NS/NAME --force`, which loses the writes of a master that was chosen there",
        addr = node.addr
    );
    Some((TroubleKind::VersionConflict, text))
}

/// The problem to report for a slot migration that waits for an operator, or does not advance.
fn migration(view: &JobView) -> Option<(TroubleKind, Message)> {
    let job = &view.job;
    let what = message!(
        "status-migration-of-slots",
        "migration {id} of the slots {slots}",
        id = job.id,
        slots = job.slots
    );
    let minutes = view.elapsed_ms.unwrap_or_default() / 60_000;
    match (view.state, job.reason.as_ref()) {
        (JobState::Failed, reason) => {
            let reason = reason
                .cloned()
                .unwrap_or_else(|| message!("status-for-unknown-reason", "for an unknown reason"));
            let text = message!(
                "status-given-up-resume-cancel",
                "{what} was given up: {reason}; resume or cancel it"
            );
            let text = message!(
                "status-commands-of-migration",
                "{text}: `portolan migration resume NS/NAME {id}`, `portolan migration cancel NS/NAME {id}`",
                id = job.id
            );
            Some((TroubleKind::MigrationFailed, text))
        }
        (
            JobState::Queued
            | JobState::Starting
            | JobState::Running
            | JobState::Pausing
            | JobState::Cancelling,
            Some(reason),
        ) if minutes >= STALLED_MINUTES => {
            let text = message!(
                "status-under-way-min",
                "{what} has been under way for {minutes} min: {reason}"
            );
            Some((TroubleKind::MigrationStalled, text))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use portolan_shards::{MovingSlots, NodeReport, Replication, ShardTraits};
    use serde_json::json;

    use super::*;

    pub(super) fn node(status: Option<NodeStatus>) -> NodeView {
        NodeView {
            id: "a".repeat(40).parse().unwrap(),
            addr: "db:6666".parse().unwrap(),
            failover_blockers: vec![],
            role: Role::Slave,
            password: Default::default(),
            master_auth: Default::default(),
            created_at: 0,
            needs_resync: false,
            awaits_adoption: false,
            version_ahead: None,
            site: None,
            priority: None,
            drained: false,
            outage: None,
            status,
        }
    }

    fn report(version: u64) -> NodeReport {
        NodeReport {
            role: Role::Slave,
            version: Some(version),
            sequence: 7,
            process: None,
            replication: None,
        }
    }

    fn up(version: u64) -> Option<NodeStatus> {
        Some(NodeStatus::Up(report(version)))
    }

    fn job(state: &str) -> JobView {
        let job = json!({"id": 3, "slots": "1-9", "target": 1, "slot_only": false, "state": state,
                         "attempts": 5, "reason": "no answer", "created_at_ms": 0, "not_before_ms": 0, "slots_total": 9});
        serde_json::from_value(job).unwrap()
    }

    /// A cluster of one node, at topology version 4.
    pub(super) fn view(node: NodeView) -> ClusterView {
        let shard = ShardView {
            nodes: vec![node],
            slot_ranges: None,
            target_shard_index: -1,
            migrating_slot: MovingSlots(None),
            import_slot: MovingSlots(None),
            moving_slots: None,
            id: 1,
            traits: ShardTraits::default(),
            loss: None,
            stray_loss: None,
            hidden_keys: None,
            unwritable: None,
            failover_refusal: None,
            open_slots: Default::default(),
        };
        let view = json!({"name": "c", "version": 4, "engine": "kvrocks", "shards": [shard]});
        serde_json::from_value(view).unwrap()
    }

    fn found(node: NodeView, jobs: Vec<JobView>) -> Vec<TroubleKind> {
        let cluster = ClusterStatus {
            name: "ns/c".into(),
            view: view(node),
            jobs,
            yielded: None,
            needs_spread: None,
            schedule_stop: None,
        };
        let troubles = troubles(&cluster, 0).into_iter();
        troubles
            .inspect(|it| {
                let about = ["ns/c db:6666", "ns/c migration 3"];
                assert!(about.contains(&&*it.subject), "{}", it.subject);
                assert!(it.message.starts_with("cluster ns/c: "), "{}", it.message);
            })
            .map(|it| it.kind)
            .collect()
    }

    #[test]
    fn each_node_fault_maps_to_its_trouble_kind() {
        assert_eq!(found(node(up(4)), vec![]), []);
        assert_eq!(found(node(up(3)), vec![]), [], "it is about to be told");
        assert_eq!(found(node(None), vec![]), [], "nobody asked it");
        assert_eq!(found(node(up(5)), vec![]), [TroubleKind::VersionConflict]);
        let reason = "no answer".to_owned();
        let down = || node(Some(NodeStatus::Down { reason: Message::verbatim(reason.clone()) }));
        assert_eq!(found(down(), vec![]), [TroubleKind::NodeDown]);
        assert_eq!(found(node(Some(NodeStatus::Loading)), vec![]), [TroubleKind::NodeDown]);
        let behind = NodeStatus::Behind(report(4));
        assert_eq!(found(node(Some(behind)), vec![]), [TroubleKind::ReplicaBehind]);
        let reason = "BUSY".to_owned();
        let refusing = NodeStatus::Refusing { reason: Message::verbatim(reason) };
        assert_eq!(found(node(Some(refusing)), vec![]), [TroubleKind::NodeDown]);
        let stale = NodeView { needs_resync: true, ..down() };
        assert_eq!(found(stale, vec![]), [TroubleKind::NodeDown, TroubleKind::NeedsResync]);
    }

    #[test]
    fn a_drained_node_is_only_a_notice_unless_its_shard_needs_it() {
        let mut node = node(Some(NodeStatus::Loading));
        node.drained = true;
        assert_eq!(found(node.clone(), vec![]), [TroubleKind::NodeDrained]);
        node.role = Role::Master;
        assert_eq!(found(node, vec![]), [TroubleKind::NodeDown, TroubleKind::NodeDrained]);
    }

    #[test]
    fn a_linked_replica_is_behind_while_it_lags_too_far() {
        let with = |lag, outage| {
            let mut report = report(4);
            report.replication =
                Some(Replication { link: LinkState::Up, lag: Some(lag), last_contact_s: None });
            let mut node = node(Some(NodeStatus::Up(report)));
            node.outage = outage;
            found(node, vec![])
        };
        assert_eq!(with(9, None), []);
        assert_eq!(with(9, Some(Outage::Behind)), [TroubleKind::ReplicaBehind]);
        assert_eq!(with(0, Some(Outage::Behind)), [], "it has caught up");
    }

    #[test]
    fn only_a_failed_migration_is_a_trouble() {
        let under_way = ["queued", "running", "paused", "done", "cancelled"].map(job);
        assert_eq!(found(node(up(4)), under_way.into()), []);
        assert_eq!(found(node(up(4)), vec![job("failed")]), [TroubleKind::MigrationFailed]);
    }

    #[test]
    fn migration_blocked_for_minutes_is_reported_as_stalled() {
        let for_minutes =
            |minutes: u64| JobView { elapsed_ms: Some(minutes * 60_000), ..job("running") };
        let stalled = for_minutes(STALLED_MINUTES);
        let mut advances = stalled.clone();
        advances.job.reason = None;
        let young = for_minutes(STALLED_MINUTES - 1);
        assert_eq!(found(node(up(4)), vec![stalled]), [TroubleKind::MigrationStalled]);
        assert_eq!(found(node(up(4)), vec![young, advances]), []);
    }
}
