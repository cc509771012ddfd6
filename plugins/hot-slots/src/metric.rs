//! The metrics that can count as load.

use portolan_plugin::balancing::{Metric, Shard, Snapshot, Source};
use serde::Deserialize;

/// The metric by which the policy measures load, such as commands per second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Load {
    /// Commands per second.
    Ops,
    /// Microseconds of processor time per second.
    Cpu,
    /// Bytes per second on the network.
    Network,
    /// Load is measured as the size of the stored data, in bytes.
    Bytes,
    /// The number of keys.
    Keys,
}

impl Load {
    /// The best figure of load that a cluster has: processor time if every master that answers counts it for each slot.
    pub(crate) fn best(snapshot: &Snapshot) -> Self {
        let counts =
            |it: &Shard| it.figure(Metric::Cpu).is_some_and(|it| it.source != Source::Average);
        let has_any = snapshot.statistics.iter().any(|it| it.cpu_usec_per_second.is_some());
        match has_any && snapshot.shards.iter().all(|it| it.figures.is_empty() || counts(it)) {
            true => Load::Cpu,
            false => Load::Ops,
        }
    }

    pub(crate) fn metric(self) -> Metric {
        match self {
            Load::Ops => Metric::Ops,
            Load::Cpu => Metric::Cpu,
            Load::Network => Metric::Network,
            Load::Bytes => Metric::Bytes,
            Load::Keys => Metric::Keys,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Load::Ops => "ops",
            Load::Cpu => "cpu",
            Load::Network => "network",
            Load::Bytes => "bytes",
            Load::Keys => "keys",
        }
    }

    /// The default load below which no slots are moved off a shard. Depending on the metric, it is 1000 commands per
    /// second, a tenth of a processor, 1 MiB per second, 1 GiB, or 100,000 keys.
    pub fn worth_acting(self) -> f64 {
        match self {
            Load::Ops => 1_000.0,
            Load::Cpu => 100_000.0,
            Load::Network => 1_048_576.0,
            Load::Bytes => 1_073_741_824.0,
            Load::Keys => 100_000.0,
        }
    }

    /// Formats an amount of load with its unit, for display.
    pub(crate) fn show(self, amount: f64) -> String {
        const MIB: f64 = 1_048_576.0;
        match self {
            Load::Ops => format!("{amount:.0} commands/s"),
            Load::Cpu => format!("{:.1} ms/s of CPU", amount / 1_000.0),
            Load::Network => format!("{:.1} MiB/s", amount / MIB),
            Load::Bytes => format!("{:.1} MiB", amount / MIB),
            Load::Keys => format!("{amount:.0} keys"),
        }
    }
}
