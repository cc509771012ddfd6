//! Finds the policies that services name, and checks them.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use portolan_consensus::{Consistency, Member, Worker};
use portolan_dns::ServiceName;
use portolan_lines::{Service, ServicePolicy};
use portolan_sandbox::steering::{NoSteeringPolicy, SteeringPolicy};
use portolan_sandbox::{BindingError, CallError, Plugin, Plugins, PolicyError};
use portolan_steering_store::{SteeringError, SteeringStore};
use portolan_types::{Message, ToMessage as _};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::policies::advices::Advices;
use crate::policies::adviser::Adviser;

/// How long a request waits for a plugin that is being compiled. Its client waits longer.
const REQUEST_PATIENCE: Duration = Duration::from_secs(8);

/// The steering policies on this member. Clones share all but a version that is tried.
#[derive(Clone)]
pub struct Policies {
    pub(crate) store: SteeringStore,
    plugins: Arc<OnceLock<Plugins>>,
    /// A version that is checked in place of the one that runs.
    tried: Option<Plugin>,
    pub(crate) advices: watch::Sender<Advices>,
}

impl Policies {
    /// No plugin is found until [`use_plugins`](Self::use_plugins).
    pub fn new(store: &SteeringStore) -> Self {
        Self {
            store: store.clone(),
            plugins: Arc::default(),
            tried: None,
            advices: watch::Sender::default(),
        }
    }

    /// The same, read and written through another handle.
    #[must_use]
    pub(crate) fn through(&self, member: &Member) -> Self {
        Self { store: self.store.through(member), ..self.clone() }
    }

    /// Says where policies come from. Only the first call counts.
    pub fn use_plugins(&self, plugins: Plugins) {
        self.plugins.get_or_init(|| plugins);
    }

    /// Has [`check`](Self::check) use this version of its plugin, as a desired state that installs it needs.
    pub fn use_version(&mut self, version: Plugin) {
        self.tried = Some(version);
    }

    /// What the policies have last said to this member, while it leads.
    pub fn advices(&self) -> Advices {
        self.advices.borrow().clone()
    }

    /// Calls the policies whenever their input changes, until `term` ends.
    pub async fn lead(&self, term: CancellationToken, worker: Worker) {
        // A task of its own, so that making the inputs of many services takes no time from a failover.
        let mut task = AbortOnDropHandle::new(tokio::spawn(Adviser::new(self.clone()).run(worker)));
        if term.run_until_cancelled(&mut task).await.is_none() {
            task.abort();
            // It must have ended, or it could leave an advice for the next term.
            drop(task.await);
        }
        self.advices.send_replace(Advices::default());
    }

    /// Has the policy of a service check its settings, unless the service had the same `before`. So a plugin that is
    /// missing prevents no other change.
    ///
    /// # Errors
    /// The field that is wrong, or that the plugin cannot be asked now.
    pub async fn check(
        &self,
        service: &Service,
        before: Option<&Service>,
    ) -> Result<(), SteeringError> {
        let before = before.and_then(|it| it.policy.as_ref());
        let is_new = |new: &&ServicePolicy| {
            before.is_none_or(|old| (&old.plugin, &old.settings) != (&new.plugin, &new.settings))
        };
        let Some(wanted) = service.policy.as_ref().filter(is_new) else {
            return Ok(());
        };
        let found = self.find(&wanted.plugin, service.name.as_str(), REQUEST_PATIENCE);
        let policy = found.await.map_err(|error| match error {
            NoSteeringPolicy::NotYet(_) => SteeringError::Unavailable(error.to_message()),
            _ => SteeringError::invalid("policy.plugin", error.to_message()),
        })?;
        policy.validate(&settings(wanted)).await.map_err(refusal)
    }

    /// The services that have a policy, each with it.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub async fn users(&self) -> Result<BTreeMap<ServiceName, ServicePolicy>, SteeringError> {
        let services = self.store.load_services(Consistency::Stale).await?.into_iter();
        let services = services.map(|stored| stored.document);
        Ok(services.filter_map(|it| Some((it.name, it.policy?))).collect())
    }

    /// Tries a version of a plugin for all services that use the plugin: with their settings, and with their present
    /// input. Returns those that do not work with it, and why.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub async fn try_version(
        &self,
        version: &Plugin,
    ) -> Result<BTreeMap<ServiceName, Message>, SteeringError> {
        let mut broken = BTreeMap::new();
        for (name, used) in self.users().await? {
            if used.plugin != version.manifest().name {
                continue;
            }
            let (policy, settings) = (version.steering(name.as_str()), settings(&used));
            let mut tried = policy.validate(&settings).await;
            let input = crate::policies::input::present(&self.store.snapshot(), name.as_str());
            if let (Ok(()), Some(input)) = (&tried, input) {
                tried = policy.steer(&input.snapshot, &settings).await.map(drop);
            }
            match tried {
                // The version before may lack the same figures.
                Ok(()) | Err(CallError::Policy { error: PolicyError::Unusable(_), .. }) => {}
                Err(error) => drop(broken.insert(name, error.to_message())),
            }
        }
        Ok(broken)
    }

    /// The digest of the version of a plugin that runs now.
    pub(crate) fn digest(&self, plugin: &str) -> Option<String> {
        Some(self.plugins.get()?.get(plugin)?.digest().to_owned())
    }

    /// A plugin as the policy of a service. It waits so long for one that is being compiled or fetched.
    pub(crate) async fn find(
        &self,
        plugin: &str,
        service: &str,
        patience: Duration,
    ) -> Result<SteeringPolicy, NoSteeringPolicy> {
        if let Some(version) = self.tried.as_ref().filter(|it| it.manifest().name == plugin) {
            return Ok(version.steering(service));
        }
        let missing = || NoSteeringPolicy::Missing(plugin.to_owned());
        let plugins = self.plugins.get().ok_or_else(missing)?;
        let (mut changes, end) = (plugins.changes(), Instant::now() + patience);
        loop {
            let found = plugins.steering(plugin, service);
            let is_coming = matches!(found, Err(NoSteeringPolicy::NotYet(_)));
            if !is_coming || !matches!(timeout_at(end, changes.changed()).await, Ok(Ok(()))) {
                return found;
            }
        }
    }
}

pub(crate) fn settings(policy: &ServicePolicy) -> Value {
    policy.settings.clone().into()
}

/// What the operator who has named a policy is told of its failure to validate.
fn refusal(error: CallError) -> SteeringError {
    match error {
        CallError::Binding { error: BindingError::Settings { path, reason }, .. } => {
            SteeringError::invalid(
                format!("policy.settings{}", path.trim().replace('/', ".")),
                reason,
            )
        }
        CallError::Policy { error, .. } => {
            SteeringError::invalid("policy.settings", error.to_message())
        }
        CallError::Busy { .. } | CallError::Breaker { .. } | CallError::Host { .. } => {
            SteeringError::Unavailable(error.to_message())
        }
        _ => SteeringError::invalid("policy.plugin", error.to_message()),
    }
}
