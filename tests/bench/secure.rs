//! What TLS and tokens cost: writes and reads on kept connections, and many clients that connect at once.
//!
//! Four groups of three take turns: etcd and Portolan in clear, and both over TLS. All of them are on loopback,
//! so that nothing but TLS and tokens differs. With `access.required`, members of Portolan speak TLS with one
//! another there, too. The load generator shares the cores with the servers: what it spends on TLS counts against
//! them.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use portolan_tests::{Connection, Endpoint};
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::rounds::{Contender, PAUSE, Row, in_turns};
use crate::system::{Name, Operation, System};
use crate::{Arguments, SETTLE, median, progress};

const CLIENTS: usize = 64;
/// New connections in each round.
const CONNECTIONS: u64 = 1_000;

/// What was measured in clear and over TLS.
#[derive(Debug, Serialize)]
pub(crate) struct Secure {
    /// Writes and reads. The systems are etcd and Portolan in clear, then both over TLS.
    pub(crate) rows: Vec<Row>,
    /// etcd's and Portolan's.
    pub(crate) storms: Vec<Storm>,
}

/// New connections over TLS, each with one request, as fast as the clients can open them.
#[derive(Debug, Serialize)]
pub(crate) struct Storm {
    pub(crate) system: &'static str,
    /// In each round.
    pub(crate) connections: u64,
    /// From the first connection to the last response, in each round.
    pub(crate) all_s: Vec<f64>,
    /// CPU seconds of all members, in each round.
    pub(crate) all_cpu_s: Vec<f64>,
    /// Why connections or requests failed.
    pub(crate) failures: Vec<String>,
}

pub(crate) async fn measure(directory: &Path, arguments: &Arguments) -> Secure {
    progress("starting groups in clear and over TLS");
    let mut systems = vec![];
    for is_secure in [false, true] {
        for name in [Name::Etcd, Name::Portolan] {
            systems.push(System::start(name, is_secure, directory).await);
        }
    }
    for system in &systems {
        progress(&format!("loading {} keys into {}", arguments.keys, system.name()));
        system.load(0..arguments.keys).await;
    }
    sleep(SETTLE).await;

    let contenders = Vec::from_iter(systems.iter().map(Contender::Usual));
    let mut rows = vec![];
    for operation in [Operation::Write, Operation::Read] {
        rows.push(in_turns(&contenders, operation, CLIENTS, arguments).await);
    }

    progress(&format!("{CONNECTIONS} new connections over TLS"));
    let over_tls = &systems[2..];
    let mut storms: Vec<Storm> = over_tls.iter().map(Storm::expected).collect();
    for _ in 0..arguments.rounds {
        for (system, storm) in over_tls.iter().zip(&mut storms) {
            storm.measure(system, arguments.keys).await;
            sleep(PAUSE).await;
        }
    }
    Secure { rows, storms }
}

impl Storm {
    fn expected(system: &System) -> Self {
        Self {
            system: system.name(),
            connections: CONNECTIONS,
            all_s: vec![],
            all_cpu_s: vec![],
            failures: vec![],
        }
    }

    /// One round.
    async fn measure(&mut self, system: &System, keys: u64) {
        let leader = system.endpoint(system.leader().await);
        let make = Arc::new(system.requests(Operation::Read, &leader));
        let opened = Arc::new(AtomicU64::new(0));
        let mut clients = JoinSet::new();
        let (start, cpu_before) = (Instant::now(), system.cpu_seconds());
        for _ in 0..CLIENTS {
            let (leader, make, opened) = (leader.clone(), Arc::clone(&make), Arc::clone(&opened));
            clients.spawn(async move {
                let mut failures = vec![];
                loop {
                    let number = opened.fetch_add(1, Ordering::Relaxed);
                    if number >= CONNECTIONS {
                        return failures;
                    }
                    let request = make(number % keys);
                    failures.extend(ask_once(&leader, &request).await.err());
                }
            });
        }
        while let Some(failures) = clients.join_next().await {
            self.failures.extend(failures.expect("a client panicked"));
        }
        self.all_s.push(start.elapsed().as_secs_f64());
        self.all_cpu_s.push(system.cpu_seconds() - cpu_before);
    }

    /// The median of the rounds.
    pub(crate) fn seconds(&self) -> f64 {
        median(self.all_s.clone())
    }

    /// The median of the rounds.
    pub(crate) fn cpu_seconds(&self) -> f64 {
        median(self.all_cpu_s.clone())
    }
}

/// Sends one request on a new connection.
async fn ask_once(endpoint: &Endpoint, request: &[u8]) -> Result<(), String> {
    let told = |error: io::Error| error.to_string();
    let mut connection = Connection::open(endpoint).await.map_err(told)?;
    let (status, body) = connection.round_trip(request).await.map_err(told)?;
    match status {
        200 => Ok(()),
        _ => Err(format!("{status} {}", String::from_utf8_lossy(body))),
    }
}
