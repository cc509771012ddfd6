//! A simulated web client on one ISP line: it resolves the demo's domain name, caches the answer for its TTL, and
//! requests the page.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use axum::body::{Body, to_bytes};
use hickory_proto::op::{Edns, Message, Query};
use hickory_proto::rr::rdata::opt::EdnsOption;
use hickory_proto::rr::{Name, RData, RecordType};
use http::{Request, header};
use ipnet::IpNet;
use tokio::time::{sleep, timeout};

use super::{Clients, TIMEOUT};
use crate::demo::layout::{DOMAIN, IspLine, LOCATIONS, Location, Port, Ports};
use crate::demo::web;

const PAUSE: Duration = Duration::from_millis(50);
/// How long to wait for a name server before asking the next one.
const DNS_TIMEOUT: Duration = Duration::from_secs(1);
/// The size limit, in bytes, of a web page that a demo client fetches. The page contains only the name of the site that
/// served it.
const MAX_PAGE: usize = 64;

pub(super) async fn run(line: IspLine, ports: Ports, clients: Arc<Clients>) {
    let servers = LOCATIONS.map(|it| ports.at(it, Port::Dns));
    let mut resolver = Resolver { line, servers, cached: None };
    // Start counting requests only once the demo's domain name resolves.
    while resolver.resolve().await.is_none() {
        sleep(PAUSE).await;
    }
    loop {
        let site = timeout(TIMEOUT, visit(&mut resolver, ports)).await.ok().and_then(Result::ok);
        {
            let mut counts = clients.counts.lock();
            counts.requests += 1;
            counts.failed += u64::from(site.is_none());
        }
        clients.record(Some(line.code), site);
        sleep(PAUSE).await;
    }
}

/// Requests the demo's web page, and returns the site that served it.
async fn visit(resolver: &mut Resolver, ports: Ports) -> anyhow::Result<Location> {
    let ip = resolver.resolve().await.context("the name does not resolve")?;
    let request = Request::get("/").header(header::HOST, DOMAIN).body(Body::empty())?;
    let response = web::send((ip, ports.number(Port::Web)).into(), request).await?;
    let page = to_bytes(response.into_body(), MAX_PAGE).await?;
    Location::site(str::from_utf8(&page)?.trim()).context("the page names no site")
}

struct Resolver {
    line: IspLine,
    /// The name servers, with the one that answered last in front.
    servers: [SocketAddr; 3],
    /// The last DNS answer and its expiry. A failed HTTP request does not evict it early.
    cached: Option<(Ipv4Addr, Instant)>,
}

impl Resolver {
    async fn resolve(&mut self) -> Option<Ipv4Addr> {
        if let Some((ip, _)) = self.cached.filter(|(_, expiry)| Instant::now() < *expiry) {
            return Some(ip);
        }
        for _ in 0..self.servers.len() {
            if let Ok((ip, ttl)) = self.ask(self.servers[0]).await {
                self.cached = Some((ip, Instant::now() + ttl));
                return Some(ip);
            }
            self.servers.rotate_left(1);
        }
        None
    }

    async fn ask(&self, server: SocketAddr) -> anyhow::Result<(Ipv4Addr, Duration)> {
        let subnet: IpNet = self.line.subnet.parse()?;
        let mut edns = Edns::new();
        edns.options_mut().insert(EdnsOption::Subnet(subnet.into()));
        let name = Name::from_ascii(format!("{DOMAIN}."))?;
        let mut query = Message::query();
        query.add_query(Query::query(name, RecordType::A)).set_edns(edns);
        let response = portolan_outbound::exchange(server, &query, DNS_TIMEOUT)
            .await
            .map_err(|reason| anyhow!(reason))?;
        let answer = response.answers.iter().find_map(|record| match &record.data {
            RData::A(address) => Some((address.0, Duration::from_secs(record.ttl.into()))),
            _ => None,
        });
        answer.context("the answer has no address")
    }
}
