//! What a plan promises, and what it has achieved. Both come from Portolan's own measurements, whatever the policy says.

use std::collections::{BTreeMap, BTreeSet};

use portolan_engine::SlotSet;
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::PlannedMove;
use crate::load::{Load, Metric, Source};
use crate::model::{Cluster, Shard};

/// A plan has brought a gain if it has achieved this part of what it was expected to.
const ENOUGH: f64 = 1.0 / 3.0;
/// The load has changed if this part of it lies at other shards than before, or if it has doubled or halved.
const SHIFT: f64 = 0.1;

/// The fullest shard's figure for one metric, in the metric's unit.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PlanFigure {
    pub metric: Metric,
    /// How well the metric was known for the slots when the plan was made.
    pub source: Source,
    pub before: f64,
    /// The figure after all accepted moves. Null if only averages are known, or if the plan was cut short.
    pub promised: Option<f64>,
    /// The figure that was measured after the plan had ended.
    pub achieved: Option<f64>,
}

/// The total of each shard, for the metrics that all shards have.
type Totals = BTreeMap<Metric, Vec<f64>>;

/// The measured side of a plan.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Effect {
    /// The metric that the policy says the plan evens out.
    pub evens_out: Option<Metric>,
    pub figures: Vec<PlanFigure>,
    /// How far the cluster was from the plan's goal, and how far it is expected to be afterwards. That is the
    /// [`imbalance`] of `evens_out`, or else the policy's score.
    pub distances: Option<(f64, f64)>,
    /// Identifies the shards with their weights, and after the plan also with their slots.
    layout: u64,
    /// The load before the plan. After a plan without a gain, the load that has to change before another is tried.
    totals: Totals,
    /// When the cluster was measured after the plan.
    pub measured_at_ms: Option<u64>,
    /// Whether the plan has helped; `None` if that cannot be told.
    pub has_gained: Option<bool>,
}

impl Effect {
    /// Computes what `moves` will do. `scores` are the policy's, before and after them.
    pub(crate) fn expect<'a>(
        cluster: &Cluster,
        load: &Load,
        moves: impl Iterator<Item = &'a PlannedMove> + Clone,
        evens_out: Option<Metric>,
        scores: Option<(f64, f64)>,
    ) -> Self {
        let mut effect = Self {
            evens_out,
            distances: scores.filter(|_| evens_out.is_none()),
            layout: layout(cluster, false),
            ..Self::default()
        };
        for metric in Metric::ALL {
            let Some((source, before)) = load.totals(metric) else { continue };
            let mut after = before.clone();
            for planned in moves.clone() {
                let ends =
                    cluster.index_of(planned.from_shard).zip(cluster.index_of(planned.to_shard));
                let Some((from, to)) = ends else { continue };
                // With only an average, the even share is what a trial hopes for. It is never shown.
                let part = f64::from(planned.slots.count())
                    / f64::from(cluster.shards[from].slots.count().max(1));
                let moved = load.shards[from].within(metric, &planned.slots.into());
                let moved = moved.unwrap_or(before[from] * part);
                (after[from], after[to]) = (after[from] - moved, after[to] + moved);
            }
            if evens_out == Some(metric) {
                let weights = weights(cluster, load, metric);
                effect.distances =
                    Some((imbalance(&weights, &before), imbalance(&weights, &after)));
            }
            let promised = (source != Source::Average).then(|| fullest(&after));
            effect.figures.push(PlanFigure {
                metric,
                source,
                before: fullest(&before),
                promised,
                achieved: None,
            });
            effect.totals.insert(metric, before);
        }
        effect
    }

    /// Takes back the promise, because not all moves will be made.
    pub(crate) fn withdraw(&mut self) {
        self.figures.iter_mut().for_each(|it| it.promised = None);
        self.distances = None;
    }

    /// Drops what only an applied plan needs.
    pub(crate) fn shelve(&mut self) {
        self.totals.clear();
    }

    /// Records the measurement after `moves`. `score` is the policy's score of it.
    pub(crate) fn settle<'a>(
        &mut self,
        cluster: &Cluster,
        load: &Load,
        moves: impl Iterator<Item = &'a PlannedMove> + Clone,
        score: Option<f64>,
    ) {
        let now = totals(load);
        for figure in &mut self.figures {
            figure.achieved = now.get(&figure.metric).map(|it| fullest(it));
        }
        let distance = match self.evens_out {
            Some(metric) => {
                now.get(&metric).map(|it| imbalance(&weights(cluster, load, metric), it))
            }
            None => score,
        };
        let expected = self
            .distances
            .filter(|(before, after)| after < before && self.layout == layout(cluster, false));
        self.has_gained = expected.zip(distance).map(|((before, expected), achieved)| {
            before - achieved >= (before - expected) * ENOUGH
        });
        // If the load has changed while the slots moved, another plan may well help.
        let waits =
            self.has_gained == Some(false) && !self.differs_from(&undone(cluster, load, moves));
        self.totals = if waits { now } else { Totals::new() };
        (self.layout, self.measured_at_ms) = (layout(cluster, true), Some(load.at_ms));
    }

    /// Whether the plan has brought no gain, and the load has not changed since.
    pub(crate) fn awaits_change(&self) -> bool {
        self.measured_at_ms.is_some() && !self.totals.is_empty()
    }

    /// Ends the wait for a change if the load or the shards have changed.
    pub(crate) fn notice_change(&mut self, cluster: &Cluster, load: &Load) {
        if self.awaits_change()
            && (self.layout != layout(cluster, true) || self.differs_from(&totals(load)))
        {
            self.totals.clear();
        }
    }

    fn differs_from(&self, now: &Totals) -> bool {
        let watched =
            self.totals.iter().filter(|(metric, _)| self.evens_out.is_none_or(|it| it == **metric));
        watched.into_iter().any(|(metric, then)| {
            now.get(metric).is_some_and(|now| has_changed(*metric, then, now))
        })
    }

    /// What the plan has achieved for the metric of its goal, as a sentence.
    pub(crate) fn outcome(&self) -> Option<Message> {
        let figure = self.figures.iter().find(|it| Some(it.metric) == self.evens_out)?;
        let [before, achieved] = [figure.before, figure.achieved?].map(|it| figure.metric.show(it));
        Some(match figure.promised {
            Some(promised) => message!(
                "cluster-plan-achieved",
                "the fullest shard had {before}, {promised} were promised, and it has {achieved}",
                promised = figure.metric.show(promised)
            ),
            None => message!(
                "cluster-plan-achieved-unpromised",
                "the fullest shard had {before}, nothing was promised, and it has {achieved}"
            ),
        })
    }
}

fn totals(load: &Load) -> Totals {
    Metric::ALL.into_iter().filter_map(|metric| Some((metric, load.totals(metric)?.1))).collect()
}

/// What the shards would carry now if `moves` had not been made, for the metrics that are known for single slots.
fn undone<'a>(
    cluster: &Cluster,
    load: &Load,
    moves: impl Iterator<Item = &'a PlannedMove> + Clone,
) -> Totals {
    let of = |metric| {
        let (_, mut totals) = load.totals(metric)?;
        for planned in moves.clone() {
            let (from, to) =
                cluster.index_of(planned.from_shard).zip(cluster.index_of(planned.to_shard))?;
            let moved = load.shards[to].within(metric, &SlotSet::from(planned.slots))?;
            (totals[from], totals[to]) = (totals[from] + moved, totals[to] - moved);
        }
        Some((metric, totals))
    };
    Metric::ALL.into_iter().filter_map(of).collect()
}

fn fullest(totals: &[f64]) -> f64 {
    totals.iter().copied().fold(0.0, f64::max).round()
}

/// The proportions in which the shards should carry a metric. Shards of equal weight share memory by their limits.
fn weights(cluster: &Cluster, load: &Load, metric: Metric) -> Vec<f64> {
    let given =
        cluster.shards.iter().map(|it| if it.traits.draining { 0 } else { it.traits.weight });
    if metric != Metric::Bytes || BTreeSet::from_iter(given.clone().filter(|it| *it > 0)).len() > 1
    {
        return given.map(f64::from).collect();
    }
    let limit = |shard: &Shard| {
        shard.nodes.iter().filter_map(|it| load.nodes.get(&it.id)?.memory_limit).min()
    };
    let limits = Vec::from_iter(cluster.shards.iter().map(|it| limit(it).map(|it| it as f64)));
    let all = load.totals(metric).map_or(1.0, |(_, totals)| totals.iter().sum::<f64>().max(1.0));
    let unlimited = limits.iter().flatten().copied().fold(all, f64::max);
    given
        .zip(limits)
        .map(|(weight, limit)| if weight == 0 { 0.0 } else { limit.unwrap_or(unlimited) })
        .collect()
}

/// How much the shards carry above their share by weight, as a part of all load. The excesses add up like the sides of a
/// right triangle, so the fullest shard counts most. The same excess counts more at a shard of less weight.
fn imbalance(weights: &[f64], totals: &[f64]) -> f64 {
    let weights = weights.iter().copied();
    let (all, weight) =
        (totals.iter().sum::<f64>().max(1.0), weights.clone().sum::<f64>().max(1.0));
    let usual = weight / totals.len() as f64;
    let squares = totals
        .iter()
        .zip(weights)
        .map(|(total, own)| (total / all - own / weight).max(0.0).powi(2) * usual / own.max(1.0));
    squares.sum::<f64>().sqrt()
}

fn has_changed(metric: Metric, then: &[f64], now: &[f64]) -> bool {
    // Each shard gets a base load, so that the probes and stray keys of an idle cluster are no change.
    let idle = match metric {
        Metric::Keys | Metric::Ops => 100.0,
        Metric::Cpu => 200.0,
        Metric::Bytes | Metric::Network => 50_000.0,
    };
    let sum = |totals: &[f64]| totals.iter().map(|it| it + idle).sum::<f64>();
    let (all_then, all_now) = (sum(then), sum(now));
    let gains = then
        .iter()
        .zip(now)
        .map(|(then, now)| ((now + idle) / all_now - (then + idle) / all_then).max(0.0));
    gains.sum::<f64>() > SHIFT || all_then.max(all_now) > 2.0 * all_then.min(all_now)
}

/// A hash (FNV-1a) of the shards with their weights, and with their slots if `with_slots` is set.
fn layout(cluster: &Cluster, with_slots: bool) -> u64 {
    let words = cluster.shards.iter().flat_map(|shard| {
        let slots = shard.slots.ranges().iter().filter(move |_| with_slots);
        let slots = slots.flat_map(|it| [it.first(), it.last()]).map(u64::from);
        [shard.id, shard.traits.weight.into(), shard.traits.draining.into()]
            .into_iter()
            .chain(slots)
    });
    words.fold(0xcbf2_9ce4_8422_2325, |hash, word| (hash ^ word).wrapping_mul(0x100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::samples::load;
    use crate::model::samples::cluster;
    use crate::moves::plans::tests::planned;

    type Values<'a> = &'a [(u16, f64)];

    /// Moves the slots 0-4095 from the first of two shards, under one load before and another afterwards.
    fn outcome(kind: (Metric, Source), before: Values, after: Values) -> (Effect, Cluster) {
        let (mut cluster, moves) = (cluster(2, 1), [planned("0-4095", None)]);
        let mut effect = Effect::expect(
            &cluster,
            &load(&cluster, kind, before),
            moves.iter(),
            Some(kind.0),
            None,
        );
        cluster.move_slots(&moves[0].slots.into(), 0, 1);
        effect.settle(&cluster, &load(&cluster, kind, after), moves.iter(), None);
        (effect, cluster)
    }

    const CPU: (Metric, Source) = (Metric::Cpu, Source::Measured);
    const COMMANDS: (Metric, Source) = (Metric::Ops, Source::Average);

    #[test]
    fn a_measured_metric_is_promised_and_an_average_is_not() {
        let two_keys = [(1, 3_000.0), (5_000, 2_000.0)];
        for (kind, promised) in [(CPU, Some(3_000.0)), (COMMANDS, None)] {
            let (effect, _) = outcome(kind, &two_keys, &two_keys);
            let figure = effect.figures[0];
            assert_eq!(
                (figure.before, figure.promised, figure.achieved),
                (5_000.0, promised, Some(3_000.0))
            );
            assert_eq!((effect.has_gained, effect.awaits_change()), (Some(true), false));
        }
    }

    #[test]
    fn a_trial_without_a_gain_waits_for_another_load_whether_or_not_the_hot_key_has_moved() {
        for (hot, elsewhere) in [(5_000, 9_000), (1, 5_000)] {
            let (mut effect, cluster) = outcome(COMMANDS, &[(hot, 3_000.0)], &[(hot, 2_900.0)]);
            assert_eq!(effect.has_gained, Some(false));
            effect.notice_change(&cluster, &load(&cluster, COMMANDS, &[(hot, 3_400.0)]));
            assert!(effect.awaits_change());
            effect.notice_change(
                &cluster,
                &load(&cluster, COMMANDS, &[(hot, 2_000.0), (elsewhere, 900.0)]),
            );
            assert!(!effect.awaits_change());
        }
    }

    #[test]
    fn a_measured_load_that_has_shifted_during_the_plan_is_not_waited_for() {
        let (effect, _) = outcome(CPU, &[(1, 3_000.0), (5_000, 3_000.0)], &[(9_000, 6_000.0)]);
        assert_eq!((effect.has_gained, effect.awaits_change()), (Some(false), false));
    }

    #[test]
    fn a_plan_without_a_metric_is_judged_by_its_score() {
        let (cluster, moves) = (cluster(2, 1), [planned("0-9", None)]);
        let load = load(&cluster, COMMANDS, &[(5_000, 3_000.0)]);
        for (score, has_gained) in
            [(Some(65.0), Some(false)), (Some(9.0), Some(true)), (None, None)]
        {
            let mut effect = Effect::expect(&cluster, &load, moves.iter(), None, Some((66.0, 2.6)));
            effect.settle(&cluster, &load, moves.iter(), score);
            assert_eq!(
                (effect.has_gained, effect.awaits_change()),
                (has_gained, has_gained == Some(false))
            );
        }
    }
}
