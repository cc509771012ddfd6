//! The checks at the end of a simulation run. All faults are healed first. The simulated operator does only what
//! Portolan advises.

use std::time::Duration;

use portolan_engine::{Role, SLOTS, SlotRange, SlotSet, TopologyNode, hash_slot};
use portolan_shards::{Cluster, JobAction, JobState, MigrationRequest};
use tokio::time::{Instant, sleep};

use crate::driver::{Coverage, fail_over};
use crate::stage::{CLUSTER, NAMESPACE, Stage, awaiting_adoption, master};

const PATIENCE: Duration = Duration::from_secs(120);
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// How often a migration is resumed before it is cancelled.
const RESUMED: usize = 3;
/// How many checks in a row must find the cluster recovered.
const IN_A_ROW: usize = 3;

/// The start of the simulation's log line which says that the operator has accepted an unidentified server as a node.
const ADOPTION: &str = "the operator adopts";

/// Waits until the cluster is quiet, then runs all final checks. Returns counts of what became of the writes.
pub(crate) async fn check(stage: &Stage) -> Coverage {
    let (trace, mut stuck) = (&stage.trace, SlotSet::default());
    if !trace.has_failed() && comes_to_rest(stage).await {
        stuck = follow_advice(stage).await;
        comes_to_rest(stage).await;
    }
    if trace.has_failed() {
        return Coverage::new();
    }
    let cluster = stage.stored();
    let mut coverage = stage.history.ledger().audit(&cluster);
    let adoptions = trace.lines.lock().iter().filter(|it| it.contains(ADOPTION)).count();
    coverage.insert("adoptions".into(), adoptions as u64);
    trace.check(replicas_have_their_masters_keys(stage, &cluster));
    trace.check(every_slot_is_served_once(stage, &cluster));
    trace.check(every_slot_takes_writes(stage, &cluster, &stuck));
    coverage
}

/// Simulates an operator who follows the advice in a failed migration's error: migrate any other slot away from the
/// source shard. Kvrocks blocks writes only to the slots that it sent last, so this unblocks the slots of the failed
/// migration. Returns the slots that stay blocked because their shard has no other slot.
async fn follow_advice(stage: &Stage) -> SlotSet {
    let cluster = stage.stored();
    let mut stuck = SlotSet::default();
    for job in stage.history.jobs() {
        let advised =
            job.reason.as_ref().is_some_and(|reason| reason.contains("migrate any other slot"));
        let mut shards = cluster.shards.iter();
        let source = shards.position(|shard| shard.slots.contains(job.slots));
        let other = source.and_then(|source| {
            let rest = cluster.shards[source].slots.without(&job.slots.into());
            rest.iter().next()
        });
        let target = (0..cluster.shards.len()).find(|index| Some(*index) != source);
        if !advised {
            continue;
        }
        let (Some(other), Some(target)) = (other, target) else {
            stuck.insert(job.slots);
            continue;
        };
        let slots = [SlotRange::single(other).unwrap()];
        let shards = &stage.shards;
        let asked = shards.migrator.migrate_slots(
            NAMESPACE,
            CLUSTER,
            &slots,
            MigrationRequest { target, ..Default::default() },
        );
        // Ignore an error from requesting this move: it may already have been requested for another failed migration.
        let _ = asked.await;
    }
    stuck
}

/// Waits until nothing changes any more, and returns whether that happened in time.
async fn comes_to_rest(stage: &Stage) -> bool {
    let deadline = Instant::now() + PATIENCE;
    let mut resumed = vec![];
    let mut in_a_row = 0;
    while in_a_row < IN_A_ROW {
        sleep(LOOK_AGAIN).await;

        let (losses, jobs) = (end_losses(stage).await, end_jobs(stage, &mut resumed).await);
        let cluster = stage.stored();
        let quiet = losses
            .and(jobs)
            .and_then(|()| every_node_has_the_topology(stage, &cluster))
            .and_then(|()| every_node_is_restored(stage, &cluster));
        in_a_row = if quiet.is_ok() { in_a_row + 1 } else { 0 };
        if quiet.is_err() {
            adopt_nodes(stage).await;
        }
        if let Err(reason) = quiet
            && Instant::now() > deadline
        {
            stage.trace.fail(format!("it does not recover: {reason}"));
            return false;
        }
    }
    stage.trace.note("quiet");
    true
}

/// Acts as an operator who approves every server that Portolan could not identify as its node. That is safe at the end
/// of a run, when no foreign server has a node's address.
async fn adopt_nodes(stage: &Stage) {
    for addr in awaiting_adoption(&stage.shards).await {
        let answer = stage.shards.configurator.adopt_node(NAMESPACE, CLUSTER, addr.as_str()).await;
        stage.trace.note(format!("{ADOPTION} {addr}: {answer:?}"));
    }
}

/// Resolves each shard's recorded data loss: promotes the replica that still has the data, or else accepts the loss.
/// Returns an error if any shard had a loss, so that the caller checks again.
async fn end_losses(stage: &Stage) -> Result<(), String> {
    let mut result = Ok(());
    for (index, shard) in stage.stored().shards.iter().enumerate() {
        if let Some(loss) = &shard.loss {
            let answer = match loss.kept_by {
                Some(_) => fail_over(stage, shard.id, index, false).await,
                None => stage.shards.configurator.accept_loss(NAMESPACE, CLUSTER, index).await,
            };
            result = Err(format!("shard {index} has {loss:?}: {answer:?}"));
        } else if let Some(loss) = shard.stray_loss.as_ref().filter(|it| !it.keepers().is_empty()) {
            let answer = stage.shards.configurator.accept_loss(NAMESPACE, CLUSTER, index).await;
            result = Err(format!("shard {index} has {loss:?}: {answer:?}"));
        }
    }
    result
}

/// Resumes or cancels paused and failed migrations. Returns an error if any migration is not over.
async fn end_jobs(stage: &Stage, resumed: &mut Vec<u64>) -> Result<(), String> {
    for job in stage.history.jobs() {
        if matches!(job.state, JobState::Paused | JobState::Failed) {
            let often = resumed.iter().filter(|id| **id == job.id).count() >= RESUMED;
            let action = [JobAction::Resume, JobAction::Cancel][usize::from(often)];
            resumed.push(job.id);
            let changed =
                stage.shards.migrator.change_migration(NAMESPACE, CLUSTER, job.id, action);
            // An error is ignored: the migration may have changed its state just now.
            let _ = changed.await;
        }
        if !matches!(job.state, JobState::Done | JobState::Cancelled) {
            return Err(format!("migration {job:?} is not over"));
        }
    }
    Ok(())
}

/// Checks that every replica follows its master and has not diverged. A node stops saving its topology to disk while
/// slots migrate away from it. Also checks that each such node saves it again.
fn every_node_is_restored(stage: &Stage, cluster: &Cluster) -> Result<(), String> {
    for (_, node) in cluster.nodes() {
        let addr = &node.addr;
        if node.needs_resync {
            return Err(format!("{addr} needs to be resynchronised"));
        }
        if node.role == Role::Slave && !stage.twin.is_linked(addr) {
            return Err(format!("{addr} does not follow its master"));
        }
        if !stage.twin.persists(addr) {
            return Err(format!("{addr} does not persist its topology"));
        }
    }
    Ok(())
}

fn replicas_have_their_masters_keys(stage: &Stage, cluster: &Cluster) -> Result<(), String> {
    for (shard, node) in cluster.nodes() {
        let (replica, master) = (&node.addr, master(cluster, shard));
        if stage.twin.keys(replica) != stage.twin.keys(master) {
            return Err(format!("{replica} has other keys than its master {master}"));
        }
    }
    Ok(())
}

fn every_node_has_the_topology(stage: &Stage, cluster: &Cluster) -> Result<(), String> {
    let stored = members(cluster);
    for (_, node) in cluster.nodes() {
        let found = stage.twin.topology_of(&node.addr);
        let found = found.ok_or_else(|| format!("{} is in no cluster", node.addr))?;
        let (has, should) = (found.version, cluster.version);
        let mut theirs = found.members;
        theirs.sort_by(|a, b| a.id.cmp(&b.id));
        if has != should || theirs != stored {
            return Err(format!(
                "{} has version {has}, and {should} is stored, or other content",
                node.addr
            ));
        }
    }
    Ok(())
}

fn members(cluster: &Cluster) -> Vec<TopologyNode> {
    let nodes = cluster.nodes().map(|(index, node)| {
        let shard = &cluster.shards[index];
        let is_master = node.role == Role::Master;
        let master = shard.master().filter(|_| !is_master);
        TopologyNode {
            id: node.id.clone(),
            addr: node.addr.clone(),
            role: node.role,
            master: master.map(|master| master.id.clone()),
            slots: if is_master { shard.slots.clone() } else { SlotSet::default() },
        }
    });
    let mut members: Vec<TopologyNode> = nodes.collect();
    members.sort_by(|a, b| a.id.cmp(&b.id));
    members
}

fn every_slot_is_served_once(stage: &Stage, cluster: &Cluster) -> Result<(), String> {
    let mut served = SlotSet::default();
    for (_, node) in cluster.nodes() {
        for range in stage.twin.serves(&node.addr).ranges() {
            if served.overlaps(*range) {
                return Err(format!("{} serves {range}, and another node too", node.addr));
            }
            served.insert(*range);
        }
    }
    match served == SlotSet::all() {
        true => Ok(()),
        false => Err(format!("{} slots are served by nobody", SLOTS - served.count())),
    }
}

/// Checks that a sample of keys across the slots can be written, except in the `stuck` slots.
fn every_slot_takes_writes(
    stage: &Stage,
    cluster: &Cluster,
    stuck: &SlotSet,
) -> Result<(), String> {
    const SAMPLES: u32 = 500;
    let (_, seed) = cluster.nodes().next().ok_or("no nodes")?;
    for number in 0..SAMPLES {
        let key = format!("sample-{number}");
        if SlotRange::single(hash_slot(&key)).is_some_and(|slot| stuck.contains(slot)) {
            continue;
        }
        let written = stage.twin.set(&seed.addr, &key, "");
        written.map_err(|error| format!("slot {} takes no writes: {error}", hash_slot(&key)))?;
    }
    Ok(())
}
