//! Sharded clusters: namespaces of clusters of Kvrocks, Redis or Valkey servers (*nodes*), each split into
//! *shards* of a master and its replicas that own *slots*. A *replica set* is a cluster of one shard whose nodes are
//! not in cluster mode.
//!
//! The desired topology of a cluster is a document in the store's `shards` space ([`Cluster`]). Every change
//! to it is a pure function of `model`, and is committed before any node learns of it. An engine
//! ([`portolan_engine`]) talks to the nodes, and a policy ([`Policies`]) proposes which slots to move.
//!
//! [`Shards`] has the parts that answer requests. [`Controller`] is the background work of the leader: it probes
//! all nodes, repairs their topology, replaces masters, carries out migrations, and balances clusters. Both use
//! `store` for the documents, which a [`Group`] replicates, and `nodes` for the servers. Every command that changes a
//! server passes `nodes::door`. Plans, migrations and their steps are in `moves`.
//!
//! The following modules are pure: they do no I/O.
//!
//! * `model`: a cluster, its shards and nodes, and their changes. `placement`: the sites and priorities of nodes.
//!   `spread`: whether other roles for them would be safer.
//! * `probed`: a shard together with the probes of its nodes.
//! * `survey`, `outlook`, `evacuation`: which replicas take over when a site is evacuated, and what its return
//!   restores.
//! * `events`: the event journal of a cluster. `sightings`: which nodes are
//!   failing, and since when.
//! * `lags`: how far replicas were behind. `load`: what shards and slots hold and carry.
//! * `options`, `automatic`: the operator's settings. `patience`: how long a master may stall.
//! * `names`, `keys`, `sealed`: the names of clusters, their keys in the store, and the secrets in their documents.
//!
//! The crate depends on the engines, the store (`portolan-consensus`) and the plugin host
//! (`portolan-sandbox`), but not on the DNS side. A DNS service that follows a cluster uses the port
//! `portolan_steering::Clusters`, which the program (`host/portolan`) implements with [`Shards`].

#![forbid(unsafe_code)]

mod automatic;
mod control;
mod error;
mod evacuation;
mod events;
mod files;
#[cfg(test)]
mod fixtures;
mod group;
mod keys;
mod lags;
mod load;
mod metrics;
mod model;
mod moves;
mod names;
mod nodes;
mod options;
mod outlook;
mod patience;
mod placement;
mod policy;
mod probed;
mod restored;
mod sealed;
mod secrets;
mod service;
mod shards;
mod sightings;
mod spread;
mod store;
mod survey;
mod surveys;
mod views;

pub use automatic::{Automatic, Hours};
pub use control::{Controller, SiteLoss};
pub use error::{ShardsError, TopologyError};
pub use evacuation::{EvacuationMark, Relocation};
pub use events::{Event, EventKind, is_mishap, may_have_lost_writes};
pub use group::{DownVotes, Group};
pub use keys::{CLUSTERS as CLUSTER_PREFIX, EVENTS as EVENTS_PREFIX};
pub use lags::{LagHistory, LagSamples, Lags};
pub use load::{Figure, KeyFigure, LoadView, Measurement, Metric, ShardUsage, SlotFigures, Source};
pub use model::{Cluster, Loss, Node, Outage, SentinelLogin, Shard, ShardTraits, StrayLoss};
pub use moves::balancer::Balancer;
pub use moves::plans::{
    Effect, Explanation, NodeChange, Plan, PlanFigure, PlanRequest, PlanState, PlanView,
    PlannedMove, RejectedMove,
};
pub use moves::{
    Amount, Job, JobAction, JobState, JobView, MigrationRequest, Migrator, QueuedMigrations, Risk,
    Terms,
};
pub use names::{ClusterRef, Name};
pub use nodes::{Comparison, Link, PushReport, Rehearsal};
pub use options::{ClusterSettings, InvalidLag, MaxLag, ShardsOptions};
pub use outlook::{Obstacle, ObstacleKind, ShardOutlook, Successor};
pub use patience::SiteHealth;
pub use placement::Placement;
pub use policy::{NoPolicies, Policies, PolicyFailure};
pub use portolan_engine::{DiskRoom, Method, Severity, TlsSettings};
pub use portolan_sandbox::migration::{Budget, Snapshot, Trigger};
pub use restored::restore_clusters;
pub use sealed::SEALED;
pub use service::{ClusterAtSites, HandoverReport, InstanceReport, NODES_AT_ONCE, NodeDetails};
pub use service::{
    ClusterStatus, FailoverRequest, ImportRequest, Measure, NewCluster, NewNodes, SentinelSource,
    TakeoverPreview,
};
pub use service::{Configurator, Failovers, Inventory, Namespaces, Provisioner};
pub use shards::Shards;
pub use sightings::{ClusterSighting, NodeFailure, ShardSighting, Sightings};
pub use views::{
    CertificateUsage, CertificateView, ClusterView, LinkState, MovingSlots, NodeReport, NodeStatus,
    NodeView, Replication, ShardView, TlsView,
};
