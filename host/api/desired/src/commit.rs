//! Commits the changes of a desired-state apply to the store, step by step, after a dry run has validated them.

use portolan_consensus::documents::until_settled;
use portolan_dns::ZoneName;
use portolan_steering::changes::Recorder;
use portolan_steering::{EditOptions, SteeringError};
use portolan_steering_store::SetEdit;

use crate::error::DesiredError;
use crate::plan::SetDiff;
use crate::state::Context;
use crate::steps::{Action, ActionGroup};

/// The size at which a transaction of a desired-state apply takes no further changes. The store accepts several times
/// as much, but other writers would have to wait.
const BATCH_BYTES: u64 = 1 << 20;

/// Commits the steps (groups of writes) of a desired-state apply in order. Each step is atomic, and fails if the
/// entries that it changes were modified after the diff was computed.
pub(crate) async fn commit(
    context: &Context<'_>,
    steps: &[ActionGroup<'_>],
) -> Result<(), DesiredError> {
    let recorder = Recorder::new(&context.state.steering.store);
    let mut taken = 0;
    while let Some(step) = steps.get(taken) {
        let rest = &steps[taken..];
        let count = match step.is_batched() {
            true => until_settled(|| commit_batch(context, &recorder, rest)).await,
            false => take(context, step).await.map(|()| 1),
        };
        taken += count.map_err(|cause| match taken {
            0 => cause,
            _ => DesiredError::Interrupted {
                done: steps[..taken].iter().map(ActionGroup::changes).sum(),
                total: steps.iter().map(ActionGroup::changes).sum(),
                cause: Box::new(cause),
            },
        })?;
    }
    Ok(())
}

/// Commits as many of the next steps (groups of writes) of a desired-state apply as fit into one transaction, and
/// returns their number.
async fn commit_batch(
    context: &Context<'_>,
    recorder: &Recorder,
    steps: &[ActionGroup<'_>],
) -> Result<usize, DesiredError> {
    let draft = context.state.steering.member().draft().await?;
    let (drafted, mut count) = (context.on(&draft), 0);
    for step in steps {
        if !step.is_batched() || draft.bytes() >= BATCH_BYTES {
            break;
        }
        take(&drafted, step).await?;
        count += 1;
    }
    let is_last = !steps[count..].iter().any(ActionGroup::is_batched);
    let txn = draft.transaction().map_err(SteeringError::from)?;
    recorder.commit(txn, is_last).await?;
    Ok(count)
}

async fn take(context: &Context<'_>, step: &ActionGroup<'_>) -> Result<(), DesiredError> {
    for action in &step.0 {
        match action {
            Action::SectionEntry(change) => change.section.write(context, change).await?,
            Action::Sets(changes, sets) => edit(context, &changes.zone, sets).await?,
        }
    }
    Ok(())
}

pub(crate) async fn edit(
    context: &Context<'_>,
    zone: &ZoneName,
    sets: &[&SetDiff],
) -> Result<(), DesiredError> {
    let edits = Vec::from_iter(sets.iter().map(|set| SetEdit {
        key: set.key.clone(),
        expected: Some(set.tag),
        after: set.after.clone().map(|(_, after)| after),
    }));
    let records = &context.state.steering.catalogue.records;
    records.edit(zone, &edits, EditOptions::default()).await?;
    Ok(())
}
