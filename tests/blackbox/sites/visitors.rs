//! Clients of a web site. They ask their resolver before each request, and try nothing twice.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use portolan_tests::{Client, Site, TwoSites, eventually, resolve};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

const PAUSE: Duration = Duration::from_millis(150);

pub(super) struct Visitor {
    who: String,
    /// The site that has served each request, or why none has.
    visits: Arc<Mutex<Vec<Result<String, String>>>>,
    _task: AbortOnDropHandle<()>,
}

impl Visitor {
    pub(super) fn start(sites: &TwoSites, resolver: SocketAddr, name: &'static str) -> Self {
        let servers = Site::ALL.map(|site| sites.web_address(site));
        let visits = Arc::new(Mutex::new(vec![]));
        let shared = Arc::clone(&visits);
        let task = tokio::spawn(async move {
            loop {
                let outcome = visit(resolver, name, servers).await;
                shared.lock().unwrap().push(outcome);
                sleep(PAUSE).await;
            }
        });
        Self {
            who: format!("the client of {name} behind {resolver}"),
            visits,
            _task: AbortOnDropHandle::new(task),
        }
    }

    /// The number of its requests so far. None may have failed.
    pub(super) fn requests(&self) -> usize {
        let visits = self.visits.lock().unwrap().clone();
        let failures = Vec::from_iter(visits.iter().filter(|it| it.is_err()));
        assert!(failures.is_empty(), "{}: {failures:?}", self.who);
        visits.len()
    }

    /// The very next request that it begins must be served by this site.
    pub(super) async fn is_served_by(&self, site: Site) {
        let next = self.requests() + 1;
        eventually("a client is served", async || {
            (self.requests() > next).then_some(()).ok_or(&self.who)
        })
        .await;
        let page = self.visits.lock().unwrap()[next].clone();
        assert_eq!(page.as_deref(), Ok(site.code()), "{}", self.who);
    }
}

pub(super) async fn visit(
    resolver: SocketAddr,
    name: &str,
    servers: [SocketAddr; 2],
) -> Result<String, String> {
    let address = resolve(resolver, name).await?;
    let server = servers.iter().find(|it| it.ip() == address);
    let server = server.ok_or_else(|| format!("{address} is no site"))?;
    let reply = Client::new(server.to_string()).send("GET", "/", &[], "").await?;
    match reply.status {
        200 => Ok(reply.body),
        status => Err(format!("{server} answers {status}")),
    }
}
