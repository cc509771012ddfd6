//! The client at work during a move. It overwrites keys, and reads each together with a key that does not exist, which
//! gets `TRYAGAIN` in an open slot.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use portolan_tests::{RedisServer, RespClient, hash_slot};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::VALUE_BYTES;

const PAUSE: Duration = Duration::from_millis(1);

/// What the client has met.
#[derive(Debug, Default)]
pub(super) struct Experience {
    /// The longest time until a write was acknowledged, with its redirections and repetitions.
    pub(super) longest_stall_ms: f64,
    /// How many reads were refused. They are not repeated.
    pub(super) try_again: u64,
}

pub(super) struct Worker(CancellationToken, JoinHandle<Experience>);

impl Worker {
    pub(super) async fn start(servers: &[RedisServer], keys: usize, rests: bool) -> Self {
        let (mut router, stop) = (Router::default(), CancellationToken::new());
        for server in servers {
            router.servers.push((server.addr(), server.client().await));
        }
        let (stopped, value) = (stop.clone(), "w".repeat(VALUE_BYTES));
        let work = async move {
            let mut met = Experience::default();
            while !stopped.is_cancelled() {
                let (key, began) = (key(rand::random_range(0..keys)), Instant::now());
                while !router.is_served(&["SET", &key, &value]).await {
                    sleep(PAUSE).await;
                }
                met.longest_stall_ms =
                    met.longest_stall_ms.max(began.elapsed().as_secs_f64() * 1e3);
                met.try_again += u64::from(
                    !router.is_served(&["MGET", &key, &format!("{{{key}}}absent")]).await,
                );
                if rests {
                    sleep(PAUSE).await;
                }
            }
            met
        };
        Self(stop, tokio::spawn(work))
    }

    pub(super) async fn stop(self) -> Experience {
        self.0.cancel();
        self.1.await.expect("the client works")
    }
}

pub(super) fn key(number: usize) -> String {
    format!("key:{number}")
}

#[derive(Default)]
struct Router {
    servers: Vec<(String, RespClient)>,
    /// The index of each slot's server, as far as it is known.
    owners: HashMap<u16, usize>,
}

impl Router {
    /// Follows redirections. Returns false if the command gets `TRYAGAIN`.
    async fn is_served(&mut self, command: &[&str]) -> bool {
        let slot = hash_slot(command[1].as_bytes());
        let mut at = self.owners.get(&slot).copied().unwrap_or(0);
        loop {
            let reply = self.servers[at].1.call(command).await;
            let words = Vec::from_iter(reply.error().unwrap_or_default().split(' '));
            let (kind, addr) = match words[..] {
                [""] => return true,
                ["TRYAGAIN", ..] => return false,
                [kind @ ("MOVED" | "ASK"), _, addr] => (kind, addr),
                _ => panic!("{command:?}: {reply:?}"),
            };
            at = self.servers.iter().position(|it| it.0 == addr).expect("one of the servers");
            match kind {
                "ASK" => drop(self.servers[at].1.call(&["ASKING"]).await),
                _ => drop(self.owners.insert(slot, at)),
            }
        }
    }
}
