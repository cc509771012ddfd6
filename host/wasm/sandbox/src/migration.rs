//! The migration policy world: the types of `portolan:migration/policy` as plain data.
//!
//! The types are generated from `wit/migration-0.3.0/policy.wit`, which explains their fields and
//! rules for policy authors. In JSON they have the same names, with fields in `snake_case` and enum
//! cases in `UpperCamelCase`. [`MigrationPolicy`] calls a plugin with them.

mod check;
mod json;
mod names;

use std::{collections::BTreeSet, sync::Arc};

use portolan_types::{Message, ToMessage};
use serde_json::Value;

use crate::call::Http::Refused;
use crate::call::{BoundPlugin, Rejection};
use crate::guard::GuardNotes;
use crate::log::quoted;
use crate::wit::migration::exports::portolan::migration::policy::Error as WitError;
pub use crate::wit::migration::exports::portolan::migration::policy::{
    ActiveMove, Budget, Description, Figure, Limits, Metric, Move, MoveOutcome, Node, NodeChange,
    PastPlan, Plan, PlanOutcome, RecentMove, Rejected, Role, Shard, SlotRange, SlotStatistics,
    Snapshot, Source, Trigger,
};
use crate::{Absence, CallError, Grants, Plugin, PluginKind, PluginState, Plugins, PolicyError};

/// A migration policy for one cluster. Every method is one call in a fresh instance without
/// network, clock or randomness. Cheap to create and to clone.
///
/// A `MigrationPolicy` keeps the plugin version that it was created from.
#[derive(Clone)]
pub struct MigrationPolicy(BoundPlugin);

/// The figures that a policy decides by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// None of single slots.
    Totals,
    /// The keys and bytes of single slots.
    Sizes,
    /// Their load as well.
    Rates,
}

/// Why a plugin cannot be used as a policy. The text names the plugin and the available policies.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum NoPolicy {
    /// There is no plugin with this name.
    #[error(
        "there is no plugin `{name}` on this member (migration policies here: {known}); install it with \
         `portolan plugin install`, or put its .wasm file into the plugin directory"
    )]
    #[message("plugin-policy-missing")]
    Missing {
        /// The requested name.
        name: String,
        /// The names of the available policies, or `none`.
        known: String,
    },
    /// The plugin's file is broken.
    #[error("the plugin `{name}` cannot run: {reason}")]
    #[message("plugin-policy-broken")]
    Broken {
        /// The requested name.
        name: String,
        /// What is wrong with the file.
        reason: Message,
    },
    /// The plugin is being compiled, and can be used afterwards.
    #[error("the plugin `{name}` is being compiled ({seconds} s so far); try again soon")]
    #[message("plugin-policy-compiling")]
    Compiling {
        /// The requested name.
        name: String,
        /// How long the plugin has been compiling, in seconds.
        seconds: u64,
    },
    /// This member is fetching the required version of the plugin from other members. The plugin can be used
    /// afterwards.
    #[error("this member is getting the plugin `{name}` from the others; try again soon")]
    #[message("plugin-policy-awaited")]
    Awaited {
        /// The requested name.
        name: String,
    },
    /// The plugin is of another kind.
    #[error(
        "the plugin `{name}` is a {kind}, not a migration policy (migration policies here: {known})"
    )]
    #[message("plugin-not-a-migration-policy")]
    OtherKind {
        /// The requested name.
        name: String,
        /// The plugin's kind.
        kind: PluginKind,
        /// The names of the available policies, or `none`.
        known: String,
    },
}

impl Plugin {
    /// This plugin as a migration policy. `binding` is the name of the cluster, for messages, logs
    /// and the circuit breaker.
    pub fn policy(&self, binding: &str) -> MigrationPolicy {
        let grants = Arc::new(Grants { binding: binding.to_owned(), ..Grants::default() });
        let fits = self.check_kind(PluginKind::MigrationPolicy);
        MigrationPolicy(BoundPlugin::new(self, self.bind(grants, fits)))
    }
}

impl Plugins {
    /// Returns the plugin `name` as a policy that plans slot migrations. `binding` is the name of the cluster that uses
    /// it, for messages, logs and the circuit breaker.
    pub fn policy(&self, name: &str, binding: &str) -> Result<MigrationPolicy, NoPolicy> {
        let name = name.to_owned();
        let known = || match &*self.policies() {
            [] => "none".to_owned(),
            names => names.join(", "),
        };
        match self.find(&name) {
            Ok(plugin) if plugin.kind() == PluginKind::MigrationPolicy => {
                Ok(plugin.policy(binding))
            }
            Ok(plugin) => Err(NoPolicy::OtherKind { kind: plugin.kind(), known: known(), name }),
            Err(Absence::Compiling { seconds }) => Err(NoPolicy::Compiling { name, seconds }),
            Err(Absence::Awaited) => Err(NoPolicy::Awaited { name }),
            Err(Absence::Broken(reason)) => Err(NoPolicy::Broken { name, reason }),
            Err(Absence::Unknown) => Err(NoPolicy::Missing { known: known(), name }),
        }
    }

    /// The names of the available migration policies, in alphabetical order.
    pub fn policies(&self) -> Vec<String> {
        let list = self.list().into_iter();
        let names = list
            .filter(|status| status.kind == Some(PluginKind::MigrationPolicy))
            .filter(|status| matches!(status.state, PluginState::Ready | PluginState::Outdated))
            .map(|status| status.name);
        names.collect::<BTreeSet<_>>().into_iter().collect()
    }
}

impl MigrationPolicy {
    /// The policy's description of itself.
    pub async fn describe(&self) -> Result<Description, CallError> {
        let described = self.0.call("describe", Refused, (), |description, _| {
            check::description(&description)?;
            Ok(description)
        });
        described.await
    }

    /// Validates settings (a JSON object; null stands for `{}`), first against the manifest's schema and then by
    /// calling the policy. Schema errors name the field.
    pub async fn validate(&self, settings: &Value) -> Result<(), CallError> {
        let settings = self.settings("validate", settings)?;
        let accept = |valid: Result<(), WitError>, _: &GuardNotes| valid.map_err(Rejection::from);
        self.0.call("validate", Refused, (settings,), accept).await
    }

    /// Asks the policy for a plan and validates it. The plan must stay within `budget`, each moved range must belong to
    /// its source shard, and every number must be finite. The plan may not move a slot twice, nor move one that is
    /// already migrating or is excluded from migration.
    pub async fn plan(
        &self,
        snapshot: &Snapshot,
        settings: &Value,
        budget: Budget,
    ) -> Result<Plan, CallError> {
        let settings = self.settings("propose", settings)?;
        let accept = |plan: Result<Plan, WitError>, _: &GuardNotes| {
            let plan = plan?;
            check::plan(&plan, snapshot, &budget)?;
            Ok(plan)
        };
        self.0.call("propose", Refused, (snapshot.clone(), settings, budget), accept).await
    }

    /// What has to be measured for the policy.
    pub async fn needs(&self) -> Result<Needs, CallError> {
        Ok(match &self.describe().await?.metrics[..] {
            [] => Needs::Totals,
            metrics if metrics.iter().any(|it| it.is_rate()) => Needs::Rates,
            _ => Needs::Sizes,
        })
    }

    /// The plugin that implements this policy.
    pub fn plugin(&self) -> &Plugin {
        &self.0.plugin
    }

    /// The settings as the JSON text that the policy receives, if they fit the schema.
    fn settings(&self, function: &'static str, settings: &Value) -> Result<String, CallError> {
        // Check the plugin's kind first, so that a wrong kind is reported instead of a schema error.
        let fits = self.0.binding.fits.clone();
        let settings = fits.and_then(|()| self.0.plugin.settings(settings));
        settings.map_err(|error| CallError::Binding { at: self.0.site(function), error })
    }
}

impl Metric {
    /// Whether it measures load, and not size.
    pub fn is_rate(self) -> bool {
        !matches!(self, Self::Keys | Self::Bytes)
    }
}

impl SlotRange {
    /// The number of slots.
    pub fn count(self) -> usize {
        usize::from(self.last.saturating_sub(self.first)) + 1
    }
}

impl From<WitError> for Rejection {
    fn from(error: WitError) -> Self {
        Self::Policy(match error {
            WitError::Invalid(text) => PolicyError::Invalid(Message::verbatim(quoted(&text))),
            WitError::Unusable(text) => PolicyError::Unusable(Message::verbatim(quoted(&text))),
        })
    }
}
