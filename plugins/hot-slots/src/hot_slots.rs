//! The migration policy that moves load away from hot shards.

use portolan_plugin::balancing::{
    Budget, Description, Error, Metric, Plan, Policy, Snapshot, Trigger,
};
use portolan_plugin::migration::{Draft, SlotMap, Why};
use serde::Deserialize;

use crate::Load;
use crate::balance::Balance;
use crate::load::Loads;
use crate::search::{Aim, Transfer, search};
use crate::trial::try_step;

/// The threshold of a plan that an operator asks for and of one that nobody reviews, in percent.
const THRESHOLD: (f64, f64) = (10.0, 20.0);
/// The least load of a move unless the settings name one, in percent of the share. Between heavy slots, ranges are short.
const LEAST_GAIN: f64 = 0.25;
const UNLIMITED: Budget = Budget { max_moves: 1_000, max_slots: u32::MAX, max_bytes: None };

/// The policy's settings.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// The metric that counts as load. The default is the best that the cluster has, or commands if `min_load` is given.
    pub metric: Option<Load>,
    /// A shard with less load than this never counts as hot.
    pub min_load: Option<f64>,
    /// How far above its share a shard's load must be before any slots move, in percent of the share.
    pub threshold_percent: Option<f64>,
    /// The minimum load that a slot move must take off its source shard, in percent of that shard's fair share of the
    /// load.
    pub min_gain_percent: Option<f64>,
    /// The policy plans nothing if the statistics are older than this many seconds.
    pub max_age_seconds: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            metric: None,
            min_load: None,
            threshold_percent: None,
            min_gain_percent: None,
            max_age_seconds: 300,
        }
    }
}

/// Moves load away from hot shards.
pub struct HotSlots {
    settings: Settings,
}

impl Policy for HotSlots {
    type Settings = Settings;

    fn describe() -> Description {
        Description {
            summary: "Moves the busiest slots of overloaded shards to idle ones, if the gain \
                      is worth a move."
                .to_owned(),
            score: "The load that shards carry above their share, in percent of all load."
                .to_owned(),
            triggers: vec![Trigger::Hot, Trigger::Periodic, Trigger::Manual],
            metrics: vec![Metric::Ops, Metric::Cpu, Metric::Network, Metric::Bytes, Metric::Keys],
        }
    }

    fn new(settings: Settings) -> Result<Self, Error> {
        for (name, number, least, most) in [
            ("threshold_percent", settings.threshold_percent, 1.0, 1000.0),
            ("min_gain_percent", settings.min_gain_percent, 0.1, 100.0),
            ("min_load", settings.min_load, 0.0, f64::MAX),
        ] {
            if let Some(number) = number.filter(|it| !(least..=most).contains(it)) {
                return Err(Error::Invalid(match most {
                    f64::MAX => format!("`{name}` is {number}; it is {least} or more"),
                    _ => format!("`{name}` is {number}; it is from {least} to {most}"),
                }));
            }
        }
        Ok(Self { settings })
    }

    fn propose(&self, snapshot: &Snapshot, budget: &Budget) -> Result<Plan, Error> {
        let mut map = SlotMap::new(snapshot)?;
        let mut draft = Draft::new(&map, budget);
        let (age, most) = (snapshot.sample_age_ms / 1000, self.settings.max_age_seconds);
        if age > most {
            let reason =
                format!("the statistics are {age} s old, and more than {most} s is too old");
            return Ok(draft.finish(0.0, 0.0, vec![reason]));
        }
        let in_commands = self.settings.min_load.map(|_| Load::Ops);
        let metric = self.settings.metric.or(in_commands).unwrap_or_else(|| Load::best(snapshot));
        let (loads, has_averages) = Loads::of(snapshot, &map, metric);
        let balance = match Balance::new(&map, loads, metric) {
            Ok(balance) => balance,
            Err(reason) => return Ok(draft.finish(0.0, 0.0, vec![reason])),
        };
        let case = Case::new(&self.settings, snapshot, balance, metric);
        let before = case.balance.score(&case.balance.carried());
        let hot = Vec::from_iter(case.balance.shards().filter(|&shard| case.is_hot(shard)));
        let (mut after, mut reasons) = (before, vec![]);
        match case.balance.hottest(&hot) {
            None => reasons.push(case.calm(&map)),
            Some(from) if has_averages => {
                let hot = case.describe(&map, from, &case.balance.carried());
                reasons.extend(
                    try_step(snapshot, (&case.balance, metric), &mut map, &mut draft, (from, &hot))
                        .err(),
                );
            }
            Some(_) => after = case.relieve(&hot, &mut map, &mut draft),
        }
        Ok(Plan { evens_out: Some(metric.metric()), ..draft.finish(before, after, reasons) })
    }
}

/// A cluster with the settings that apply to it.
struct Case {
    balance: Balance,
    metric: Load,
    min_load: f64,
    aim: Aim,
}

impl Case {
    fn new(settings: &Settings, snapshot: &Snapshot, balance: Balance, metric: Load) -> Self {
        let is_reviewed = !matches!(snapshot.trigger, Trigger::Periodic | Trigger::Hot);
        // An operator who asks to even out keys or memory means it, however few there are.
        let is_size = matches!(metric, Load::Keys | Load::Bytes);
        let min_load = settings.min_load.unwrap_or(if is_reviewed && is_size {
            0.0
        } else {
            metric.worth_acting()
        });
        let usual = if is_reviewed { THRESHOLD.0 } else { THRESHOLD.1 };
        let threshold = settings.threshold_percent.unwrap_or(usual) / 100.0;
        // Simple commands take so little processor time that their number shows a busy shard sooner. So little time also
        // varies with the machine, so a schedule believes it only if that shard has more commands, too.
        let commands =
            |shard: usize| snapshot.shards[shard].figure(Metric::Ops).map_or(0.0, |it| it.total);
        let per_due = balance.shards().map(commands).sum::<f64>()
            / balance.shards().map(|it| balance.due(it)).sum::<f64>();
        let is_busy = |shard: usize| {
            commands(shard) >= Load::Ops.worth_acting()
                && (is_reviewed
                    || commands(shard) > balance.due(shard) * per_due * (1.0 + threshold / 2.0))
        };
        let has_default = metric == Load::Cpu && settings.min_load.is_none();
        let matters = (0..snapshot.shards.len())
            .map(|it| balance.load(it) >= min_load || has_default && is_busy(it));
        let least = settings.min_gain_percent.unwrap_or(LEAST_GAIN) / 100.0;
        let aim = Aim { threshold, least, matters: matters.collect() };
        Self { balance, metric, min_load, aim }
    }

    fn is_hot(&self, shard: usize) -> bool {
        self.balance.excess_percent(shard) > self.aim.threshold * 100.0 && self.aim.matters[shard]
    }

    /// Proposes the moves for a load that is known for each slot, and says why shards stay hot. Returns the new score.
    fn relieve(&self, hot: &[usize], map: &mut SlotMap, draft: &mut Draft) -> f64 {
        let (balance, start) = (&self.balance, map.clone());
        let transfers = search(balance, map, draft, &self.aim);
        let (mut carried, mut end) = (balance.carried(), balance.carried());
        transfers.iter().for_each(|it| it.apply(&mut end));
        // One move may only make room for another, so all share the gain by their load.
        let gain = (balance.score(&carried) - balance.score(&end))
            / transfers.iter().map(|it| it.load).sum::<f64>();
        for (transfer, later) in transfers.iter().zip((1..=transfers.len() as u32).rev()) {
            let Transfer { range, from, to, load } = *transfer;
            let text = format!(
                "{}; slots {range} carry {} of it, and shard {} has {}",
                self.describe(map, from, &carried),
                self.metric.show(load),
                map.shards()[to].index,
                self.metric.show(carried[to].max(0.0))
            );
            draft.propose(
                map,
                range,
                from,
                to,
                Why { priority: later, code: "hot", text, gain: gain * load },
            );
            transfer.apply(&mut carried);
        }
        let stays_hot =
            |&shard: &usize| end[shard] > balance.due(shard) * (1.0 + self.aim.threshold);
        let still = Vec::from_iter(
            balance
                .shards()
                .filter(|it| (hot.contains(it) || end[*it] > balance.load(*it)) && stays_hot(it)),
        );
        if !still.is_empty() {
            let mut left_out = search(balance, &start, &Draft::new(&start, &UNLIMITED), &self.aim);
            let mut best = balance.carried();
            left_out.iter().for_each(|it| it.apply(&mut best));
            left_out.retain(|_| balance.score(&best) < balance.score(&end));
            for shard in still {
                self.tell_why_hot(
                    map,
                    draft,
                    (shard, &end),
                    left_out.iter().find(|it| it.from == shard),
                );
            }
        }
        balance.score(&end)
    }

    /// Names the cause for which a shard stays hot. `left_out` is a move that a larger budget would allow.
    fn tell_why_hot(
        &self,
        map: &SlotMap,
        draft: &mut Draft,
        (shard, carried): (usize, &[f64]),
        left_out: Option<&Transfer>,
    ) {
        let Some((slot, load)) = self.balance.loads.hottest(map, shard) else { return };
        let hot = self.describe(map, shard, carried);
        let (code, text) = match left_out {
            _ if load > self.balance.due(shard) => (
                "too-hot",
                format!(
                    "{hot}; slot {slot} alone carries {}, and no move can divide a slot",
                    self.metric.show(load)
                ),
            ),
            Some(it) => return draft.reject_over_budget(map, it.range, it.from, it.to),
            None if map.movable(shard).is_empty() => {
                ("held", format!("{hot}, but none of its slots may move"))
            }
            None if self.balance.idlest(map, shard).is_none() => {
                ("no-target", format!("{hot}, but no other shard can take any load"))
            }
            None => (
                "small-gain",
                format!(
                    "{hot}, but no range that may move and fits elsewhere is worth it; its busiest slot, {slot}, carries {}",
                    self.metric.show(load)
                ),
            ),
        };
        draft.reject(map, slot, shard, None, code, text);
    }

    /// A shard's load and its share, as a sentence.
    fn describe(&self, map: &SlotMap, shard: usize, carried: &[f64]) -> String {
        let (load, due) = (carried[shard], self.balance.due(shard));
        format!(
            "shard {} carries {}, {:.0} % {} its share of {}",
            map.shards()[shard].index,
            self.metric.show(load),
            (load - due).abs() * 100.0 / due,
            if load < due { "below" } else { "above" },
            self.metric.show(due)
        )
    }

    /// Explains why no shard is hot.
    fn calm(&self, map: &SlotMap) -> String {
        let (balance, metric) = (&self.balance, self.metric);
        let all: Vec<usize> = balance.shards().collect();
        let Some(busiest) = balance.hottest(&all) else {
            return "no shard carries any load".to_owned();
        };
        let index = map.shards()[busiest].index;
        let load = metric.show(balance.load(busiest));
        let percent = balance.excess_percent(busiest);
        let threshold = (self.aim.threshold * 1e4).round() / 100.0;
        if percent > threshold {
            return format!(
                "shard {index} is {percent:.0} % above its share, but carries just {load}, and less than \
                 {} does not matter",
                metric.show(self.min_load)
            );
        }
        format!(
            "the busiest shard, {index}, carries {load} where its share is {}, and up to {threshold} % \
             more is fine",
            metric.show(balance.due(busiest))
        )
    }
}
