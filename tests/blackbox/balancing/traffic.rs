//! A client that sends commands for some keys at fixed rates, and follows their slots.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_tests::{Resp, RespClient};
use tokio::task::JoinHandle;
use tokio::time::{Instant, interval};

const TICK: Duration = Duration::from_millis(10);

/// What is sent for a key.
#[derive(Clone, Copy)]
pub(super) enum Command {
    Get,
    /// A script that takes some tens of microseconds, far more than the resolution of the server's clock.
    Costly,
}

/// Keys with their commands per second.
pub(super) type Rates = Vec<(String, f64)>;

pub(super) struct Traffic {
    rates: Arc<Mutex<Rates>>,
    task: JoinHandle<()>,
}

impl Traffic {
    /// Starts to send. `first` is the address at which it tries every key first.
    pub(super) fn start(first: String, command: Command, rates: Rates) -> Self {
        let rates = Arc::new(Mutex::new(rates));
        Self { task: tokio::spawn(send(first, command, Arc::clone(&rates))), rates }
    }

    pub(super) fn change(&self, rates: Rates) {
        *self.rates.lock() = rates;
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn send(first: String, command: Command, rates: Arc<Mutex<Rates>>) {
    let (mut owners, mut clients) = (BTreeMap::<String, String>::new(), BTreeMap::new());
    let (start, mut ticks, mut sent_until) = (Instant::now(), interval(TICK), 0.0);
    loop {
        ticks.tick().await;
        let now = start.elapsed().as_secs_f64();
        let mut due: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (number, (key, rate)) in rates.lock().iter().enumerate() {
            // The phase keeps slow keys from all being due at once.
            let count_by = |time: f64| (time * rate + number as f64 * 0.618) as usize;
            let keys = std::iter::repeat_n(key.clone(), count_by(now) - count_by(sent_until));
            due.entry(owners.get(key).unwrap_or(&first).clone()).or_default().extend(keys);
        }
        sent_until = now;
        for (addr, keys) in due.into_iter().filter(|(_, keys)| !keys.is_empty()) {
            if !clients.contains_key(&addr) {
                clients.insert(addr.clone(), RespClient::connect(&addr).await.unwrap());
            }
            let commands = Vec::from_iter(keys.iter().map(|key| match command {
                Command::Get => vec!["GET", key],
                Command::Costly => vec!["EVAL", "for _ = 1, 10000 do end", "1", key],
            }));
            let replies = pipeline(clients.get_mut(&addr).unwrap(), &commands).await;
            for (key, reply) in keys.iter().zip(replies) {
                if let Resp::Error(error) = reply
                    && let ["MOVED", _, owner] = Vec::from_iter(error.split(' '))[..]
                {
                    owners.insert(key.clone(), owner.to_owned());
                }
            }
        }
    }
}

/// Sends commands at once, and returns their replies.
pub(super) async fn pipeline(client: &mut RespClient, commands: &[Vec<&str>]) -> Vec<Resp> {
    client.send_all(&Vec::from_iter(commands.iter().map(Vec::as_slice))).await.unwrap();
    let mut replies = vec![];
    for _ in commands {
        replies.push(client.receive().await.unwrap());
    }
    replies
}
