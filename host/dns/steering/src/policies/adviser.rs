//! The leader's loop for steering policy plugins: it calls a service's policy whenever the policy's input has changed,
//! and keeps the results.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::Worker;
use portolan_lines::{Advice, ServicePolicy};
use portolan_sandbox::CallError;
use portolan_sandbox::steering::Snapshot;
use portolan_steering_store::{SnapshotHealth, SteeringError, SteeringSnapshot};
use portolan_types::{Message, ToMessage as _, now_ms};
use serde_json::Value;
use tokio::sync::{Notify, Semaphore, oneshot};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::task::AbortOnDropHandle;

use crate::policies::advices::Advices;
use crate::policies::input::Input;
use crate::policies::lookup::{Policies, settings};
use crate::policies::status::{self, Outcome};

/// How often the inputs of steering policies are rebuilt even if the store has not changed. They also change with time
/// (waiting periods end, reported load expires) and when plugins are loaded or removed.
const TICK: Duration = Duration::from_secs(1);
/// The minimum time between two checks of which steering policies must be called, so that a burst of changes leads to a
/// single call of a policy.
const PAUSE: Duration = Duration::from_millis(100);
/// The delay before a policy call is retried, if its failure may have been temporary.
const RETRY: Duration = Duration::from_secs(30);
/// A plugin that is still being compiled or fetched after this time counts as failed.
const PATIENCE: Duration = Duration::from_secs(300);
/// The most concurrent calls of one policy plugin. A policy that hangs for many services must leave the sandbox's slots
/// and threads to the DNS providers, which a failover needs.
const CALLS_PER_PLUGIN: usize = 2;

/// All inputs of a policy call. The policy is called again when they change.
#[derive(PartialEq)]
struct Question {
    plugin: String,
    digest: Option<String>,
    settings: Value,
    snapshot: Snapshot,
}

struct Answer {
    advice: Arc<Advice>,
    outcome: Outcome,
    /// When to call the steering policy again with the same input, after a failure that may be temporary.
    retry: Option<Instant>,
}

/// The state of the calls to one service's steering policy plugin. Only one call runs at a time.
#[derive(Default)]
struct Consultation {
    asked: Option<Question>,
    running: Option<(oneshot::Receiver<Answer>, AbortOnDropHandle<()>)>,
    answer: Option<Answer>,
}

/// Keeps the advice of all steering policies current, for one term of this member as leader.
pub(crate) struct Adviser {
    policies: Policies,
    services: BTreeMap<String, Consultation>,
    /// Limits the concurrent calls of each plugin, by plugin name.
    slots: BTreeMap<String, Arc<Semaphore>>,
    answered: Arc<Notify>,
}

impl Adviser {
    pub(crate) fn new(policies: Policies) -> Self {
        Self {
            policies,
            services: BTreeMap::new(),
            slots: BTreeMap::new(),
            answered: Arc::default(),
        }
    }

    /// Calls the policies whenever their input changes. Never returns.
    pub(crate) async fn run(mut self, worker: Worker) {
        let mut snapshots = self.policies.store.snapshots.subscribe();
        loop {
            let seen = Arc::clone(&snapshots.borrow_and_update());
            let (passed, tick) = (self.pass(&seen).await, Instant::now() + TICK);
            worker.report(&passed);
            sleep(PAUSE).await;
            let differs = |it: &Arc<SteeringSnapshot>| {
                !it.has_same_decisions(&seen)
                    || !it.figures.ptr_eq(&seen.figures)
                    || !it.policy_statuses.ptr_eq(&seen.policy_statuses)
            };
            tokio::select! {
                () = async { drop(snapshots.wait_for(differs).await) } => {}
                () = self.answered.notified() => {}
                () = sleep_until(tick), if !self.services.is_empty() || passed.is_err() => {}
            }
        }
    }

    async fn pass(&mut self, stored: &SteeringSnapshot) -> Result<(), SteeringError> {
        let services = stored.services.iter().map(|(name, it)| (name, &it.document));
        let steered = BTreeMap::from_iter(services.filter(|it| it.1.policy.is_some()));
        self.collect(|name| steered.contains_key(name));
        if !steered.is_empty() {
            let addresses = stored.addresses();
            let health = SnapshotHealth::new(stored, &addresses, now_ms());
            for (name, service) in steered {
                let is_running = self.services.get(name).is_some_and(|it| it.running.is_some());
                if let Some(policy) = service.policy.as_ref().filter(|_| !is_running) {
                    self.ask(name, policy, Input::new(service, &health));
                    tokio::task::yield_now().await;
                }
            }
        }
        let answers = self.services.iter();
        let outcomes =
            answers.filter_map(|(name, it)| Some((name.as_str(), &it.answer.as_ref()?.outcome)));
        let outcomes = BTreeMap::from_iter(outcomes);
        status::store_all(&self.policies.store, stored, &outcomes).await
    }

    /// Takes the answers that have arrived from steering policy plugins, forgets the services that have no policy any
    /// more, and publishes the policies' advice.
    fn collect(&mut self, is_steered: impl Fn(&String) -> bool) {
        let before = self.services.len();
        self.services.retain(|name, _| is_steered(name));
        self.slots.retain(|_, slots| Arc::strong_count(slots) > 1);
        let mut has_changed = self.services.len() != before;
        for consultation in self.services.values_mut() {
            match consultation.running.as_mut().map(|it| it.0.try_recv()) {
                None | Some(Err(oneshot::error::TryRecvError::Empty)) => continue,
                Some(Ok(answer)) => consultation.answer = Some(answer),
                Some(Err(oneshot::error::TryRecvError::Closed)) => consultation.asked = None,
            }
            (consultation.running, has_changed) = (None, true);
        }
        if has_changed {
            let all = self.services.iter();
            let all = all.filter_map(|(name, it)| {
                Some((name.clone(), Arc::clone(&it.answer.as_ref()?.advice)))
            });
            self.policies.advices.send_replace(Advices(Arc::new(all.collect())));
        }
    }

    /// Starts a call of a service's policy, unless the input is unchanged and no retry is due.
    fn ask(&mut self, name: &str, policy: &ServicePolicy, mut input: Input) {
        let consultation = self.services.entry(name.to_owned()).or_default();
        if let Some(asked) = &consultation.asked {
            input.steady(&asked.snapshot);
        }
        let question = Question {
            plugin: policy.plugin.clone(),
            digest: self.policies.digest(&policy.plugin),
            settings: settings(policy),
            snapshot: input.snapshot.clone(),
        };
        let retry = consultation.answer.as_ref().and_then(|it| it.retry);
        if consultation.asked.as_ref() == Some(&question)
            && retry.is_none_or(|at| Instant::now() < at)
        {
            return;
        }
        consultation.asked = Some(question);
        let slots = self.slots.entry(policy.plugin.clone());
        let slots = Arc::clone(slots.or_insert_with(|| Arc::new(Semaphore::new(CALLS_PER_PLUGIN))));
        let (policies, policy, answered) =
            (self.policies.clone(), policy.clone(), Arc::clone(&self.answered));
        let (sender, receiver) = oneshot::channel();
        let task = tokio::spawn(async move {
            drop(sender.send(call(&policies, &policy, &input, &slots).await));
            answered.notify_one();
        });
        consultation.running = Some((receiver, AbortOnDropHandle::new(task)));
    }
}

async fn call(
    policies: &Policies,
    used: &ServicePolicy,
    input: &Input,
    slots: &Semaphore,
) -> Answer {
    let failed = |reason: Message, may_pass: bool| Answer {
        advice: Arc::new(Advice::Failed),
        outcome: Err(reason),
        retry: may_pass.then(|| Instant::now() + RETRY),
    };
    let policy = match policies.find(&used.plugin, &input.snapshot.service, PATIENCE).await {
        Ok(policy) => policy,
        Err(error) => return failed(error.to_message(), true),
    };
    let _slot = slots.acquire().await;
    match policy.steer(&input.snapshot, &settings(used)).await {
        Ok(proposal) => Answer {
            advice: Arc::new(input.advice(&proposal)),
            outcome: Ok(proposal.warnings.into_iter().map(Message::verbatim).collect()),
            retry: None,
        },
        Err(error) => failed(error.to_message(), may_pass(&error)),
    }
}

/// Whether the same policy call could succeed later. A policy is a pure function, so an error that it caused itself
/// would recur.
fn may_pass(error: &CallError) -> bool {
    matches!(
        error,
        CallError::Deadline { .. }
            | CallError::Compute { .. }
            | CallError::Breaker { .. }
            | CallError::Busy { .. }
            | CallError::Host { .. }
    )
}
