//! Migration policies, which propose moves of slots and changes of replicas. `wit/migration-0.3.0/policy.wit` defines
//! every field.
//!
//! [`migration`](crate::migration) has the helpers for moves:
//!
//! ```
//! # use portolan_plugin::balancing::{Budget, Error, Plan, Snapshot};
//! # use portolan_plugin::migration::{Draft, SlotMap};
//! fn propose(snapshot: &Snapshot, budget: &Budget) -> Result<Plan, Error> {
//!     let map = SlotMap::new(snapshot)?;
//!     let draft = Draft::new(&map, budget);
//!     Ok(draft.finish(0.0, 0.0, vec!["all is well".to_owned()]))
//! }
//! ```

use std::marker::PhantomData;

use serde::de::DeserializeOwned;

use crate::bindings::policy::exports::portolan::migration::policy::Guest;
pub use crate::migration::{
    Budget, Description, Error, Figure, Metric, Move, Node, NodeChange, PastPlan, Plan,
    PlanOutcome, Role, Shard, SlotRange, SlotStatistics, Snapshot, Source, Trigger,
};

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
    /// A copy of the snapshot. A [`SlotMap`](crate::migration::SlotMap) takes the snapshot itself just as well.
    #[must_use]
    pub fn of_slots(&self) -> Self {
        self.clone()
    }
}

/// Exports a [`balancing::Policy`](crate::balancing::Policy) from the component. Use it once per plugin.
/// `export_policy!(Acme)` and `export_policy!(Acme, balancing)` do the same.
#[macro_export]
macro_rules! export_policy {
    ($policy:ty $(, balancing)?) => {
        // Export only for WebAssembly: native builds are for tests, and there the export names would not link.
        #[cfg(target_arch = "wasm32")]
        const _: () = {
            type Exported = $crate::balancing::Exported<$policy>;
            $crate::bindings::policy::export!(
                Exported with_types_in $crate::bindings::policy
            );
        };
        #[cfg(not(target_arch = "wasm32"))]
        const _: fn(&str) -> Result<$policy, $crate::migration::Error> = $crate::balancing::policy;
    };
}
