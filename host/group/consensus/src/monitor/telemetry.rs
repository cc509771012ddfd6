//! This crate's Prometheus metrics.

use portolan_store::CheckpointMetrics;
use prometheus::core::Collector;
use prometheus::{
    Gauge, Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
    Registry,
};

/// Counters and histograms that the log, the checkpoint and the peers feed as they work. Gauges that
/// follow Raft's own state are set from its metrics (`observe.rs`).
pub(crate) struct Telemetry {
    pub log_fsync_seconds: Histogram,
    pub log_disk_bytes: IntGauge,
    pub disk_free_bytes: IntGauge,
    pub longest_pause_seconds: Gauge,
    pub checkpoint: CheckpointMetrics,
    pub keys: IntGaugeVec,
    pub live_bytes: IntGauge,
    pub limit_bytes: IntGauge,
    pub term: IntGauge,
    pub is_leader: IntGauge,
    pub has_leader: IntGauge,
    pub last_log_index: IntGauge,
    pub applied_index: IntGauge,
    pub voters: IntGauge,
    pub learners: IntGauge,
    pub leader_changes: IntCounter,
    pub peer_requests: IntCounterVec,
    pub snapshots_sent: IntCounter,
    pub read_rounds: IntCounter,
    pub reads: IntCounter,
}

impl Telemetry {
    pub(crate) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let disk = vec![0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.05, 0.25, 1.0];
        let histogram = |name: &str, help: &str| {
            let options = HistogramOpts::new(name, help).buckets(disk.clone());
            registered(registry, Histogram::with_opts(options)?)
        };
        let gauge = |name: &str, help: &str| registered(registry, IntGauge::new(name, help)?);
        let counter = |name: &str, help: &str| registered(registry, IntCounter::new(name, help)?);
        let keys = Opts::new("portolan_store_keys", "Keys held, by space.");
        let requests = Opts::new(
            "portolan_raft_peer_requests_total",
            "Requests to other members, by kind and outcome.",
        );
        let requests = IntCounterVec::new(requests, &["kind", "outcome"])?;
        Ok(Self {
            log_fsync_seconds: histogram(
                "portolan_raft_log_fsync_seconds",
                "Time to put a batch of Raft log entries on disk.",
            )?,
            log_disk_bytes: gauge("portolan_raft_log_disk_bytes", "Size of the Raft log on disk.")?,
            disk_free_bytes: gauge(
                "portolan_disk_free_bytes",
                "Free space on the file system of the data directory.",
            )?,
            longest_pause_seconds: registered(
                registry,
                Gauge::new(
                    "portolan_raft_longest_pause_seconds",
                    "The longest time that the Raft core's thread was held up in the last one to two minutes.",
                )?,
            )?,
            checkpoint: CheckpointMetrics {
                seconds: histogram(
                    "portolan_store_checkpoint_seconds",
                    "Time to write one checkpoint.",
                )?,
                rows: counter(
                    "portolan_store_checkpoint_rows_total",
                    "Rows that checkpoints have written.",
                )?,
            },
            keys: registered(registry, IntGaugeVec::new(keys, &["space"])?)?,
            live_bytes: gauge(
                "portolan_store_live_bytes",
                "Keys and values held in memory, with their overhead.",
            )?,
            limit_bytes: gauge(
                "portolan_store_limit_bytes",
                "The live data at which users' writes are refused.",
            )?,
            term: gauge("portolan_raft_term", "The current Raft term.")?,
            is_leader: gauge("portolan_raft_is_leader", "1 while this member leads the group.")?,
            has_leader: gauge("portolan_raft_has_leader", "1 while this member knows a leader.")?,
            last_log_index: gauge(
                "portolan_raft_last_log_index",
                "Index of the last entry in this member's log.",
            )?,
            applied_index: gauge(
                "portolan_raft_applied_index",
                "Index of the last entry applied on this member.",
            )?,
            voters: gauge("portolan_raft_voters", "Voters in the membership.")?,
            learners: gauge("portolan_raft_learners", "Learners in the membership.")?,
            leader_changes: counter(
                "portolan_raft_leader_changes_total",
                "Leader changes that this member has seen.",
            )?,
            peer_requests: registered(registry, requests)?,
            snapshots_sent: counter(
                "portolan_raft_snapshots_sent_total",
                "Snapshots sent to other members.",
            )?,
            read_rounds: counter(
                "portolan_raft_read_rounds_total",
                "Quorum checks made for linearizable reads.",
            )?,
            reads: counter(
                "portolan_raft_linearizable_reads_total",
                "Linearizable reads that those checks answered.",
            )?,
        })
    }
}

fn registered<M: Collector + Clone + 'static>(
    registry: &Registry,
    metric: M,
) -> prometheus::Result<M> {
    registry.register(Box::new(metric.clone()))?;
    Ok(metric)
}
