//! The migration policy that balances slots by shard weight.

use std::collections::BTreeMap;

use portolan_plugin::{
    balancing::Policy,
    migration::{
        Budget, Description, Draft, Error, Hold, Plan, Share, SlotMap, Snapshot, Trigger, Why,
        apportion, spread,
    },
};
use serde::Deserialize;

/// A shard may be off its share by this many slots without causing a move, to allow for rounding.
const SLACK: usize = 1;
/// The maximum number of immovable slot ranges that a plan reports for each shard and reason.
const MOST_SHOWN: usize = 5;

/// The policy's settings.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// How far a shard's slot count may deviate from its share before any slots move, in percent of the share.
    pub threshold_percent: f64,
    /// Weights by shard id. They override the weights that the shards have in the cluster.
    pub weights: BTreeMap<u64, f64>,
}

impl Default for Settings {
    fn default() -> Self {
        Self { threshold_percent: 2.0, weights: BTreeMap::new() }
    }
}

/// Gives every shard the number of slots that its weight calls for.
pub struct EvenSlots {
    settings: Settings,
}

impl Policy for EvenSlots {
    type Settings = Settings;

    fn describe() -> Description {
        Description {
            summary:
                "Gives every shard the number of slots that its weight calls for, moving as few \
                      slots as possible."
                    .to_owned(),
            score: "The slots that shards have above their share, in percent of all slots."
                .to_owned(),
            triggers: vec![Trigger::Manual, Trigger::ScaleOut, Trigger::Periodic],
            metrics: vec![],
        }
    }

    fn new(settings: Settings) -> Result<Self, Error> {
        let threshold = settings.threshold_percent;
        if !(0.0..=100.0).contains(&threshold) {
            return Err(Error::Invalid(format!(
                "`threshold_percent` is {threshold}; it is a percentage from 0 to 100"
            )));
        }
        for (shard, weight) in &settings.weights {
            if !weight.is_finite() || *weight < 0.0 {
                return Err(Error::Invalid(format!(
                    "`weights.{shard}` is {weight}; a weight is 0 or more"
                )));
            }
        }
        Ok(Self { settings })
    }

    fn propose(&self, snapshot: &Snapshot, budget: &Budget) -> Result<Plan, Error> {
        let mut map = SlotMap::with_average_sizes(snapshot)?;
        let mut draft = Draft::new(&map, budget);
        let shares = self.shares(&map);
        let goals = apportion(&shares);
        let all = map.assigned();
        let before = astray(&map, &goals);

        let mut reasons = Vec::new();
        if all == 0 {
            reasons.push("no shard owns any slots".to_owned());
        } else if !self.is_uneven(&shares, &goals) {
            reasons.push(format!(
                "every shard is within {} % of its share, as far as slots may move",
                self.settings.threshold_percent
            ));
        }
        if reasons.is_empty() {
            let mut givers: Vec<usize> = (0..shares.len()).collect();
            givers.sort_by_key(|&shard| {
                let share = shares[shard];
                let surplus = share.have.saturating_sub(goals[shard]);
                (share.weight > 0.0, usize::MAX - surplus, shard)
            });
            spread(&mut map, &mut draft, &goals, &givers, |map, range, from, to| {
                let [giver, taker] = [from, to].map(|shard| map.shards()[shard].index);
                let (has, due) = (map.owned(from), goals[from]);
                let (lacks, share) = (goals[to] - map.owned(to), goals[to]);
                let surplus = percent(has.saturating_sub(due), all);
                Why {
                    // Shards that must be emptied have the highest priority, then the shards with the largest surplus.
                    priority: if shares[from].weight > 0.0 { 0 } else { 1000 }
                        + surplus.round() as u32,
                    code: if shares[from].weight > 0.0 { "above-share" } else { "shall-be-empty" },
                    text: format!(
                        "shard {giver} has {has} slots and is due {due}; shard {taker} is due {share} \
                         and lacks {lacks}; {} slots go there",
                        range.count()
                    ),
                    gain: percent(range.count(), all),
                }
            });
        }
        self.tell_what_is_stuck(&map, &mut draft, &shares);
        let after = astray(&map, &goals);
        Ok(draft.finish(percent(before, all), percent(after, all), reasons))
    }
}

impl EvenSlots {
    fn shares(&self, map: &SlotMap) -> Vec<Share> {
        let shards = map.shards().iter().enumerate();
        shards
            .map(|(position, shard)| {
                let own = || f64::from(shard.weight);
                let given = self.settings.weights.get(&shard.id).copied();
                let weight = if shard.draining { 0.0 } else { given.unwrap_or_else(own) };
                let have = map.owned(position);
                let movable: usize = map.movable(position).iter().map(|range| range.count()).sum();
                Share {
                    weight,
                    have,
                    keep: match map.can_give(position) {
                        Ok(()) => have - movable,
                        Err(_) => have,
                    },
                    takes: weight > 0.0 && map.can_take(position).is_ok(),
                }
            })
            .collect()
    }

    fn is_uneven(&self, shares: &[Share], goals: &[usize]) -> bool {
        shares.iter().zip(goals).any(|(share, &goal)| {
            let off = share.have.abs_diff(goal);
            let shall_be_empty = share.weight <= 0.0;
            off > 0 && (shall_be_empty || self.is_far(off, goal))
        })
    }

    fn is_far(&self, off: usize, due: usize) -> bool {
        off > SLACK && percent(off, due) > self.settings.threshold_percent
    }

    /// Adds to the plan the moves that would be needed but are blocked, with the reasons.
    fn tell_what_is_stuck(&self, map: &SlotMap, draft: &mut Draft, shares: &[Share]) {
        let weights: f64 = shares.iter().map(|share| share.weight).sum();
        if weights <= 0.0 {
            return;
        }
        let all = map.assigned() as f64;
        let due = |share: &Share| (all * share.weight / weights) as usize;
        let richest =
            (0..shares.len()).max_by_key(|&shard| (shares[shard].have, usize::MAX - shard));
        for (shard, share) in shares.iter().enumerate() {
            let due = due(share);
            if !self.is_far(share.have.abs_diff(due), due) {
                continue;
            }
            let index = map.shards()[shard].index;
            if share.have > due {
                if let Err(obstacle) = map.can_give(shard)
                    && let Some(range) = map.movable(shard).first()
                {
                    let text = format!("{}, so its slots stay", obstacle.text);
                    draft.reject(map, *range, shard, None, obstacle.code, text);
                }
                if share.keep > due {
                    for (hold, code, what) in [
                        (Hold::Excluded, "excluded", "excluded from moving"),
                        (Hold::CoolingDown, "cooling-down", "cooling down"),
                    ] {
                        for range in map.held(shard, hold).into_iter().take(MOST_SHOWN) {
                            let text = format!(
                                "slots {range} of shard {index}, which is due {due}, are {what}"
                            );
                            draft.reject(map, range, shard, None, code, text);
                        }
                    }
                }
            } else if let Err(obstacle) = map.can_take(shard)
                && let Some(from) = richest.filter(|&richest| richest != shard)
                && let Some(range) =
                    map.movable(from).first().and_then(|r| r.head(due - share.have))
            {
                let text = format!("{}, so it takes no slots", obstacle.text);
                draft.reject(map, range, from, Some(shard), obstacle.code, text);
            }
        }
    }
}

/// The total number of slots by which shards exceed their target slot counts.
fn astray(map: &SlotMap, goals: &[usize]) -> usize {
    let shards = goals.iter().enumerate();
    shards.map(|(shard, &goal)| map.owned(shard).saturating_sub(goal)).sum()
}

fn percent(part: usize, whole: usize) -> f64 {
    part as f64 * 100.0 / whole.max(1) as f64
}
