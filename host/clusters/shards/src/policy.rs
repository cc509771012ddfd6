//! The interface to migration policies, and its implementation by installed plugins.

use async_trait::async_trait;
use portolan_sandbox::migration::{Budget, Needs, NoPolicy, Plan, Snapshot};
use portolan_sandbox::{BindingError, CallError, Plugins};
use portolan_types::{Message, ToMessage as _, message};
use serde_json::Value;

/// Why a balancing policy proposed no slot moves, as a sentence for the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PolicyFailure {
    /// No balancing policy with this name is installed.
    Missing(Message),
    /// The balancing policy's plugin is being compiled or fetched, and can be used afterwards.
    Compiling(Message),
    /// The balancing policy's settings are invalid.
    Settings(Message),
    /// The balancing policy failed.
    Failed(Message),
}

impl From<NoPolicy> for PolicyFailure {
    fn from(error: NoPolicy) -> Self {
        let text = error.to_message();
        match error {
            NoPolicy::Compiling { .. } | NoPolicy::Awaited { .. } => Self::Compiling(text),
            _ => Self::Missing(text),
        }
    }
}

/// The installed slot balancing policies.
#[async_trait]
pub trait Policies: Send + Sync {
    /// Validates a balancing policy's settings. `binding` names the cluster that they are for.
    async fn validate(
        &self,
        policy: &str,
        binding: &str,
        settings: &Value,
    ) -> Result<(), PolicyFailure>;

    /// What has to be measured for a balancing policy.
    async fn needs(&self, _policy: &str, _binding: &str) -> Needs {
        Needs::Rates
    }

    /// Asks a balancing policy which slots to move. The answer stays within the requested limits, and moves only slots
    /// that their source shard owns in the given cluster snapshot.
    async fn propose(
        &self,
        policy: &str,
        binding: &str,
        snapshot: &Snapshot,
        settings: &Value,
        budget: Budget,
    ) -> Result<Plan, PolicyFailure>;
}

#[async_trait]
impl Policies for Plugins {
    async fn validate(
        &self,
        policy: &str,
        binding: &str,
        settings: &Value,
    ) -> Result<(), PolicyFailure> {
        self.prepare(policy).await;
        let policy = self.policy(policy, binding)?;
        let valid = policy.validate(settings).await;
        valid.map_err(|error| match error {
            CallError::Binding { error: BindingError::Settings { reason, .. }, .. } => {
                PolicyFailure::Settings(reason)
            }
            error => PolicyFailure::Settings(error.to_message()),
        })
    }

    async fn needs(&self, policy: &str, binding: &str) -> Needs {
        let Ok(policy) = self.policy(policy, binding) else { return Needs::Rates };
        policy.needs().await.unwrap_or(Needs::Rates)
    }

    async fn propose(
        &self,
        policy: &str,
        binding: &str,
        snapshot: &Snapshot,
        settings: &Value,
        budget: Budget,
    ) -> Result<Plan, PolicyFailure> {
        self.prepare(policy).await;
        let policy = self.policy(policy, binding)?;
        let plan = policy.plan(snapshot, settings, budget).await;
        plan.map_err(|error| PolicyFailure::Failed(error.to_message()))
    }
}

/// The implementation for a daemon without policies: every policy is reported as missing.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoPolicies;

#[async_trait]
impl Policies for NoPolicies {
    async fn validate(&self, policy: &str, _: &str, _: &Value) -> Result<(), PolicyFailure> {
        Err(PolicyFailure::Missing(message!(
            "cluster-there-is-no-policy",
            "there is no policy {policy}"
        )))
    }

    async fn propose(
        &self,
        policy: &str,
        _: &str,
        _: &Snapshot,
        _: &Value,
        _: Budget,
    ) -> Result<Plan, PolicyFailure> {
        Err(PolicyFailure::Missing(message!(
            "cluster-there-is-no-policy",
            "there is no policy {policy}"
        )))
    }
}
