//! The checks at the end of a run, after all faults are healed and with an operator who does only what the product
//! advises.

use std::time::Duration;

use portolan_engine::simulated::{Reply, ServerId, ServerView};
use portolan_engine::{Role, SlotRange, hash_slot};
use portolan_shards::{Cluster, JobAction, JobState, Node, Shard};
use tokio::time::{Instant, sleep};

use super::stage::RedisStage;
use crate::stage::{CLUSTER, NAMESPACE, awaiting_adoption};

const PATIENCE: Duration = Duration::from_secs(150);
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// How long the operator lets the cluster recover by itself.
const HANDS_OFF: Duration = Duration::from_secs(8);
/// How many times the simulated operator resumes a migration before cancelling it.
const RESUMED: usize = 3;
/// After the injected faults end, this many consecutive polls must find the cluster healthy before it counts as
/// recovered.
const IN_A_ROW: usize = 3;
/// The settings with which Portolan restricts a node's replication or writes, with their defaults.
const RESTRAINTS: [(&str, &str); 4] = [
    ("cluster-replica-no-failover", "no"),
    ("min-replicas-max-lag", "10"),
    ("min-replicas-to-write", "0"),
    ("repl-diskless-sync", "yes"),
];

/// Waits until the cluster has fully recovered and stays so, and returns whether that happened in time.
pub(super) async fn comes_to_rest(stage: &RedisStage) -> bool {
    let (began, mut resumed, mut in_a_row) = (Instant::now(), vec![], 0);
    while in_a_row < IN_A_ROW {
        sleep(LOOK_AGAIN).await;
        let Err(reason) = is_whole(stage) else {
            in_a_row += 1;
            continue;
        };
        in_a_row = 0;
        if began.elapsed() > PATIENCE {
            stage.trace.fail(format!("it does not recover: {reason}"));
            return false;
        }
        if began.elapsed() > HANDS_OFF {
            adopt_nodes(stage).await;
            end_losses(stage).await;
            end_jobs(stage, &mut resumed).await;
        }
    }
    stage.trace.note("quiet");
    true
}

/// Acts as an operator in the simulation. Approves each server that Portolan could not identify, provided that it
/// really belongs to the cluster.
pub(super) async fn adopt_nodes(stage: &RedisStage) {
    let shards = stage.shards();
    for addr in awaiting_adoption(&shards).await {
        if stage.world.server_at(&addr).is_some_and(|it| stage.servers().contains(&it)) {
            let answer = shards.configurator.adopt_node(NAMESPACE, CLUSTER, addr.as_str()).await;
            stage.trace.note(format!("the operator adopts {addr}: {answer:?}"));
            stage.count("adoptions", usize::from(answer.is_ok()));
        }
    }
}

/// Resolves each shard's recorded data loss: promotes the replica that still has the data, or else accepts the loss.
/// Errors are ignored, because the caller tries again.
async fn end_losses(stage: &RedisStage) {
    for (index, shard) in stage.journal.cluster().shards.iter().enumerate() {
        let Some(loss) = &shard.loss else {
            if let Some(loss) = shard.stray_loss.as_ref().filter(|it| !it.keepers().is_empty()) {
                stage.trace.note(format!("the operator accepts {loss:?}"));
                let _ = stage.shards().configurator.accept_loss(NAMESPACE, CLUSTER, index).await;
            }
            continue;
        };
        if loss.kept_by.is_none() || stage.fail_over(index).await.is_err() {
            stage.trace.note(format!("the operator accepts {loss:?}"));
            let _ = stage.shards().configurator.accept_loss(NAMESPACE, CLUSTER, index).await;
        }
    }
}

/// Resumes each paused or failed migration, or cancels it if it has already been resumed `RESUMED` times.
async fn end_jobs(stage: &RedisStage, resumed: &mut Vec<u64>) {
    for job in stage.journal.jobs() {
        if matches!(job.state, JobState::Paused | JobState::Failed) {
            let often = resumed.iter().filter(|id| **id == job.id).count() >= RESUMED;
            let action = if often { JobAction::Cancel } else { JobAction::Resume };
            resumed.push(job.id);
            // Ignore an error from resuming or cancelling the migration: its state may just have changed.
            let _ =
                stage.shards().migrator.change_migration(NAMESPACE, CLUSTER, job.id, action).await;
        }
    }
}

fn is_whole(stage: &RedisStage) -> Result<(), String> {
    let is_over = |state| matches!(state, JobState::Done | JobState::Cancelled);
    if let Some(job) = stage.journal.jobs().iter().find(|job| !is_over(job.state)) {
        return Err(format!("a migration is not over: {job:?}"));
    }
    let cluster = stage.journal.cluster();
    for (index, shard) in cluster.shards.iter().enumerate() {
        if shard.loss.is_some() || shard.is_handing_over() {
            return Err(format!("shard {index} has {:?} and {:?}", shard.loss, shard.handover));
        }
        let master = stage.master(index).ok_or(format!("shard {index} has no master"))?;
        for node in &shard.nodes {
            let checked = is_in_place(stage, &cluster, shard, node, master);
            checked.map_err(|what| format!("{} {what}", node.addr))?;
        }
        serves_its_slots(stage, shard, master)?;
    }
    Ok(())
}

/// Checks that a node has its stored role, is connected to `master` if it is a replica, and has no leftover setting
/// with which Portolan blocked its writes or replication. The error completes a sentence that starts with the node's
/// name.
fn is_in_place(
    stage: &RedisStage,
    cluster: &Cluster,
    shard: &Shard,
    node: &Node,
    master: ServerId,
) -> Result<(), String> {
    let server = stage.world.server_at(&node.addr).filter(|it| stage.servers().contains(it));
    let server = server.ok_or("is none of the cluster's servers")?;
    let view = stage.world.view(server);
    if view.is_master != (node.role == Role::Master)
        || !view.is_master && view.linked_to != Some(master)
    {
        return Err(format!(
            "is stored as {:?} under {master}, and follows {:?}",
            node.role, view.linked_to
        ));
    }
    if node.needs_resync || node.outage.is_some() {
        return Err(format!("needs a copy ({}), or is out ({:?})", node.needs_resync, node.outage));
    }
    if stage.world.contents(server) != stage.world.contents(master) {
        return Err(format!("has other keys than its master {master}"));
    }
    if view.is_master
        && (!view.open_slots.is_empty() || cluster.mode.is_sharded() && view.slots != shard.slots)
    {
        return Err(format!(
            "claims {}, not {}, and has {:?} open",
            view.slots, shard.slots, view.open_slots
        ));
    }
    is_unrestrained(stage, &view)
}

fn is_unrestrained(stage: &RedisStage, view: &ServerView) -> Result<(), String> {
    if view.is_paused || view.settings["proc-title-template"].contains("fenced") {
        return Err("is paused or fenced".into());
    }
    let setup = &stage.layout.setup;
    let own = setup.settings.iter().map(|(name, value)| (*name, value.as_str()));
    let mut original = own.chain(RESTRAINTS).chain([("masterauth", setup.password)]);
    match original.find(|(name, value)| view.settings[name] != *value) {
        Some((name, _)) => Err(format!("still has `{name} {}`", view.settings[name])),
        None => Ok(()),
    }
}

/// Checks that a master accepts a write that changes nothing, in one of its slots.
fn serves_its_slots(stage: &RedisStage, shard: &Shard, master: ServerId) -> Result<(), String> {
    let is_own = |key: &String| shard.slots.contains(SlotRange::single(hash_slot(key)).unwrap());
    let key = (0_u32..).map(|number| format!("absent-{number}")).find(is_own).unwrap();
    match stage.world.run(master, &["DEL", &key]) {
        Reply::Error(error) => Err(format!("{master} answers {error}")),
        _ => Ok(()),
    }
}
