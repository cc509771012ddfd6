//! Whether a goal is met, and the table of all goals.

use std::fs;
use std::thread::available_parallelism;

use serde::Serialize;

use crate::disk::Disk;

#[derive(Debug, Clone, Serialize)]
pub(crate) struct Verdict {
    what: String,
    goal: String,
    measured: f64,
    /// The values of the rounds, in order of size; empty if it is measured once.
    rounds: Vec<f64>,
    /// None without a goal.
    met: Option<bool>,
    /// What the same run has measured of rivals; for a ratio, both of its sides.
    beside: Vec<(&'static str, f64)>,
}

pub(crate) fn at_least(what: String, goal: f64, measured: f64) -> Verdict {
    Verdict { goal: format!("≥ {goal}"), met: Some(measured >= goal), ..figure(what, measured) }
}

pub(crate) fn at_most(what: String, goal: f64, measured: f64) -> Verdict {
    Verdict { goal: format!("≤ {goal}"), met: Some(measured <= goal), ..figure(what, measured) }
}

/// A row that has no goal.
pub(crate) fn figure(what: String, measured: f64) -> Verdict {
    Verdict { what, goal: String::new(), measured, rounds: vec![], met: None, beside: vec![] }
}

impl Verdict {
    pub(crate) fn of_rounds(mut self, rounds: &[f64]) -> Self {
        self.rounds = rounds.to_vec();
        self.rounds.sort_by(f64::total_cmp);
        self
    }

    pub(crate) fn beside(mut self, figures: impl IntoIterator<Item = (&'static str, f64)>) -> Self {
        self.beside.extend(figures);
        self
    }

    fn row(&self) -> String {
        let spread = match self.rounds[..] {
            [least, .., most] => format!("{} to {}", number(least), number(most)),
            _ => String::new(),
        };
        let Self { what, goal, .. } = self;
        let met = self.met.map_or("", |met| if met { "met" } else { "**missed**" });
        let figure = |(name, value): &(&str, f64)| format!("{name}: {}", number(*value));
        let beside = Vec::from_iter(self.beside.iter().map(figure)).join("; ");
        format!("| {what} | {goal} | {} | {spread} | {met} | {beside} |\n", number(self.measured))
    }
}

/// One side ÷ the other, round by round.
pub(crate) fn ratios(ours: &[f64], theirs: &[f64]) -> Vec<f64> {
    ours.iter().zip(theirs).map(|(ours, theirs)| ours / theirs).collect()
}

/// With no more digits than a measurement has.
pub(crate) fn number(value: f64) -> String {
    let decimals = usize::from(value < 10.0) + usize::from(value < 100.0);
    format!("{value:.decimals$}")
}

/// The machine and the verdicts, in Markdown.
pub(crate) fn table(verdicts: &[Verdict], disk: &Disk) -> String {
    let processors = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = processors.lines().find_map(|line| line.strip_prefix("model name\t: "));
    format!(
        "{} cores ({}); an `fdatasync` takes {:.0} µs.\n\n\
         | Work | Goal | Measured | Rounds | | In the same run |\n|---|---|---|---|---|---|\n{}",
        available_parallelism().map_or(1, usize::from),
        model.unwrap_or(std::env::consts::ARCH),
        disk.p50_ms * 1e3,
        verdicts.iter().map(Verdict::row).collect::<String>(),
    )
}
