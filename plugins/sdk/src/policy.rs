//! The trait of migration policies, and the glue between it and the component's exports.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;

use crate::{
    bindings::policy::exports::portolan::migration::policy::Guest,
    migration::{Budget, Description, Error, Plan, Snapshot},
};

/// A migration policy for version 0.2.0, which moves only slots and cannot tell measured figures from averages.
/// `wit/migration-0.2.0/policy.wit` defines what each function promises.
///
/// Every call from the daemon runs in a fresh instance of the plugin, with a policy that is made from
/// the settings for that call alone. The daemon refuses to load a policy that uses randomness
/// or a `HashMap` (which seeds itself), and ends a call that uses a clock.
pub trait Policy: Sized {
    /// The settings. Reject unknown fields (`#[serde(deny_unknown_fields)]`).
    type Settings: DeserializeOwned;

    /// Describes the policy.
    fn describe() -> Description;

    /// Makes the policy for one call, or says what is wrong with the settings. The interface's
    /// `validate` uses it, too.
    fn new(settings: Self::Settings) -> Result<Self, Error>;

    /// Plans moves of slots.
    fn propose(&self, snapshot: &Snapshot, budget: &Budget) -> Result<Plan, Error>;
}

/// Makes a policy from its settings in JSON.
pub fn policy<P: Policy>(json: &str) -> Result<P, Error> {
    let settings = serde_json::from_str(json)
        .map_err(|error| Error::Invalid(format!("the policy's settings: {error}")))?;
    P::new(settings)
}

/// Exports `P` from the component. Used only by [`crate::export_policy!`].
pub struct ExportedPolicy<P>(PhantomData<P>);

impl<P: Policy + 'static> Guest for ExportedPolicy<P> {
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

/// Exports a migration policy from the component: a [`balancing::Policy`](crate::balancing::Policy) with
/// `export_policy!(Acme, balancing)`, or a [`Policy`] with `export_policy!(Acme)`. Use it once per plugin.
#[macro_export]
macro_rules! export_policy {
    ($policy:ty, balancing) => {
        #[cfg(target_arch = "wasm32")]
        const _: () = {
            type Exported = $crate::balancing::Exported<$policy>;
            $crate::bindings::balancing::export!(
                Exported with_types_in $crate::bindings::balancing
            );
        };
        #[cfg(not(target_arch = "wasm32"))]
        const _: fn(&str) -> Result<$policy, $crate::migration::Error> = $crate::balancing::policy;
    };
    ($policy:ty) => {
        // Export only for WebAssembly: native builds are for tests, and there the export names would not link.
        #[cfg(target_arch = "wasm32")]
        const _: () = {
            type Exported = $crate::ExportedPolicy<$policy>;
            $crate::bindings::policy::export!(
                Exported with_types_in $crate::bindings::policy
            );
        };
        #[cfg(not(target_arch = "wasm32"))]
        const _: fn(&str) -> Result<$policy, $crate::migration::Error> = $crate::policy;
    };
}
