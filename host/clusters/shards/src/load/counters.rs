//! Derives rates from readings of a master's counters.

use portolan_engine::{SlotSet, SlotStatistics, Statistics};
use tokio::time::Instant;

use super::{Metric, ShardLoad, Source};

/// Gives a slot's value of some metric, if the server counts it.
type OfSlot<'a> = &'a dyn Fn(u16) -> Option<f64>;

/// One reading of a master's counters.
pub(crate) struct Reading {
    pub(crate) at: Instant,
    pub(crate) whole: Statistics,
    /// In the order of the slots.
    pub(crate) slots: Vec<SlotStatistics>,
}

impl Reading {
    /// `None` if the counter is missing, or was reset.
    pub(crate) fn commands_since(&self, earlier: &Self) -> Option<u64> {
        self.whole.commands?.checked_sub(earlier.whole.commands?)
    }

    fn slot(&self, slot: u16) -> Option<&SlotStatistics> {
        self.slots.get(self.slots.binary_search_by_key(&slot, |it| it.slot).ok()?)
    }

    fn cpu_usec(&self) -> u64 {
        self.slots.iter().filter_map(|it| it.cpu_usec).fold(0, u64::saturating_add)
    }
}

impl ShardLoad {
    /// What a master counts, for the shard and for each of the slots in `owned`. Rates leave out the busiest third of the
    /// windows between the readings.
    pub(crate) fn counted(owned: Option<&SlotSet>, readings: &[Reading]) -> Self {
        let mut windows = Vec::from_iter(readings.iter().zip(readings.iter().skip(1)));
        windows.sort_by_key(|(then, now)| {
            (now.cpu_usec().saturating_sub(then.cpu_usec()), now.commands_since(then))
        });
        windows.truncate(windows.len() - windows.len() / 3);
        let seconds: f64 = windows.iter().map(|(then, now)| (now.at - then.at).as_secs_f64()).sum();
        let rate = |more: &dyn Fn(&Reading, &Reading) -> Option<u64>| {
            let more: f64 = windows
                .iter()
                .map(|(then, now)| Some(more(then, now)? as f64))
                .sum::<Option<_>>()?;
            Some((more * 100.0 / seconds).round() / 100.0).filter(|it| it.is_finite())
        };
        let mut load = Self::default();
        rate(&|then, now| now.commands_since(then))
            .into_iter()
            .for_each(|it| load.set_average(Metric::Ops, it));
        let Some((owned, last)) = owned.zip(readings.last()) else { return load };
        let slot_rate = |slot, count: fn(&SlotStatistics) -> Option<u64>| {
            rate(&|then, now| count(now.slot(slot)?)?.checked_sub(count(then.slot(slot)?)?))
        };
        let counted: [(Metric, OfSlot); 4] = [
            (Metric::Keys, &|slot| Some(last.slot(slot)?.keys as f64)),
            (Metric::Bytes, &|slot| Some(last.slot(slot)?.bytes? as f64)),
            (Metric::Cpu, &|slot| slot_rate(slot, |it| it.cpu_usec)),
            (Metric::Network, &|slot| slot_rate(slot, |it| it.network_bytes)),
        ];
        for (metric, value) in counted {
            let values: Option<Vec<_>> =
                owned.iter().map(|slot| Some((slot, value(slot)?))).collect();
            values.into_iter().for_each(|values| load.set((metric, Source::Measured), values));
        }
        load.could_count_more = last.slots.iter().any(|it| it.cpu_usec.is_none());
        load
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use portolan_engine::SlotRange;

    use super::*;

    /// The load of the slots 0 and 1, from their processor times once a second.
    fn counted(times: &[&[u64]]) -> ShardLoad {
        let start = Instant::now();
        let readings = times.iter().zip(0..).map(|(times, second)| {
            let slots = times.iter().zip(0..).map(|(time, slot)| SlotStatistics {
                slot,
                keys: 3,
                cpu_usec: Some(*time),
                ..SlotStatistics::default()
            });
            Reading {
                at: start + Duration::from_secs(second),
                whole: Statistics::default(),
                slots: slots.collect(),
            }
        });
        ShardLoad::counted(
            Some(&"0-1".parse::<SlotRange>().unwrap().into()),
            &Vec::from_iter(readings),
        )
    }

    #[test]
    fn a_rate_is_measured_only_if_every_slot_has_a_counter_that_was_not_reset() {
        let load = counted(&[&[100, 100], &[100, 400]]);
        assert_eq!([0, 1].map(|slot| load.in_slot(Metric::Cpu, slot)), [Some(0.0), Some(300.0)]);
        assert_eq!(load.figure(Metric::Keys).map(|it| it.total), Some(6.0));
        assert_eq!(load.figure(Metric::Bytes), None);
        assert_eq!(counted(&[&[100, 100], &[0, 400]]).figure(Metric::Cpu), None);
        assert_eq!(counted(&[&[100, 100], &[100]]).figures, []);
    }

    #[test]
    fn one_stall_of_the_machine_makes_no_slot_hot() {
        let load = counted(&[&[0, 0], &[10, 20], &[9_020, 40], &[9_030, 60]]);
        assert_eq!([0, 1].map(|slot| load.in_slot(Metric::Cpu, slot)), [Some(10.0), Some(20.0)]);
    }
}
