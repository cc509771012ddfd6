//! Runs the conformance suite against a configured provider. The leader runs it, because the leader paces all calls to
//! a provider. A run continues even if the client that started it disconnects.

mod paced;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::Consistency::Linearizable;
use portolan_consensus::documents::Stored;
use portolan_dns::suite::{Place, run_live};
use portolan_dns::{BindingName, ZoneName};
use portolan_quota::Priority;
use portolan_steering_store::{Binding, SteeringError};
use portolan_types::{Message, ToMessage as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::Instant;

use self::paced::Paced;
use crate::connections::{Connections, Ticket};

const TOPIC: &str = "steering/provider-test";
const ANSWER_WITHIN: Duration = Duration::from_secs(20);
/// How long the result of a conformance test stays available.
const KEPT_FOR: Duration = Duration::from_secs(3_600);

/// A run of the DNS plugin conformance test suite against one configured DNS provider.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ProviderTest {
    /// The plugin of the provider.
    pub plugin: String,
    /// The zone in which the suite runs. It writes to the names `suite-…` below `portolan-test`.
    pub zone: ZoneName,
    /// How many provider calls the suite has made so far.
    pub calls: u32,
    /// Whether the provider has passed; null while the suite runs.
    pub passed: Option<bool>,
    /// The step at which the provider failed the suite, and why.
    pub failure: Option<Message>,
    /// Record contents that the provider declared it cannot store. This does not fail the suite.
    pub refused: Vec<String>,
    /// Once the test suite has ended: the provider's settings and all HTTP exchanges, without secrets, in the format
    /// that `portolan plugin test --replay` reads. Null if there were no exchanges, or more than 8 MiB.
    pub recording: Option<Value>,
}

/// A request to the leader to start, stop or report on the conformance test of a DNS provider.
#[derive(Debug, Serialize, Deserialize)]
pub enum Order {
    /// Starts a test run in this zone, unless one is already running.
    Start(ZoneName),
    /// Returns the state of the provider's latest conformance test, without starting or stopping one.
    Tell,
    /// Stops the test run, which then deletes its records.
    Stop,
}

struct Run {
    view: Mutex<(ProviderTest, Option<Instant>)>,
    calls: AtomicU32,
    is_stopped: AtomicBool,
}

impl Run {
    fn ended_at(&self) -> Option<Instant> {
        self.view.lock().1
    }

    fn view(&self) -> ProviderTest {
        ProviderTest { calls: self.calls.load(Relaxed), ..self.view.lock().0.clone() }
    }
}

/// The last conformance test run of each provider.
#[derive(Default)]
pub(crate) struct Runs(Mutex<HashMap<BindingName, Arc<Run>>>);

impl Runs {
    pub(crate) fn stop_all(&self) {
        for run in self.0.lock().values() {
            run.is_stopped.store(true, Relaxed);
        }
    }
}

type Answer = Result<Option<ProviderTest>, Message>;

/// Registers the handler for the conformance test commands that other members forward to the leader.
pub fn answer(connections: &Arc<Connections>) {
    let weak = Arc::downgrade(connections);
    connections.store.member.on_ask(TOPIC, move |question| {
        let asked = serde_json::from_slice::<(BindingName, Order)>(&question).ok();
        let asked = weak.upgrade().zip(asked);
        async move {
            let Some((connections, (name, order))) = asked else {
                return Vec::new();
            };
            let answer = connections.carry_out(&name, order).await;
            let answer: Answer = answer.map_err(|error| error.to_message());
            serde_json::to_vec(&answer).unwrap_or_default()
        }
    });
}

impl Connections {
    /// Runs a conformance test command on the leader. Returns the provider's latest test run, if the leader knows one.
    pub async fn test(
        &self,
        name: &BindingName,
        order: Order,
    ) -> Result<Option<ProviderTest>, SteeringError> {
        let member = &self.store.member;
        let Some(leader) = member.other_leader() else {
            return self.carry_out(name, order).await;
        };
        // The request is plain data, so serializing it with serde_json cannot fail.
        let question = serde_json::to_vec(&(name, order)).unwrap_or_default();
        let answer: Answer = match member.ask(leader, TOPIC, question, ANSWER_WITHIN).await {
            Ok(answer) => serde_json::from_slice(&answer).unwrap_or_else(|it| Err(it.to_message())),
            Err(error) => Err(Message::verbatim(error)),
        };
        answer.map_err(SteeringError::Unavailable)
    }

    async fn carry_out(
        &self,
        name: &BindingName,
        order: Order,
    ) -> Result<Option<ProviderTest>, SteeringError> {
        let stored = self.store.load_binding(name, Linearizable).await?;
        let mut runs = self.tests.0.lock();
        runs.retain(|_, run| run.ended_at().is_none_or(|it| it.elapsed() < KEPT_FOR));
        let under_way = runs.get(name).filter(|it| it.ended_at().is_none());
        match (order, under_way, stored) {
            (Order::Stop, Some(run), _) => run.is_stopped.store(true, Relaxed),
            (Order::Start(zone), None, Some(stored)) => {
                runs.insert(name.clone(), self.start(name, &stored, zone)?);
            }
            _ => {}
        }
        Ok(runs.get(name).map(|it| it.view()))
    }

    fn start(
        &self,
        name: &BindingName,
        stored: &Stored<Binding>,
        zone: ZoneName,
    ) -> Result<Arc<Run>, SteeringError> {
        self.store.check_managed(&zone)?;
        // `connect` also configures the rate limit of the provider's call queue. Call it only for that side effect, and
        // discard the connection.
        self.connect(name, stored)?;
        let unsealed = self.store.unseal(name, &stored.document)?;
        let rotating = stored.document.access.rotating_credentials.iter();
        let rotating = rotating.flat_map(|it| it.fields.keys());
        let mut recording = json!({
            "settings": unsealed.settings,
            "hosts": unsealed.hosts,
            "credentials": BTreeSet::from_iter(unsealed.credentials.keys().chain(rotating)),
            "zone_in_use": zone,
        });
        let (provider, recorded) = self.providers.connect_recorded(unsealed)?;
        // Give the test's calls the priority `Change`, so that they wait for the vendor's quota without a time limit.
        // With the default priority they would time out.
        let provider = self.calls(name, stored, provider).with_ticket(Ticket::of(Priority::Change));
        let view = ProviderTest {
            plugin: stored.document.plugin.clone(),
            zone: zone.clone(),
            calls: 0,
            passed: None,
            failure: None,
            refused: Vec::new(),
            recording: None,
        };
        let run = Arc::new(Run {
            view: Mutex::new((view, None)),
            calls: AtomicU32::new(0),
            is_stopped: AtomicBool::new(false),
        });
        let running = Arc::clone(&run);
        let work = async move {
            let provider = Paced(&provider, &running.calls);
            let may_write = |_| !running.is_stopped.load(Relaxed);
            let result = run_live(&provider, &zone, Place::Subtree, &may_write).await;
            let recording = recorded().map(|exchanges| {
                recording["exchanges"] = exchanges;
                recording
            });
            let (view, ended_at) = &mut *running.view.lock();
            (view.passed, view.recording) = (Some(result.is_ok()), recording);
            *ended_at = Some(Instant::now());
            match result {
                Ok(report) => view.refused = report.refused,
                Err(broken) => view.failure = Some(Message::verbatim(broken)),
            }
        };
        tokio::spawn(work);
        Ok(run)
    }
}
