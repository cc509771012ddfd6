//! Clients that write, delete and read through all members, and record the outcomes.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use portolan_tests::{Client, Reply, Rng, eventually};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::history::{ABSENT, Deed, Moment, Operation, Outcome, Value};

/// How many keys are in use at the same time.
const KEYS: u64 = 6;
/// After so many requests clients go on to other keys: the search for an explanation grows with a
/// key's history.
const REQUESTS_PER_GENERATION: u64 = 300;
/// Between two requests of a client, so that a schedule is not all load.
const PAUSE: Duration = Duration::from_millis(4);
/// After an error: a group without a leader answers fast.
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(30);

/// The addresses of the members, by place; one changes when its member is replaced.
#[derive(Debug, Clone, Default)]
pub(crate) struct Addresses(Arc<Mutex<Vec<String>>>);

impl Addresses {
    pub(crate) fn set(&self, place: usize, address: String) {
        let mut addresses = self.0.lock().expect("no holder panics");
        if addresses.len() <= place {
            addresses.resize(place + 1, String::new());
        }
        addresses[place] = address;
    }

    pub(crate) fn client(&self, place: usize) -> Client {
        Client::new(self.0.lock().expect("no holder panics")[place].clone())
    }

    /// The answer of the member whose turn it is, if one comes soon.
    pub(crate) async fn ask(
        &self,
        turn: usize,
        method: &str,
        path: &str,
        body: &str,
    ) -> Option<Reply> {
        let client = self.client(turn % self.len());
        let answer = client.send(method, path, &[], body.to_owned());
        timeout(Duration::from_secs(2), answer).await.ok()?.ok()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.lock().expect("no holder panics").len()
    }
}

/// What all clients share.
#[derive(Debug, Clone)]
struct Shared {
    members: Addresses,
    /// Counts requests and answers: the one clock of all clients.
    clock: Arc<AtomicU64>,
    /// Counts writes: each has a value of its own.
    values: Arc<AtomicU64>,
    acknowledged: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
}

impl Shared {
    fn now(&self) -> Moment {
        self.clock.fetch_add(1, Ordering::SeqCst)
    }
}

/// Clients that run until they are stopped.
pub(crate) struct Clients {
    shared: Shared,
    tasks: JoinSet<Vec<Operation>>,
}

impl Clients {
    /// Starts this many clients; the seed decides what they request, and from which member.
    pub(crate) fn start(count: u64, seed: u64, members: &Addresses) -> Self {
        let shared = Shared {
            members: members.clone(),
            clock: Arc::default(),
            values: Arc::new(AtomicU64::new(ABSENT + 1)),
            acknowledged: Arc::default(),
            stop: Arc::default(),
        };
        let mut tasks = JoinSet::new();
        for number in 0..count {
            let rng = Rng::new(seed.wrapping_mul(1_000).wrapping_add(number));
            tasks.spawn(run(shared.clone(), rng));
        }
        Self { shared, tasks }
    }

    /// Waits until this many more writes are acknowledged.
    pub(crate) async fn go_on_for(&self, count: u64) {
        let acknowledged = || self.shared.acknowledged.load(Ordering::SeqCst);
        let goal = acknowledged() + count;
        eventually("the group takes writes", async || match acknowledged() {
            now if now >= goal => Ok(()),
            now => Err(format!("{} more are expected", goal - now)),
        })
        .await;
    }

    /// Stops the clients, reads every key once more through every member, and returns all operations and
    /// outcomes.
    pub(crate) async fn stop(mut self) -> Vec<Operation> {
        self.shared.stop.store(true, Ordering::SeqCst);
        let mut operations = Vec::new();
        while let Some(told) = self.tasks.join_next().await {
            operations.append(&mut told.expect("a client panicked"));
        }
        let mut keys: Vec<_> = operations.iter().map(|it| it.key.clone()).collect();
        keys.sort();
        keys.dedup();
        for place in 0..self.shared.members.len() {
            let client = self.shared.members.client(place);
            let sent = self.shared.now();
            let contents =
                eventually("a member shows everything", async || client.read_all().await);
            let contents = contents.await;
            let outcome = Outcome::Done(self.shared.now());
            let read = |key: &String| Operation {
                key: key.clone(),
                deed: Deed::Read(contents.get(key).map_or(ABSENT, |value| number(value))),
                sent,
                outcome,
                through: format!("place {place}, at the end"),
            };
            operations.extend(keys.iter().map(read));
        }
        operations
    }
}

async fn run(shared: Shared, mut rng: Rng) -> Vec<Operation> {
    let mut operations = Vec::new();
    while !shared.stop.load(Ordering::SeqCst) {
        let generation = shared.clock.load(Ordering::SeqCst) / (2 * REQUESTS_PER_GENERATION);
        // Now and then use an old key, to find writes that were lost long after they were acknowledged.
        let generation = match rng.below(10) {
            0 => rng.below(generation + 1),
            _ => generation,
        };
        let key = format!("{generation}/{}", rng.below(KEYS));
        let place = rng.below(shared.members.len() as u64) as usize;
        // A client that gives up leaves its request under way.
        let patience = match rng.below(16) {
            0 => rng.below(6_000),
            _ => 100 + rng.below(900),
        };
        let patience = Duration::from_millis(patience);
        let client = shared.members.client(place);

        let sent = shared.now();
        let (deed, outcome) = match rng.below(20) {
            0..10 => match timeout(patience, client.read(&key)).await {
                Ok(Ok(value)) => (Deed::Read(number(&value)), Outcome::Done(shared.now())),
                _ => {
                    sleep(PAUSE_AFTER_ERROR).await;
                    continue;
                }
            },
            choice => {
                let value = match choice {
                    10 => ABSENT,
                    _ => shared.values.fetch_add(1, Ordering::SeqCst),
                };
                let answer = timeout(patience, write(&client, &key, value)).await;
                let outcome = match answer {
                    Ok(Ok(reply)) => outcome(&reply, || shared.now()),
                    _ => Outcome::Unknown,
                };
                (Deed::Write(value), outcome)
            }
        };
        operations.push(Operation { key, deed, sent, outcome, through: format!("place {place}") });
        match (deed, outcome) {
            (Deed::Write(_), Outcome::Done(_)) => {
                shared.acknowledged.fetch_add(1, Ordering::SeqCst);
                sleep(PAUSE).await;
            }
            (_, Outcome::Done(_)) => sleep(PAUSE).await,
            _ => sleep(PAUSE_AFTER_ERROR).await,
        }
    }
    operations
}

async fn write(client: &Client, key: &str, value: Value) -> Result<Reply, String> {
    let body = match value {
        ABSENT => json!({"Del": {"key": key}}),
        value => json!({"Put": {"key": key, "value": value.to_string()}}),
    };
    client.send("POST", "/write", &[], body.to_string()).await
}

/// What a member's answer to a write means. An error that does not say that the write may have happened
/// says that it did not.
fn outcome(reply: &Reply, now: impl FnOnce() -> Moment) -> Outcome {
    match reply.status {
        200 => Outcome::Done(now()),
        _ if reply.complaint().contains("happened") => Outcome::Unknown,
        _ => Outcome::Refused,
    }
}

/// The write that a value came from.
fn number(value: &str) -> Value {
    match value {
        "" => ABSENT,
        value => {
            value.parse().unwrap_or_else(|_| panic!("a member shows {value:?}, which nobody wrote"))
        }
    }
}
