//! Migration policies for version 0.3.0 of the interface, whose snapshot says how well each figure is known, and whose
//! plan can also change replicas. `wit/migration-0.3.0/policy.wit` defines every field.
//!
//! The helpers in [`migration`] work on the part of a snapshot that concerns slots:
//!
//! ```
//! # use portolan_plugin::balancing::{Budget, Error, Plan, Snapshot};
//! # use portolan_plugin::migration::{Draft, SlotMap};
//! fn propose(snapshot: &Snapshot, budget: &Budget) -> Result<Plan, Error> {
//!     let slots = snapshot.of_slots();
//!     let map = SlotMap::new(&slots)?;
//!     let draft = Draft::new(&map, budget);
//!     Ok(draft.finish(0.0, 0.0, vec!["all is well".to_owned()]).into())
//! }
//! ```

use std::marker::PhantomData;

use serde::de::DeserializeOwned;

use crate::bindings::balancing::exports::portolan::migration::policy::Guest;
pub use crate::bindings::balancing::exports::portolan::migration::policy::{
    Figure, Node, NodeChange, PastPlan, Plan, PlanOutcome, Shard, SlotStatistics, Snapshot, Source,
};
use crate::migration;
pub use crate::migration::{Budget, Description, Error, Metric, Move, Role, SlotRange, Trigger};

/// A migration policy.
///
/// Every call from the daemon runs in a fresh instance of the plugin, with a policy that is made from the settings for
/// that call alone. The daemon refuses to load a policy that uses randomness or a `HashMap`, which seeds itself, and
/// ends a call that uses a clock.
pub trait Policy: Sized {
    /// The settings. Reject unknown fields (`#[serde(deny_unknown_fields)]`).
    type Settings: DeserializeOwned;

    /// Describes the policy.
    fn describe() -> Description;

    /// Makes the policy for one call, or says what is wrong with the settings.
    fn new(settings: Self::Settings) -> Result<Self, Error>;

    /// Plans moves of slots and changes of replicas.
    fn propose(&self, snapshot: &Snapshot, budget: &Budget) -> Result<Plan, Error>;
}

/// Makes a policy from its settings in JSON.
pub fn policy<P: Policy>(json: &str) -> Result<P, Error> {
    let settings = serde_json::from_str(json)
        .map_err(|error| Error::Invalid(format!("the policy's settings: {error}")))?;
    P::new(settings)
}

/// Exports `P` from the component. Used only by [`crate::export_policy!`].
#[doc(hidden)]
pub struct Exported<P>(PhantomData<P>);

impl<P: Policy + 'static> Guest for Exported<P> {
    fn describe() -> Description {
        P::describe()
    }

    fn validate(text: String) -> Result<(), Error> {
        policy::<P>(&text).map(drop)
    }

    fn propose(snapshot: Snapshot, text: String, budget: Budget) -> Result<Plan, Error> {
        policy::<P>(&text)?.propose(&snapshot, &budget)
    }
}

impl Shard {
    /// What is known about one metric of the shard.
    pub fn figure(&self, metric: Metric) -> Option<&Figure> {
        self.figures.iter().find(|it| it.metric == metric)
    }
}

impl Snapshot {
    /// The part of the snapshot that a [`migration::SlotMap`] needs. Averages stay out of its statistics.
    pub fn of_slots(&self) -> migration::Snapshot {
        let shard = |it: &Shard| migration::Shard {
            id: it.id,
            index: it.index,
            slots: it.slots.clone(),
            weight: it.weight,
            zone: it.zone.clone(),
            labels: it.labels.clone(),
            draining: it.draining,
        };
        let node = |it: &Node| migration::Node {
            id: it.id.clone(),
            shard: it.shard,
            role: it.role,
            reachable: it.reachable,
            lag: it.lag,
            disk_used: it.disk_used,
            disk_total: it.disk_total,
            memory_used: it.memory_used,
            memory_total: it.memory_total,
        };
        let statistics = |it: &SlotStatistics| migration::SlotStatistics {
            range: it.range,
            keys: it.keys,
            bytes: it.bytes,
            ops_per_second: it.ops_per_second,
            cpu_usec_per_second: it.cpu_usec_per_second,
            network_bytes_per_second: it.network_bytes_per_second,
        };
        migration::Snapshot {
            cluster: self.cluster.clone(),
            namespace: self.namespace.clone(),
            version: self.version,
            sampled_at_ms: self.sampled_at_ms,
            sample_age_ms: self.sample_age_ms,
            shards: self.shards.iter().map(shard).collect(),
            nodes: self.nodes.iter().map(node).collect(),
            statistics: self.statistics.iter().map(statistics).collect(),
            active: self.active.clone(),
            recent: self.recent.clone(),
            limits: self.limits,
            excluded: self.excluded.clone(),
            trigger: self.trigger,
            seed: self.seed,
        }
    }
}

impl From<migration::Plan> for Plan {
    /// A plan that changes no replica and names no metric.
    fn from(plan: migration::Plan) -> Self {
        Self {
            moves: plan.moves,
            score_before: plan.score_before,
            score_after: plan.score_after,
            nothing_to_do: plan.nothing_to_do,
            rejected: plan.rejected,
            node_changes: Vec::new(),
            evens_out: None,
        }
    }
}
