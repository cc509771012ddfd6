//! Runs failover without a quorum for one zone: drives the state machine with a clock, and makes the provider calls
//! that it asks for.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use portolan_dns::ZoneName;
use portolan_survivor::{
    Input, Order, ProtocolPlan, Quorum, SiteName, Survivor, SurvivorStatus, Timing, Verdicts,
};
use portolan_types::{Message, ToMessage as _};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::SurvivorSupervisor;
use super::local_state::{LocalState, monotonic_ms};
use super::memory_file::MemoryFile;
use super::merge::merge_actions;
use super::own_checks::OwnChecks;
use super::plans::SurvivorPlan;
use super::zone_client::{CurrentPlans, ZoneClient};

/// During DNS failover without a quorum, a call to the DNS provider is assumed to take effect within
/// [`Timing::flight`]. That time is the sites' heartbeat interval divided by this number.
const FLIGHTS: u32 = 8;
/// The delay before retrying, if a zone's configuration for failover without a quorum could not be built.
const RETRY: Duration = Duration::from_secs(5);

/// Runs failover without a quorum for one zone.
pub(super) struct ZoneRunner {
    supervisor: Arc<SurvivorSupervisor>,
    zone: ZoneName,
    me: SiteName,
    memory: MemoryFile,
    /// When the runner was created, by [`monotonic_ms`].
    started_ms: u64,
}

/// A zone's state machine for failover without a quorum, with its provider client and its running calls.
struct RunningMachine {
    machine: Survivor,
    client: Arc<ZoneClient>,
    reading: Arc<CurrentPlans>,
    verdicts: Verdicts,
    calls: JoinSet<Input>,
    /// Whether the last write of the state file failed. While it is set, the provider calls that the state machine asks
    /// for are not made.
    memory_unwritten: bool,
    trouble: Option<Message>,
}

impl ZoneRunner {
    pub(super) fn new(supervisor: Arc<SurvivorSupervisor>, zone: ZoneName, me: SiteName) -> Self {
        let memory = MemoryFile::of(&supervisor.data, &zone);
        Self { supervisor, zone, me, memory, started_ms: monotonic_ms() }
    }

    /// Runs the zone's state machine for failover without a quorum, until the future is dropped.
    pub(super) async fn run(
        self,
        mut plans: watch::Receiver<Arc<SurvivorPlan>>,
        mut quorum: watch::Receiver<Quorum>,
    ) {
        let mut running = loop {
            let zone_plan = Arc::clone(&plans.borrow_and_update());
            match self.begin(&zone_plan).await {
                Ok(running) => break running,
                Err(trouble) => {
                    self.publish_trouble(&zone_plan, *quorum.borrow(), trouble);
                    tokio::select! {
                        () = sleep(RETRY) => {}
                        changed = plans.changed() => if changed.is_err() { return },
                    }
                }
            }
        };
        let zone_plan = Arc::clone(&running.reading.zone_plan);
        let mut tick = interval(flight(zone_plan.interval_ms) / 4);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let stands = *quorum.borrow_and_update();
        self.step(&mut running, Input::Quorum(stands), &quorum).await;
        loop {
            let input = tokio::select! {
                changed = plans.changed() => match changed {
                    Err(_) => return,
                    Ok(()) => {
                        let zone_plan = Arc::clone(&plans.borrow_and_update());
                        if self.replan(&mut running, &zone_plan).await {
                            tick = interval(flight(zone_plan.interval_ms) / 4);
                        }
                        Input::Tick
                    }
                },
                changed = quorum.changed() => match changed {
                    Err(_) => return,
                    Ok(()) => Input::Quorum(*quorum.borrow_and_update()),
                },
                Some(done) = running.calls.join_next() => match done {
                    Ok(input) => input,
                    // The call's task ended without a result. The state machine times the call out by itself.
                    Err(_) => Input::Tick,
                },
                _ = tick.tick() => Input::Tick,
            };
            let verdicts = self.verdicts(&running.reading.zone_plan);
            if verdicts != running.verdicts {
                running.verdicts = verdicts.clone();
                self.step(&mut running, Input::Verdicts(verdicts), &quorum).await;
            }
            self.step(&mut running, input, &quorum).await;
            self.publish_state(&running, *quorum.borrow());
        }
    }

    async fn begin(&self, zone_plan: &Arc<SurvivorPlan>) -> Result<RunningMachine, Message> {
        let client = self.client(zone_plan);
        let plan = self.plan(&client, zone_plan).await?;
        let key = self.supervisor.store.cluster_key();
        let key = key.map_err(|error| error.to_message())?;
        let (me, memory) = (self.me.clone(), self.memory.read());
        let machine =
            Survivor::new(Arc::clone(&plan), me, key, rand::random(), memory, monotonic_ms());
        Ok(RunningMachine {
            machine,
            client: Arc::new(client),
            reading: Arc::new(CurrentPlans { zone_plan: Arc::clone(zone_plan), plan }),
            verdicts: Verdicts::new(),
            calls: JoinSet::new(),
            memory_unwritten: false,
            trouble: None,
        })
    }

    fn client(&self, zone_plan: &SurvivorPlan) -> ZoneClient {
        ZoneClient::new(
            Arc::clone(&self.supervisor),
            self.zone.clone(),
            self.me.clone(),
            flight(zone_plan.interval_ms) * 2 / 3,
        )
    }

    async fn plan(
        &self,
        client: &ZoneClient,
        zone_plan: &SurvivorPlan,
    ) -> Result<Arc<ProtocolPlan>, Message> {
        let settle = client.settle().await.map_err(|error| error.to_message())?;
        let interval = Duration::from_millis(zone_plan.interval_ms);
        let timing = Timing {
            interval,
            quorum_delay: interval,
            settle,
            flight: flight(zone_plan.interval_ms),
        };
        let plan = ProtocolPlan::new(
            self.zone.clone(),
            zone_plan.revision,
            zone_plan.floor,
            zone_plan.rules.clone(),
            timing,
        );
        plan.map(Arc::new).map_err(|error| error.to_message())
    }

    /// Switches to a new configuration for failover without a quorum, and returns whether the heartbeat interval has
    /// changed. If the new configuration is invalid, the old one stays.
    async fn replan(&self, running: &mut RunningMachine, zone_plan: &Arc<SurvivorPlan>) -> bool {
        let before = running.reading.zone_plan.interval_ms;
        match self.plan(&running.client, zone_plan).await {
            Ok(plan) => {
                running.trouble = None;
                running.machine.set_plan(Arc::clone(&plan));
                running.reading = Arc::new(CurrentPlans { zone_plan: Arc::clone(zone_plan), plan });
                if before != zone_plan.interval_ms {
                    running.client = Arc::new(self.client(zone_plan));
                }
            }
            Err(trouble) => running.trouble = Some(trouble),
        }
        before != zone_plan.interval_ms
    }

    /// Passes an input to the state machine, and carries out the commands that it returns.
    async fn step(
        &self,
        running: &mut RunningMachine,
        input: Input,
        quorum: &watch::Receiver<Quorum>,
    ) {
        let orders = running.machine.step(monotonic_ms(), input);
        for order in orders {
            match order {
                Order::Remember(memory) => {
                    let written = self.memory.write(memory).await;
                    if let Err(error) = &written
                        && !running.memory_unwritten
                    {
                        tracing::error!(zone = %self.zone, %error,
                            "survivor memory cannot be written, so survivor mode is paused");
                    }
                    running.memory_unwritten = written.is_err();
                }
                // Make no provider calls while the state file cannot be written. The failover logic copes with a
                // skipped call as it does with a call that never gets a reply.
                _ if running.memory_unwritten => {}
                order => self.begin_call(running, order, quorum),
            }
        }
    }

    fn begin_call(
        &self,
        running: &mut RunningMachine,
        order: Order,
        quorum: &watch::Receiver<Quorum>,
    ) {
        let (client, reading) = (Arc::clone(&running.client), Arc::clone(&running.reading));
        let zone = self.zone.clone();
        match order {
            Order::Read { id } => running.calls.spawn(async move {
                let read = client.read(&reading).await;
                let read = read.inspect_err(|error| {
                    tracing::warn!(%zone, %error, "survivor mode: the zone could not be read");
                });
                Input::Read(id, read.ok())
            }),
            Order::Publish { id, name, text, not_after_ms } => running.calls.spawn(async move {
                let answer = client.set_value(&name, Some(&text), not_after_ms).await;
                Input::Answered(id, answer)
            }),
            Order::Withdraw { id, name, not_after_ms } => running.calls.spawn(async move {
                Input::Answered(id, client.set_value(&name, None, not_after_ms).await)
            }),
            Order::Point { id, lines, not_after_ms } => {
                let quorum = quorum.clone();
                running.calls.spawn(async move {
                    let answer = client.point(&reading, &lines, not_after_ms, &quorum).await;
                    Input::Answered(id, answer)
                })
            }
            Order::HandBack(actions) => {
                let store = self.supervisor.store.clone();
                running.calls.spawn(async move {
                    merge_actions(&store, &zone, &actions, &reading.zone_plan).await;
                    Input::Merged(actions)
                })
            }
            Order::Remember(_) => return,
        };
    }

    /// Whether each site can serve its DNS lines, judged only by this member's own health checks.
    fn verdicts(&self, plan: &SurvivorPlan) -> Verdicts {
        let checks = OwnChecks::of(&self.supervisor);
        let mut verdicts = Verdicts::new();
        for rule in &plan.rules {
            for name in rule.sites() {
                let key = (name.clone(), Arc::clone(&rule.key.service), rule.key.family);
                verdicts.insert(key, checks.verdict(name, &rule.key));
            }
        }
        verdicts
    }

    fn publish_state(&self, running: &RunningMachine, quorum: Quorum) {
        let now_ms = monotonic_ms();
        let plan = &running.reading.zone_plan;
        let keys = || plan.rules.iter().map(|rule| &rule.key);
        let machine = &running.machine;
        let free = keys().filter(|key| machine.is_free(key, now_ms)).cloned();
        let clear = keys().filter(|key| machine.group_may_move(key, now_ms)).cloned();
        let status = machine.status(now_ms);
        let (held, wanted) = (status.held.len(), status.wanted.len());
        self.supervisor.meter.survives(&self.zone, held, wanted);
        let state = LocalState {
            at_ms: now_ms,
            free: free.collect(),
            clear: clear.collect(),
            status,
            error: running.trouble.clone(),
            ..self.blank(plan, quorum)
        };
        self.publish(state);
    }

    /// Publishes why DNS failover without a Raft quorum could not start for the zone. In that state, this member cannot
    /// have moved any ISP line to its own site. So it need not block the leader's failovers.
    fn publish_trouble(&self, plan: &SurvivorPlan, quorum: Quorum, trouble: Message) {
        tracing::warn!(zone = %self.zone, trouble = trouble.as_str(), "survivor mode cannot work");
        let former_life = flight(plan.interval_ms) * 5 / 4;
        let lives = Duration::from_millis(monotonic_ms() - self.started_ms);
        let is_over = lives > former_life;
        let keys = plan.rules.iter().map(|rule| rule.key.clone());
        let state = LocalState {
            free: keys.filter(|_| is_over && quorum != Quorum::Lost).collect(),
            for_ms: 2 * u64::try_from(RETRY.as_millis()).unwrap_or(u64::MAX),
            error: Some(trouble),
            ..self.blank(plan, quorum)
        };
        self.publish(state);
    }

    fn publish(&self, state: LocalState) {
        let mut zones = self.supervisor.zones.lock();
        zones.insert(self.zone.clone(), state);
    }

    fn blank(&self, plan: &SurvivorPlan, quorum: Quorum) -> LocalState {
        let code = plan.codes.get(&self.me).cloned();
        let flight = flight(plan.interval_ms).as_millis();
        LocalState {
            at_ms: monotonic_ms(),
            for_ms: u64::try_from(flight).unwrap_or(u64::MAX),
            site: code.map_or_else(|| self.me.to_string(), |code| code.to_string()),
            interval_ms: plan.interval_ms,
            quorum,
            free: BTreeSet::new(),
            clear: BTreeSet::new(),
            status: SurvivorStatus::default(),
            error: None,
            left_out: plan.left_out.clone(),
        }
    }
}

fn flight(interval_ms: u64) -> Duration {
    Duration::from_millis(interval_ms) / FLIGHTS
}
