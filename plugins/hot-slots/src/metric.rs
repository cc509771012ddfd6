//! The metrics that can count as load.

use portolan_plugin::migration::Metric;
use serde::Deserialize;

/// The metric by which the policy measures load, such as commands per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Load {
    /// Commands per second.
    #[default]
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
            Load::Cpu => format!("{:.2} processors", amount / 1_000_000.0),
            Load::Network => format!("{:.1} MiB/s", amount / MIB),
            Load::Bytes => format!("{:.1} MiB", amount / MIB),
            Load::Keys => format!("{amount:.0} keys"),
        }
    }
}
