//! Scenarios for migrations.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::rig::{PATIENCE, Rig};
use super::{ScenarioResult, Stage, ensure, failure};
use crate::keyslot::hash_slot;
use crate::migration::{Arrival, Method, MigrationState, Mover, Report, Sent, StepTerms, Transfer};
use crate::permit::Permit;
use crate::slots::{SlotRange, SlotSet};

const SOURCE: usize = 0;
const TARGET: usize = 1;
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// After a migration all keys of the slots are at the target, and the source no longer serves them.
pub async fn a_migration_carries_slots_and_keys(stage: &dyn Stage) -> ScenarioResult {
    const STEP: &str = "a migration";
    let mut rig = Rig::new(stage, 2, 1).await?;
    let moving = range(100, 199)?;
    let staying = rig.topology.members[SOURCE].slots.without(&moving.into());
    let pairs = rig.fill(STEP, SOURCE, &moving.into(), 300).await?;
    let others = rig.fill(STEP, SOURCE, &staying, 50).await?;

    let transfer = transfer(&rig, moving);
    let mover = start(&rig, &transfer).await?;
    let again = mover.send(&Permit::by_consent(&transfer)).await;
    let has_arrived = arrived(&mover.report(&transfer).await, moving) == moving.into();
    ensure(STEP, again.is_ok() || has_arrived, || format!("asked once more, it says {again:?}"))?;
    carry_through(&mut rig, &*mover, moving).await?;

    rig.settle("the topology after a migration").await?;
    rig.has(STEP, TARGET, &pairs).await?;
    rig.has(STEP, SOURCE, &others).await?;
    for (key, _) in pairs.iter().take(3) {
        rig.refuses(STEP, SOURCE, key).await?;
        let read = stage.read(rig.access(SOURCE), key).await;
        ensure(STEP, read.is_err(), || format!("the source still answers for {key}: {read:?}"))?;
        rig.write(STEP, TARGET, key, "written after it").await?;
    }
    Ok(())
}

/// After a migration is called off, every slot has one owner, which has its keys.
pub async fn a_stopped_migration_leaves_nothing_between(stage: &dyn Stage) -> ScenarioResult {
    const STEP: &str = "stopping a migration";
    let mut rig = Rig::new(stage, 2, 1).await?;
    let moving = range(0, 1_500)?;
    let pairs = rig.fill(STEP, SOURCE, &moving.into(), 2_000).await?;
    let whole = transfer(&rig, moving);
    let mover = start(&rig, &whole).await?;
    let deadline = Instant::now() + PATIENCE;
    let at_target = loop {
        mover.call_off(&Permit::by_consent(&whole)).await.map_err(|error| failure(STEP, error))?;
        let report = mover.report(&whole).await;
        if is_quiet(&report, moving) {
            break arrived(&report, moving);
        }
        ensure(STEP, Instant::now() < deadline, || format!("it does not end: {report:?}"))?;
        sleep(LOOK_AGAIN).await;
    };
    let again = mover.call_off(&Permit::by_consent(&whole)).await;
    ensure(STEP, again.is_ok(), || format!("called off once more, it says {again:?}"))?;
    let at_source = SlotSet::from(moving).without(&at_target);
    let kept = at_source.without(&own_slots(&rig, SOURCE).await?);
    ensure(STEP, kept.is_empty(), || format!("{kept} have no owner"))?;
    let both = at_source.common(&own_slots(&rig, TARGET).await?);
    ensure(STEP, both.is_empty(), || format!("{both} have two owners"))?;
    if !at_target.is_empty() {
        rig.move_slots(&at_target, SOURCE, TARGET);
    }
    rig.settle("the topology after a stop").await?;
    let is_there = |pair: &(String, String)| {
        let slot = SlotRange::single(hash_slot(&pair.0));
        slot.is_some_and(|slot| at_target.contains(slot))
    };
    let (there, here): (Vec<_>, Vec<_>) = pairs.into_iter().partition(is_there);
    rig.has(STEP, TARGET, &there).await?;
    rig.has(STEP, SOURCE, &here).await?;
    for (index, pairs) in [(TARGET, &there), (SOURCE, &here)] {
        for (key, _) in pairs.iter().take(3) {
            rig.write(STEP, index, key, "written after it").await?;
        }
    }
    // The remaining slots can be migrated after the stop.
    const REST: &str = "the rest of a stopped migration";
    if let Some(rest) = at_source.ranges().first().copied() {
        let mover = start(&rig, &transfer(&rig, rest)).await?;
        carry_through(&mut rig, &*mover, rest).await?;
        rig.settle(REST).await?;
        let goes = |pair: &(String, String)| {
            SlotRange::single(hash_slot(&pair.0)).is_some_and(|slot| slot.overlaps(rest))
        };
        let untouched = here.into_iter().skip(3).filter(goes);
        rig.has(REST, TARGET, &untouched.collect::<Vec<_>>()).await?;
    }
    Ok(())
}

fn range(first: u16, last: u16) -> ScenarioResult<SlotRange> {
    SlotRange::new(first, last).ok_or_else(|| failure("the suite", "no such range"))
}

fn transfer(rig: &Rig<'_>, slots: SlotRange) -> Transfer {
    let [source, target] =
        [SOURCE, TARGET].map(|at| (rig.nodes[at].id.clone(), rig.access(at).clone()));
    Transfer::new(slots, source, target)
}

/// Begins a transfer by the method that the engine chooses.
async fn start<'a>(rig: &Rig<'a>, transfer: &Transfer) -> ScenarioResult<Box<dyn Mover + 'a>> {
    const STEP: &str = "starting a migration";
    let engine = rig.stage.engine();
    let choice = engine.choose(transfer, StepTerms::default()).await;
    let method = choice.map_err(|error| failure(STEP, error))?.method;
    let mover = engine.mover(method).map_err(|error| failure(STEP, error))?;
    match (mover.send(&Permit::by_consent(transfer)).await, method) {
        (Ok(Sent::Carried(_)), Method::KeyByKey) | (Ok(Sent::Begun), _) => Ok(mover),
        (sent, _) => Err(failure(STEP, format!("{sent:?}"))),
    }
}

/// The slots that both ends give to the target.
fn arrived(report: &Report, slots: SlotRange) -> SlotSet {
    match (&report.source, &report.target) {
        _ if report.arrival(slots) == Arrival::Served && report.was_sent(slots) => slots.into(),
        (Ok(source), Ok(target)) => source.moved.common(&target.moved).without(&source.open),
        _ => SlotSet::default(),
    }
}

/// Whether both ends agree, and neither works on the slots.
fn is_quiet(report: &Report, slots: SlotRange) -> bool {
    let state = report.task.as_ref().map(|it| it.state);
    report.source == report.target
        && report.source.as_ref().is_ok_and(|it| it.open.is_empty())
        && !matches!(state, Some(MigrationState::Running | MigrationState::Retrying))
        && report.arrival(slots) != Arrival::Open
}

/// Completes a transfer that has begun, and records the new owner in the topology. That is not sent to the nodes.
async fn carry_through(rig: &mut Rig<'_>, mover: &dyn Mover, slots: SlotRange) -> ScenarioResult {
    const STEP: &str = "carrying a migration on";
    let mut deadline = Instant::now() + PATIENCE;
    let mut rest = SlotSet::from(slots);
    while let Some(part) = rest.ranges().first().copied() {
        let report = mover.report(&transfer(rig, part)).await;
        ensure(STEP, Instant::now() < deadline, || format!("{rest} did not arrive: {report:?}"))?;
        let moved = arrived(&report, part);
        if !moved.is_empty() {
            deadline = Instant::now() + PATIENCE;
            rest = rest.without(&moved);
            rig.move_slots(&moved, SOURCE, TARGET);
        } else if report.task.is_none() {
            let permit = Permit::by_consent(&transfer(rig, part));
            mover.send(&permit).await.map_err(|error| failure(STEP, error))?;
        } else {
            sleep(LOOK_AGAIN).await;
        }
    }
    Ok(())
}

/// The slots that a node claims for itself.
async fn own_slots(rig: &Rig<'_>, index: usize) -> ScenarioResult<SlotSet> {
    const STEP: &str = "asking for a node's slots";
    let topology = rig.stage.engine().topology(rig.access(index)).await;
    let topology = topology.map_err(|error| failure(STEP, error))?;
    let mut members = topology.into_iter().flat_map(|topology| topology.members);
    let own = members.find(|member| member.id == rig.nodes[index].id);
    own.map(|member| member.slots).ok_or_else(|| failure(STEP, "it does not list itself"))
}
