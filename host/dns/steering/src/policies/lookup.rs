//! Finds the steering policy plugins that services use, and checks them.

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

/// How long an API request waits for a policy plugin that is being compiled. This is shorter than the client's timeout.
const REQUEST_PATIENCE: Duration = Duration::from_secs(8);

/// The DNS steering policies (plugins) on this member. Clones share all state except `tried`, a candidate plugin
/// version that is being validated.
#[derive(Clone)]
pub struct Policies {
    pub(crate) store: SteeringStore,
    plugins: Arc<OnceLock<Plugins>>,
    /// A plugin version that validation uses in place of the active one.
    tried: Option<Plugin>,
    pub(crate) advices: watch::Sender<Advices>,
}

impl Policies {
    /// Creates the policies. No plugin is found until [`use_plugins`](Self::use_plugins) is called.
    pub fn new(store: &SteeringStore) -> Self {
        Self {
            store: store.clone(),
            plugins: Arc::default(),
            tried: None,
            advices: watch::Sender::default(),
        }
    }

    /// Returns a copy that accesses the replicated store through `member`, another handle to the local Raft member.
    #[must_use]
    pub(crate) fn through(&self, member: &Member) -> Self {
        Self { store: self.store.through(member), ..self.clone() }
    }

    /// Sets the plugins in which policies are looked up. Only the first call has an effect.
    pub fn use_plugins(&self, plugins: Plugins) {
        self.plugins.get_or_init(|| plugins);
    }

    /// Makes [`check`](Self::check) use the given plugin version instead of the installed one. This lets a
    /// configuration be validated against a plugin version that it will itself install.
    pub fn use_version(&mut self, version: Plugin) {
        self.tried = Some(version);
    }

    /// The latest proposals of all steering policies for which sites serve each ISP line. Empty unless this member
    /// leads.
    pub fn advices(&self) -> Advices {
        self.advices.borrow().clone()
    }

    /// Runs on the leader: calls the services' steering policy plugins whenever their input changes, until `term` is
    /// cancelled.
    pub async fn lead(&self, term: CancellationToken, worker: Worker) {
        // Use a separate task, so that building the inputs of many services does not delay a failover.
        let mut task = AbortOnDropHandle::new(tokio::spawn(Adviser::new(self.clone()).run(worker)));
        if term.run_until_cancelled(&mut task).await.is_none() {
            task.abort();
            // Wait until the aborted task has ended. Otherwise it could still publish a policy plugin's proposals,
            // which would then survive into the next leadership term.
            drop(task.await);
        }
        self.advices.send_replace(Advices::default());
    }

    /// Asks the service's steering policy plugin to validate its settings. Skips this if the plugin and the settings
    /// are the same as in `before`. That way, a missing plugin does not block other changes to the service.
    ///
    /// # Errors
    /// If a field is invalid (the error names it), or the plugin is unavailable.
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

    /// The policy of each service that has one.
    ///
    /// # Errors
    /// If the store cannot be read.
    async fn users(&self) -> Result<BTreeMap<ServiceName, ServicePolicy>, SteeringError> {
        let services = self.store.load_services(Consistency::Stale).await?.into_iter();
        let services = services.map(|stored| stored.document);
        Ok(services.filter_map(|it| Some((it.name, it.policy?))).collect())
    }

    /// Tries a version of a policy plugin for all services that use it, with their settings and current input. Returns
    /// the services that fail, each with the reason.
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
                // An `Unusable` error means that the policy lacks input data that it needs. Do not count it against the
                // new plugin version, because the old version may fail in the same way.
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

    /// Looks up a plugin as the steering policy of a service. Waits up to `patience` for a plugin that is being
    /// compiled or fetched.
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

/// Converts a policy's validation failure into the error for the operator's request.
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
