//! Computes each shard's load and its fair share of the total load.

use portolan_plugin::migration::{SLOTS, SlotMap};

use crate::{Load, load::Loads};

/// The limit on a shard's slots without statistics, in percent of an average shard's slot count. A shard above the
/// limit is left out of balancing.
const MOST_UNKNOWN_PERCENT: usize = 10;

/// The load of each shard that takes part in balancing, and the share of the total load that it should carry.
pub(crate) struct Balance {
    pub(crate) loads: Loads,
    /// The share of the load that each shard should carry; `None` for shards that are left out of balancing.
    dues: Vec<Option<f64>>,
    /// The current load of each shard.
    carried: Vec<f64>,
    /// The total load of the shards that take part in balancing.
    all: f64,
}

impl Balance {
    /// Determines which shards take part in balancing: those with a weight, statistics and a reachable master. The
    /// error says why balancing is impossible.
    pub(crate) fn new(map: &SlotMap, loads: Loads, metric: Load) -> Result<Self, String> {
        let shards = map.shards();
        let average = map.assigned() / shards.len().max(1);
        let allowed = average * MOST_UNKNOWN_PERCENT / 100;
        let mut unknown = vec![0; shards.len()];
        for slot in (0..SLOTS).filter(|&slot| !loads.is_known(slot)) {
            if let Some(owner) = map.owner(slot) {
                unknown[owner] += 1;
            }
        }
        let takes_part: Vec<bool> = (0..shards.len())
            .map(|shard| {
                let stays = shards[shard].weight > 0 && !shards[shard].draining;
                stays && unknown[shard] <= allowed && map.can_give(shard).is_ok()
            })
            .collect();
        let weights = shards.iter().zip(&takes_part);
        let weights =
            weights.map(|(shard, takes_part)| takes_part.then_some(f64::from(shard.weight)));
        let mut weights: Vec<Option<f64>> = weights.collect();

        let name = metric.name();
        if weights.iter().flatten().count() < 2 {
            let blind: Vec<String> = (0..shards.len())
                .filter(|&shard| unknown[shard] > allowed)
                .map(|shard| shards[shard].index.to_string())
                .collect();
            return Err(match blind.is_empty() {
                true => {
                    "load can only be shifted between two shards that are healthy and not draining"
                        .to_owned()
                }
                false => {
                    let blind = blind.join(", ");
                    format!("the statistics say too little of `{name}` on shards {blind}")
                }
            });
        }
        let all = loads.sum(|slot| map.owner(slot).is_some_and(|owner| takes_part[owner]));
        if all <= 0.0 {
            return Err(format!("no shard carries any load (`{name}`)"));
        }
        if metric == Load::Bytes {
            weigh_by_limits(map, &mut weights, all);
        }
        let sum: f64 = weights.iter().flatten().sum();
        let dues = weights.iter().map(|weight| weight.map(|weight| all * weight / sum)).collect();
        let mut carried = vec![0.0; shards.len()];
        for slot in 0..SLOTS {
            if let (Some(owner), Some(load)) = (map.owner(slot), loads.get(slot)) {
                carried[owner] += load;
            }
        }
        Ok(Self { loads, dues, carried, all })
    }

    /// The load of each shard before any move.
    pub(crate) fn carried(&self) -> Vec<f64> {
        self.carried.clone()
    }

    /// The positions of the shards that take part in balancing.
    pub(crate) fn shards(&self) -> impl Iterator<Item = usize> {
        (0..self.dues.len()).filter(|&shard| self.dues[shard].is_some())
    }

    pub(crate) fn due(&self, shard: usize) -> f64 {
        self.dues[shard].unwrap_or_default()
    }

    pub(crate) fn load(&self, shard: usize) -> f64 {
        self.carried[shard]
    }

    /// How far a shard's load is above its share, in percent of that share; negative if it is below.
    pub(crate) fn excess_percent(&self, shard: usize) -> f64 {
        let due = self.due(shard);
        (self.load(shard) - due) * 100.0 / due
    }

    /// The shard in `shards` whose load exceeds its fair share by the highest percentage.
    pub(crate) fn hottest(&self, shards: &[usize]) -> Option<usize> {
        shards.iter().copied().max_by(|&one, &other| {
            let [a, b] = [one, other].map(|shard| self.excess_percent(shard));
            a.total_cmp(&b).then(other.cmp(&one))
        })
    }

    /// The shard whose load is furthest below its fair share, among those that can take slots. The shard `but` is
    /// excluded.
    pub(crate) fn idlest(&self, map: &SlotMap, but: usize) -> Option<usize> {
        let takers = self.shards().filter(|&shard| shard != but && map.can_take(shard).is_ok());
        takers.max_by(|&one, &other| {
            let [a, b] = [one, other].map(|shard| self.due(shard) - self.load(shard));
            a.total_cmp(&b).then(other.cmp(&one))
        })
    }

    /// The loads by which the shards exceed their shares if they carry `carried`, in percent of all load. They add up like
    /// the sides of a right triangle, so the fullest shard counts most. The same excess counts more at a smaller shard.
    pub(crate) fn score(&self, carried: &[f64]) -> f64 {
        let usual = self.all / self.shards().count() as f64;
        let squares = self
            .shards()
            .map(|it| (carried[it] - self.due(it)).max(0.0).powi(2) * usual / self.due(it));
        squares.fold(0.0, |sum, it| sum + it).sqrt() * 100.0 / self.all
    }
}

/// Replaces equal weights by the shards' memory limits, so that the shards become equally full. A shard without a limit
/// counts as able to hold `all` bytes, and as no smaller than any other.
fn weigh_by_limits(map: &SlotMap, weights: &mut [Option<f64>], all: f64) {
    let given = Vec::from_iter(weights.iter().flatten());
    if given.windows(2).any(|pair| pair[0].total_cmp(pair[1]).is_ne()) {
        return;
    }
    let limit = |id| {
        let nodes = map.snapshot().nodes.iter().filter(|it| it.shard == id);
        nodes.filter_map(|it| it.memory_total.filter(|it| *it > 0)).min().map(|it| it as f64)
    };
    let limits = Vec::from_iter(map.shards().iter().map(|it| limit(it.id)));
    let unlimited = limits.iter().flatten().copied().fold(all, f64::max);
    for (weight, limit) in weights.iter_mut().zip(limits) {
        *weight = weight.map(|_| limit.unwrap_or(unlimited));
    }
}
