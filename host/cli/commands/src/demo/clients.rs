//! The demo's simulated clients and their counters. Like real clients, they learn of a failover only from DNS and the
//! Sentinel port.

mod visitor;
mod writer;

use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, mem};

use parking_lot::Mutex;
use serde::Serialize;
use tokio::task::JoinSet;

pub(crate) use self::writer::connect;
use crate::demo::layout::{LINES, Location, Ports};
use crate::demo::screen::{ScreenEvent, Tone};

/// How long a client waits for a server's answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The totals of requests and writes over all simulated clients.
#[derive(Clone, Copy, Default, Serialize)]
pub(crate) struct Counts {
    requests: u64,
    /// The number of failed requests. Requests are not retried.
    failed: u64,
    /// Acknowledged writes; none without a database.
    writes: Option<u64>,
    /// The number of acknowledged writes that were later missing on the master.
    lost: u64,
}

impl Counts {
    pub(crate) fn since(self, earlier: Self) -> Self {
        Self {
            requests: self.requests - earlier.requests,
            failed: self.failed - earlier.failed,
            writes: self.writes.map(|it| it - earlier.writes.unwrap_or(0)),
            lost: self.lost - earlier.lost,
        }
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} requests failed", self.failed, self.requests)?;
        match self.writes {
            Some(writes) => write!(f, ", {} of {writes} acknowledged writes lost", self.lost),
            None => Ok(()),
        }
    }
}

/// The site that the requests of one of the demo's clients currently reach.
#[derive(Clone)]
pub(crate) struct Route {
    /// The ISP line of a web client; none for the client that writes to the database.
    pub(crate) line: Option<&'static str>,
    /// The site that answered the client's last request; none if that request failed.
    pub(crate) site: Option<Location>,
    pub(crate) last_success: Option<Instant>,
}

impl Route {
    pub(crate) fn name(&self) -> String {
        self.line.map_or("writes".to_owned(), |line| format!("requests from {line}"))
    }
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.site {
            Some(site) => write!(f, "{} go to {site}", self.name()),
            None => write!(f, "{} fail", self.name()),
        }
    }
}

/// The demo's simulated clients: a web client for each ISP line, and a client that writes to the database.
pub(crate) struct Clients {
    counts: Mutex<Counts>,
    routes: Mutex<Vec<Route>>,
    /// The clients' events that have not been printed yet.
    entries: Mutex<Vec<ScreenEvent>>,
}

impl Clients {
    pub(crate) fn start(ports: Ports, has_database: bool, tasks: &mut JoinSet<()>) -> Arc<Self> {
        let lines = LINES.iter().map(|it| Some(it.code)).chain(has_database.then_some(None));
        let routes = lines.map(|line| Route { line, site: None, last_success: None });
        let clients = Arc::new(Self {
            counts: Mutex::default(),
            routes: Mutex::new(routes.collect()),
            entries: Mutex::default(),
        });
        for line in LINES {
            tasks.spawn(visitor::run(line, ports, Arc::clone(&clients)));
        }
        if has_database {
            tasks.spawn(writer::run(ports, Arc::clone(&clients)));
        }
        clients
    }

    pub(crate) fn counts(&self) -> Counts {
        *self.counts.lock()
    }

    pub(crate) fn routes(&self) -> Vec<Route> {
        self.routes.lock().clone()
    }

    pub(crate) fn take_entries(&self) -> Vec<ScreenEvent> {
        mem::take(&mut self.entries.lock())
    }

    /// Notes which site has answered a client, if any.
    fn record(&self, line: Option<&str>, site: Option<Location>) {
        let mut routes = self.routes.lock();
        let Some(route) = routes.iter_mut().find(|it| it.line == line) else {
            return;
        };
        let before = mem::replace(&mut route.site, site);
        let gap = route.last_success.map_or(0.0, |it| it.elapsed().as_secs_f64());
        match site {
            _ if site == before => {}
            None => self.report(Tone::Bad, route.to_string()),
            Some(_) if before.is_some() && line.is_some() => {
                self.report(Tone::Good, route.to_string())
            }
            Some(_) => self.report(Tone::Good, format!("{route}, after a gap of {gap:.2} s")),
        }
        if site.is_some() {
            route.last_success = Some(Instant::now());
        }
    }

    fn report(&self, tone: Tone, text: String) {
        self.entries.lock().push(ScreenEvent::now("clients", tone, text));
    }
}
