//! Steal time: on a virtual machine, the time in which the hypervisor gives the cores to others.
//!
//! It comes in spells of half a minute, and a fifth of the time halves the rate of writes. A turn that falls into one
//! measures the neighbours, so it is repeated. The rule is the same for all systems, and does not look at their rates.

use std::fs;

use crate::progress;

/// The share of the cores' time that may be stolen in a turn.
const TOLERATED: f64 = 0.03;
const ATTEMPTS: usize = 4;

/// Measures until little is stolen meanwhile. If that does not happen, the least disturbed attempt counts.
pub(crate) fn undisturbed<T>(mut measure: impl FnMut() -> T) -> T {
    let (stolen, measured) = least_disturbed(|| {
        let before = Ticks::now();
        let measured = measure();
        (Ticks::now().stolen_since(before), measured)
    });
    if stolen > TOLERATED {
        let percent = 100.0 * stolen;
        progress(&format!("a turn counts with {percent:.0} % of steal time"));
    }
    measured
}

fn least_disturbed<T>(mut attempt: impl FnMut() -> (f64, T)) -> (f64, T) {
    let mut best = attempt();
    for _ in 1..ATTEMPTS {
        if best.0 <= TOLERATED {
            break;
        }
        let next = attempt();
        if next.0 < best.0 {
            best = next;
        }
    }
    best
}

/// The time of all cores since the machine started. Zero where the system does not tell.
#[derive(Clone, Copy)]
struct Ticks {
    all: u64,
    stolen: u64,
}

impl Ticks {
    fn now() -> Self {
        Self::parse(&fs::read_to_string("/proc/stat").unwrap_or_default())
    }

    /// See `proc_stat(5)`. The columns after `steal` are part of earlier ones.
    fn parse(stat: &str) -> Self {
        let columns = stat.split_whitespace().skip(1).take(8);
        let ticks: Vec<u64> = columns.map_while(|it| it.parse().ok()).collect();
        Self { all: ticks.iter().sum(), stolen: ticks.get(7).copied().unwrap_or(0) }
    }

    fn stolen_since(self, before: Self) -> f64 {
        let all = self.all.saturating_sub(before.all).max(1);
        self.stolen.saturating_sub(before.stolen) as f64 / all as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_quiet_attempt_counts_or_else_the_least_disturbed() {
        let chosen = |stolen: [f64; 5]| {
            let mut attempts = stolen.into_iter().zip(0..);
            least_disturbed(|| attempts.next().unwrap()).1
        };
        assert_eq!(chosen([0.02, 0.0, 0.0, 0.0, 0.0]), 0);
        assert_eq!(chosen([0.2, 0.01, 0.0, 0.0, 0.0]), 1);
        assert_eq!(chosen([0.2, 0.3, 0.1, 0.4, 0.0]), 2);
    }

    #[test]
    fn steal_time_is_a_share_of_all_time() {
        let before = Ticks::parse("cpu  100 0 50 800 10 0 20 20 0 0\ncpu0 1 2 3");
        let after = Ticks::parse("cpu  140 0 60 825 10 0 20 45 30 0\ncpu0 1 2 3");
        assert!((after.stolen_since(before) - 0.25).abs() < 1e-9);
        assert!(Ticks::parse("").stolen_since(Ticks::parse("")) < 1e-9);
    }
}
