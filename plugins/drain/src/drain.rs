//! The migration policy that empties draining shards.

use portolan_plugin::{
    balancing::Policy,
    migration::{
        Budget, Description, Draft, Error, Hold, Metric, Plan, Share, SlotMap, Snapshot, Trigger,
        Why, apportion, spread,
    },
};
use serde::Deserialize;

use crate::by_room;

/// The priority of the moves from the first shard to be emptied. Each further shard's priority is one lower.
const FIRST_PRIORITY: u32 = 1000;
/// The maximum number of immovable slot ranges that a plan reports for each shard and reason.
const MOST_SHOWN: usize = 5;

/// The policy's settings.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// The ids of the shards to empty, instead of those marked as draining.
    pub shards: Option<Vec<u64>>,
}

/// The migration policy that moves all slots off the shards that are to be removed.
pub struct Drain {
    settings: Settings,
}

impl Policy for Drain {
    type Settings = Settings;

    fn describe() -> Description {
        Description {
            summary: "Empties shards that are to be removed, and spreads their slots over the \
                      others by weight, or by room where that is short."
                .to_owned(),
            score: "The slots on the shards to empty, in percent of all slots.".to_owned(),
            triggers: vec![Trigger::Drain, Trigger::Manual],
            metrics: vec![Metric::Bytes, Metric::Keys],
        }
    }

    fn new(settings: Settings) -> Result<Self, Error> {
        if settings.shards.as_ref().is_some_and(Vec::is_empty) {
            return Err(Error::Invalid(
                "`shards` is empty: name shards by their ids, or leave it out".to_owned(),
            ));
        }
        Ok(Self { settings })
    }

    fn propose(&self, snapshot: &Snapshot, budget: &Budget) -> Result<Plan, Error> {
        let mut map = SlotMap::with_average_sizes(snapshot)?;
        let mut draft = Draft::new(&map, budget);
        let mut leaving = self.leaving(&map)?;
        let mut reasons = Vec::new();
        if leaving.is_empty() {
            reasons.push("no shard is marked as draining".to_owned());
        }
        let before = standing(&map, &leaving);
        if before == 0 && !leaving.is_empty() {
            reasons.push(format!("{} has no slots any more", names(&map, &leaving)));
        }

        if reasons.is_empty() {
            // Empty the shard with the fewest slots first, so that at least one shard is emptied soon.
            leaving.sort_by_key(|&shard| (map.owned(shard), shard));
            let shares = shares(&map, &leaving);
            let priority = |from| {
                let rank = leaving.iter().position(|&shard| shard == from).unwrap_or_default();
                FIRST_PRIORITY.saturating_sub(u32::try_from(rank).unwrap_or(FIRST_PRIORITY))
            };
            let (mut by_weight, mut its_draft) = (map.clone(), draft.clone());
            let goals = apportion(&shares);
            spread(&mut by_weight, &mut its_draft, &goals, &leaving, |map, range, from, to| {
                let [giver, taker] = [from, to].map(|shard| map.shards()[shard].index);
                Why {
                    priority: priority(from),
                    code: "drain",
                    text: format!(
                        "shard {giver} is being emptied and has {} slots left; {} of them go to shard \
                         {taker}, which has {} and is due {}",
                        map.owned(from),
                        range.count(),
                        map.owned(to),
                        goals[to]
                    ),
                    gain: percent(range.count(), map),
                }
            });
            let takers = Vec::from_iter((0..shares.len()).filter(|&shard| shares[shard].takes));
            if takers.iter().all(|&shard| is_comfortable(&map, &by_weight, shard)) {
                (map, draft) = (by_weight, its_draft);
            } else {
                by_room::place(&mut map, &mut draft, &leaving, &takers, priority);
            }
            for &shard in &leaving {
                tell_what_stays(&map, &mut draft, shard, &leaving);
            }
        }
        let after = standing(&map, &leaving);
        let (before, after) = (percent(before, &map), percent(after, &map));
        Ok(draft.finish(before, after, reasons))
    }
}

impl Drain {
    /// The shards from which all slots are to be moved away, as indexes into the snapshot's shards.
    fn leaving(&self, map: &SlotMap) -> Result<Vec<usize>, Error> {
        let shards = map.shards();
        let Some(named) = &self.settings.shards else {
            let draining = (0..shards.len()).filter(|&shard| shards[shard].draining);
            return Ok(draining.collect());
        };
        let mut leaving = Vec::new();
        for id in named {
            let Some(position) = shards.iter().position(|shard| shard.id == *id) else {
                let known: Vec<String> = shards.iter().map(|shard| shard.id.to_string()).collect();
                return Err(Error::Invalid(format!(
                    "`shards` names {id}, and the cluster has {}",
                    known.join(", ")
                )));
            };
            if !leaving.contains(&position) {
                leaving.push(position);
            }
        }
        Ok(leaving)
    }
}

/// For each shard, its weight and the number of slots that it must keep. A shard being emptied has the weight 0 and
/// keeps only its immovable slots; any other shard keeps all of its slots.
fn shares(map: &SlotMap, leaving: &[usize]) -> Vec<Share> {
    let shards = map.shards().iter().enumerate();
    shards
        .map(|(position, shard)| {
            let have = map.owned(position);
            let leaves = leaving.contains(&position);
            let movable = if leaves && map.can_give(position).is_ok() {
                map.movable(position).iter().map(|range| range.count()).sum()
            } else {
                0
            };
            let weight = if leaves { 0.0 } else { f64::from(shard.weight) };
            Share {
                weight,
                have,
                keep: have - movable,
                takes: weight > 0.0 && map.can_take(position).is_ok(),
            }
        })
        .collect()
}

/// Whether what a plan gives a shard leaves a fifth of its room free. The server's tables and buffers grow, too.
fn is_comfortable(before: &SlotMap, after: &SlotMap, shard: usize) -> bool {
    let rooms = before.room(shard).zip(after.room(shard));
    rooms.is_none_or(|(before, after)| after == before && before > 0 || after > before / 5)
}

/// Reports which slots stay on a shard that should be empty, and why.
fn tell_what_stays(map: &SlotMap, draft: &mut Draft, shard: usize, leaving: &[usize]) {
    let index = map.shards()[shard].index;
    for (hold, code, what) in [
        (Hold::Excluded, "excluded", "excluded from moving"),
        (Hold::CoolingDown, "cooling-down", "cooling down"),
        (Hold::Active, "arriving", "on their way to it"),
    ] {
        for range in map.held(shard, hold).into_iter().take(MOST_SHOWN) {
            let text = format!("slots {range} stay on shard {index}: they are {what}");
            draft.reject(map, range, shard, None, code, text);
        }
    }
    let Some(range) = map.movable(shard).first().copied() else {
        return;
    };
    if let Err(obstacle) = map.can_give(shard) {
        let text = format!("{}, so its slots stay", obstacle.text);
        draft.reject(map, range, shard, None, obstacle.code, text);
        return;
    }
    let others = || (0..map.shards().len()).filter(|other| !leaving.contains(other));
    if others().next().is_none() {
        let text = "there is no other shard to take the slots".to_owned();
        draft.reject(map, range, shard, None, "no-target", text);
    }
    for other in others() {
        let taker = &map.shards()[other];
        if let Err(obstacle) = map.can_take(other) {
            let text = format!("{}, so it takes no slots", obstacle.text);
            draft.reject(map, range, shard, Some(other), obstacle.code, text);
        } else if taker.weight == 0 {
            let text = format!("shard {} has the weight 0, so it takes no slots", taker.index);
            draft.reject(map, range, shard, Some(other), "no-weight", text);
        }
    }
}

/// The number of slots on these shards.
fn standing(map: &SlotMap, shards: &[usize]) -> usize {
    shards.iter().map(|&shard| map.owned(shard)).sum()
}

fn names(map: &SlotMap, shards: &[usize]) -> String {
    let names = shards.iter().map(|&shard| format!("shard {}", map.shards()[shard].index));
    names.collect::<Vec<_>>().join(", ")
}

pub(crate) fn percent(slots: usize, map: &SlotMap) -> f64 {
    slots as f64 * 100.0 / map.assigned().max(1) as f64
}
