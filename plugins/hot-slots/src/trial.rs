//! Tries one step where only each shard's total is known. Portolan measures afterwards whether it has helped.

use portolan_plugin::balancing::{PlanOutcome, Snapshot};
use portolan_plugin::migration::{Draft, SlotMap, Why};

use crate::Load;
use crate::balance::Balance;

/// Proposes one move away from the shard `from`, of which `hot` says how hot it is. The error says why there is none.
pub(crate) fn try_step(
    snapshot: &Snapshot,
    (balance, metric): (&Balance, Load),
    map: &mut SlotMap,
    draft: &mut Draft,
    (from, hot): (usize, &str),
) -> Result<(), String> {
    let hot = format!("{hot}, and only its average is known, not which slots carry that");
    let last = snapshot.past_plans.iter().find(|it| it.evens_out == Some(metric.metric()));
    match last.map(|it| it.outcome) {
        Some(PlanOutcome::Pending) => {
            return Err(format!("{hot}; the last step has not been measured yet"));
        }
        Some(PlanOutcome::NoGain) => {
            return Err(format!(
                "{hot}; the last step has brought no gain, as happens if one slot has most of the load, and the load has \
                 not changed since"
            ));
        }
        Some(PlanOutcome::Gain) | None => {}
    }
    let to = balance.idlest(map, from).filter(|&to| balance.load(to) < balance.due(to));
    let to = to.ok_or_else(|| format!("{hot}; no other shard can take any load"))?;
    let wanted = (balance.load(from) - balance.due(from)).min(balance.due(to) - balance.load(to));
    let count = (map.owned(from) as f64 * wanted / balance.load(from)) as usize;
    let longest = map.movable(from).into_iter().max_by_key(|it| it.count());
    let longest = longest.ok_or_else(|| format!("{hot}; none of its slots may move"))?;
    let mut tails = (1..=count.min(draft.room())).rev().filter_map(|count| longest.tail(count));
    let range = tails.find(|it| draft.affords(map, *it) && map.fits(*it, to));
    let range = range
        .ok_or_else(|| format!("{hot}; no step fits into the budget and into the idlest shard"))?;
    let text = format!("{hot}. This is one step on trial, and nothing is promised");
    draft.propose(map, range, from, to, Why { priority: 1, code: "trial", text, gain: 0.0 });
    Ok(())
}
