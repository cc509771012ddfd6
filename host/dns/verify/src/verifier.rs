//! Asks the servers of a zone for some of its names, at a limited rate.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use portolan_consensus::Member;
use portolan_dns::{DomainName, Family, LineCode, ZoneName};
use portolan_networks::LineTable;
use portolan_outbound::PrivateNetworks;
use portolan_types::Message;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use crate::addresses::Expected;
use crate::clients::{self, Client};
use crate::compare::{Exchange, compare, lines};
use crate::host_answer::HostAnswer;
use crate::members::OwnServer;
use crate::network::Network;
use crate::options::VerifyOptions;
use crate::query::AddressQuery;
use crate::report::NameReport;
use crate::servers::{Delegate, NameServers, Server, Servers, ZoneSetup};

/// How many name servers are queried, or zones looked up, at the same time. Each takes a socket or a few.
const AT_ONCE: usize = 32;
/// How much faster than routine queries the urgent ones may be sent.
const URGENT_FACTOR: u32 = 10;
/// How many names are queried in one batch while a caller waits for the result. The rate limit is applied between
/// batches.
const PACED_NAMES: usize = 100;

/// Verifies names at their name servers. One verifier serves all zones, which share its query rate limit.
pub struct Verifier {
    servers: Arc<dyn NameServers>,
    options: VerifyOptions,
    imported: Option<watch::Receiver<Arc<LineTable>>>,
    sockets: Semaphore,
    /// When the next routine query and the next urgent one may be sent.
    turns: Mutex<[Instant; 2]>,
}

impl Verifier {
    /// A verifier that asks these servers.
    pub fn new(servers: Arc<dyn NameServers>, options: VerifyOptions) -> Self {
        Self {
            servers,
            options,
            imported: None,
            sockets: Semaphore::new(AT_ONCE),
            turns: Mutex::new([Instant::now(); 2]),
        }
    }

    /// Creates a verifier that queries real name servers, and forwards other members' queries to this member's own
    /// server. `private_networks` are those that the member's checks may reach; all if there is no list.
    pub fn on_network(
        member: Member,
        own: Option<OwnServer>,
        options: VerifyOptions,
        private_networks: PrivateNetworks,
    ) -> Self {
        let network = Network::new(member, own, &options, private_networks);
        Self::new(Arc::new(network), options)
    }

    /// Makes the verifier also take the client subnets for its queries from the imported data that assigns IP networks
    /// to ISP lines.
    #[must_use]
    pub fn with_imported_lines(self, imported: watch::Receiver<Arc<LineTable>>) -> Self {
        let imported = Some(imported);
        Self { imported, ..self }
    }

    pub fn options(&self) -> &VerifyOptions {
        &self.options
    }

    /// Finds the name servers of a zone, with the client subnets to query them with.
    pub async fn find(&self, setup: &ZoneSetup<'_>) -> Servers {
        let _socket = self.sockets.acquire().await;
        let mut found = self.servers.find(setup).await;
        if let Some(imported) = &self.imported {
            clients::add_imported(&mut found, setup, &imported.borrow());
        }
        found
    }

    /// The addresses of a site's host name. The error says why they are not known.
    pub async fn resolve(
        &self,
        host: &DomainName,
        family: Family,
        allow_private: bool,
    ) -> Result<HostAnswer, Message> {
        let _socket = self.sockets.acquire().await;
        let answer = self.servers.resolve(host, family, allow_private).await;
        answer.map_err(|it| it.0)
    }

    /// The name servers that a zone is delegated to. The error says why they are not known.
    pub async fn delegation(&self, zone: &ZoneName) -> Result<Vec<Delegate>, Message> {
        let _socket = self.sockets.acquire().await;
        self.servers.delegation(zone).await.map_err(|it| it.0)
    }

    /// How long these name servers may give answers that differ from the desired records before that is reported. It
    /// includes `settle`, the time that the provider needs to apply a change.
    pub fn grace(&self, servers: &Servers, settle: Duration) -> Duration {
        let grace_ms = match servers.servers.iter().any(|server| server.is_delegated) {
            true => self.options.propagation_ms.max(self.options.grace_ms),
            false => self.options.grace_ms,
        };
        settle + Duration::from_millis(grace_ms)
    }

    /// Queries all name servers for these names. Returns one report per name, and the earliest time at which the query
    /// rate limit allows the next call. Urgent and routine calls (`is_urgent`) are limited separately.
    pub async fn verify(
        &self,
        servers: &Servers,
        names: &[Expected],
        is_urgent: bool,
    ) -> (Vec<NameReport>, Instant) {
        let (reports, queries) = self.reports(servers, names).await;
        (reports, self.next_turn(queries, is_urgent))
    }

    /// Queries all name servers for these names right away, several at a time, because a caller is waiting. The queries
    /// are rate-limited only if a server is listed in the zone's NS records. Such a server may belong to a DNS vendor.
    pub async fn verify_now(&self, servers: &Servers, names: &[Expected]) -> Vec<NameReport> {
        let is_paced = servers.servers.iter().any(|server| server.is_delegated);
        let size = if is_paced { PACED_NAMES } else { usize::MAX };
        let (mut all, mut turn) = (Vec::new(), Instant::now());
        for batch in names.chunks(size) {
            tokio::time::sleep_until(turn).await;
            let parts = batch.chunks(batch.len().div_ceil(AT_ONCE / 2));
            for (reports, queries) in join_all(parts.map(|it| self.reports(servers, it))).await {
                all.extend(reports);
                if is_paced {
                    turn = self.next_turn(queries, true);
                }
            }
        }
        all
    }

    /// Queries all name servers for these names. Returns a report for each name, and the number of queries.
    async fn reports(&self, servers: &Servers, names: &[Expected]) -> (Vec<NameReport>, usize) {
        let each = servers.servers.iter();
        let each = join_all(each.map(|server| self.ask(server, servers, names))).await;
        let mut by_name: Vec<Vec<Exchange<'_>>> = names.iter().map(|_| Vec::new()).collect();
        for (index, asked) in each.into_iter().flatten() {
            by_name[index].push(asked);
        }
        // Count at least one query per name, so that names without a server to query are rate-limited too.
        let queries: usize = by_name.iter().map(|asked| asked.len().max(1)).sum();
        let reports = names.iter().zip(&by_name);
        let reports = reports.map(|(expected, asked)| compare(expected, servers, asked));
        (reports.collect(), queries)
    }

    /// Sends all queries for these names to one name server, and returns each exchange with the index of its name.
    /// After the server's first failure, the remaining queries fail at once.
    async fn ask<'a>(
        &self,
        server: &'a Server,
        servers: &Servers,
        names: &[Expected],
    ) -> Vec<(usize, Exchange<'a>)> {
        let _socket = self.sockets.acquire().await;
        let (mut all, mut failure) = (Vec::new(), None);
        for (index, expected) in names.iter().enumerate() {
            let asked = lines(expected, servers);
            for (family, line) in asked.clone() {
                let has_set = |other: &LineCode| asked.contains(&(family, other.clone()));
                let nested = || clients::within(&server.clients, &line, has_set);
                let Some(client) = client(server, &line).or_else(nested) else {
                    continue;
                };
                let question =
                    AddressQuery { name: expected.name.clone(), family, subnet: client.subnet };
                let reply = match failure.take() {
                    Some(why) => Err(why),
                    None => self.servers.ask(server, &question).await.map_err(|it| it.0),
                };
                failure = reply.as_ref().err().cloned();
                let asked = Exchange { server, family, line, client, reply };
                all.push((index, asked));
            }
        }
        all
    }

    fn next_turn(&self, queries: usize, is_urgent: bool) -> Instant {
        let factor = if is_urgent { URGENT_FACTOR } else { 1 };
        let each = Duration::from_secs(1) / self.options.queries_per_second.max(1) / factor;
        let turn = &mut self.turns.lock()[usize::from(is_urgent)];
        *turn = Instant::now().max(*turn) + each * u32::try_from(queries).unwrap_or(u32::MAX);
        *turn
    }
}

/// The client subnet with which to query a name server for an ISP line's answers. For the line `default`, a query
/// without a subnet will do.
fn client(server: &Server, line: &LineCode) -> Option<Client> {
    let known = server.clients.get(line).copied();
    known.or_else(|| line.is_default().then(Client::default))
}
