//! What shards and slots hold and carry, for `portolan cluster show`.

use indicatif::HumanBytes;
use portolan_api_types::client::CallError;
use portolan_api_types::clusters as api;
use portolan_shards::{ClusterRef, KeyFigure, LoadView, Metric, ShardUsage};
use portolan_types::Joined as _;

use super::output::{print, show};
use crate::table::{or_empty, table, time, word};
use crate::{ClientError, Session};

/// The headers of [`usage_cells`].
pub(super) const USAGE: [&str; 4] = ["KEYS", "MEMORY", "DISK", "COMMANDS/S"];

/// What a shard's master reports about itself.
pub(super) fn usage_cells(usage: &ShardUsage) -> [String; 4] {
    let against = |used: u64, limit: Option<u64>| match limit {
        Some(limit) => format!(
            "{} of {} ({}%)",
            HumanBytes(used),
            HumanBytes(limit),
            used.saturating_mul(100) / limit.max(1)
        ),
        None => format!("{}, no limit", HumanBytes(used)),
    };
    let about = if usage.keys_are_estimated { "about " } else { "" };
    let disk = usage.disk_bytes.map(|used| format!("; {}", against(used, usage.disk_limit_bytes)));
    [
        or_empty(usage.keys.map(|keys| format!("{about}{keys}"))),
        or_empty(usage.memory_bytes.map(|used| against(used, usage.memory_limit_bytes))),
        or_empty(
            usage.data_bytes.map(|data| format!("{} of data{}", HumanBytes(data), or_empty(disk))),
        ),
        or_empty(usage.commands_per_s),
    ]
}

/// Measures a cluster and prints the result, with the names of keys if the caller may see them.
pub(super) async fn measure(session: &Session, cluster: &ClusterRef) -> Result<(), ClientError> {
    let width = session.width();
    match session.api.call(api::measure(cluster, true)).await {
        Ok(reply) => print(session, &reply, |reply| Ok(load_text(&reply.read()?.data.load, width))),
        Err(CallError::Refused { status: 403, .. }) => {
            session.note("the names of keys are shown only to roles that may change the cluster");
            show(session, api::measure(cluster, false), |it| load_text(&it.load, width)).await
        }
        Err(error) => Err(error.into()),
    }
}

fn load_text(load: &LoadView, width: Option<u16>) -> String {
    let Some(found) = &load.measurement else { return String::new() };
    let shards = found.shards.iter().enumerate().map(|(index, figures)| {
        let cell = |metric: Metric| {
            let figure = figures.iter().find(|it| it.metric == metric);
            or_empty(figure.map(|it| format!("{} ({})", metric.show(it.total), word(&it.source))))
        };
        let [keys, bytes, ops, cpu, network] =
            [Metric::Keys, Metric::Bytes, Metric::Ops, Metric::Cpu, Metric::Network].map(cell);
        let keys = if figures.is_empty() { "no answer".to_owned() } else { keys };
        [index.to_string(), keys, bytes, ops, cpu, network]
    });
    let slots = found.hottest_slots.iter().map(|it| {
        [
            it.slots.to_string(),
            it.shard.to_string(),
            or_empty(it.cpu.map(|it| Metric::Cpu.show(it))),
            or_empty(it.keys),
        ]
    });
    let keys = |head, keys: &[KeyFigure], unit, value: fn(u64) -> String| {
        let rows = keys.iter().map(|it| {
            [it.name.clone(), it.slot.to_string(), it.shard.to_string(), value(it.value)]
        });
        table([head, "SLOT", "SHARD", unit], rows, width)
    };
    let parts = [
        format!("measured at {}", time(found.at_ms)),
        table(["SHARD", "KEYS", "SIZE", "COMMANDS", "CPU", "NETWORK"], shards, width),
        table(["HOTTEST SLOT", "SHARD", "CPU", "KEYS"], slots, width),
        keys("HOTTEST KEY", &found.hottest_keys, "CPU (SAMPLED)", |it| {
            Metric::Cpu.show(it as f64).to_string()
        }),
        keys("MOST USED KEY", &found.most_used_keys, "OBJECT FREQ", |it| it.to_string()),
        keys("BIGGEST KEY", &found.biggest_keys, "SIZE", |it| HumanBytes(it).to_string()),
        or_empty(
            (!found.hints.is_empty()).then(|| format!("Hint: {}", found.hints.joined("\nHint: "))),
        ),
    ];
    Vec::from_iter(parts.into_iter().filter(|it| !it.is_empty())).join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_and_disk_are_shown_against_their_limit() {
        let redis = ShardUsage {
            keys: Some(7),
            memory_bytes: Some(30 << 20),
            memory_limit_bytes: Some(40 << 20),
            commands_per_s: Some(3_000),
            ..ShardUsage::default()
        };
        assert_eq!(usage_cells(&redis), ["7", "30.00 MiB of 40.00 MiB (75%)", "", "3000"]);
        let kvrocks = ShardUsage {
            keys: Some(7),
            keys_are_estimated: true,
            data_bytes: Some(1 << 20),
            disk_bytes: Some(1 << 30),
            disk_limit_bytes: Some(4 << 30),
            ..ShardUsage::default()
        };
        assert_eq!(
            usage_cells(&kvrocks),
            ["about 7", "", "1.00 MiB of data; 1.00 GiB of 4.00 GiB (25%)", ""]
        );
    }
}
