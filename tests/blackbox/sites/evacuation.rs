//! Two sites and a witness in network namespaces, 30 ms from one another. PowerDNS, the resolvers of two ISPs and all
//! clients are halfway between them. The east is evacuated and returns, while clients browse and write.

use std::collections::BTreeSet;
use std::env;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use portolan_tests::Site::{East, West};
use portolan_tests::{
    Database, Distance, Network, Port, PowerDns, PowerDnsOptions, Resolver, Setup, Site, TwoSites,
    Writers, ahead_of_other_tests, needs_kvrocks,
};
use serde_json::{Value, json};
use tokio::net::TcpStream;

use super::leader_kills::LeaderKills;
use super::visitors::Visitor;
use super::{CART, CONFIG, FOLLOWED, WRITE_INTERVAL, WWW, ZONE};

/// Between any two members.
const ROUND_TRIP: Duration = Duration::from_millis(30);
/// The hosts of the resolvers on the lines `default` and `CU`. The members have those before them.
const ISPS: [u8; 2] = [3, 4];
/// Longer than the steps that follow the last wait for it: without that wait, requests fail.
const TTL: u64 = 3;
/// On a busy machine, a short step may be over before the kill. Another round then aims only at such steps.
const MOST_ROUNDS: usize = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn evacuation_and_return_lose_no_write_and_no_request_even_if_each_step_loses_its_leader() {
    needs_kvrocks!();
    let mut shop = Shop::open().await;
    let writers = Writers::start(&shop.databases, WRITE_INTERVAL).await;

    shop.sites.lead_from(East).await;
    shop.there_and_back("data-first", &writers, None).await;

    let mut kills = LeaderKills::new(&shop.sites).await;
    for _ in 0..MOST_ROUNDS {
        shop.there_and_back("traffic-first", &writers, Some(&mut kills)).await;
        if kills.missed.is_empty() {
            break;
        }
    }
    assert_eq!(kills.missed, BTreeSet::new(), "no kill has hit these steps");

    let more = env::var("PORTOLAN_SITE_ROUNDS").map_or(0, |it| it.parse().unwrap());
    for order in ["data-first", "traffic-first"].iter().cycle().take(more) {
        let mut kills = LeaderKills::new(&shop.sites).await.at_any_moment();
        shop.there_and_back(order, &writers, Some(&mut kills)).await;
    }

    let requests: usize = shop.visitors.drain(..).map(|(it, _)| it.requests()).sum();
    // Reading each key back from afar would take as long as writing it has.
    shop.distances.clear();
    let reports = writers.have_lost_nothing().await;
    let writes: u64 = reports.iter().map(|(_, it)| it.acknowledged).sum();
    println!("{requests} requests were served, and {writes} writes kept");
}

struct Shop {
    /// Each with the site that normally serves it.
    visitors: Vec<(Visitor, Site)>,
    sites: TwoSites,
    databases: Vec<Database>,
    _dns: ([Resolver; 2], PowerDns, [Port; 2]),
    distances: Vec<Distance>,
}

impl Shop {
    async fn open() -> Self {
        ahead_of_other_tests();
        let network = Arc::new(Network::new(5));
        let distances =
            join_all((0..3).map(|host| Distance::new(&network, host, ROUND_TRIP / 4))).await;
        let ports = [Port::reserve(), Port::reserve()];
        let [api, dns] = ports.each_ref().map(|it| network.caller_at(it.number()));
        let (key, zone) = ("sites-key".to_owned(), ZONE.to_owned());
        let powerdns = PowerDns::start_with(PowerDnsOptions { api, dns, key, zone }).await;
        let resolvers = ISPS.map(|host| Resolver::start(&network, host, dns, &[ZONE]));
        let sites = TwoSites::start(Setup {
            config: CONFIG.to_owned(),
            network: Some(Arc::clone(&network)),
            ..Setup::default()
        })
        .await;
        let (west, began) = (sites.web_address(West), Instant::now());
        network.within(East as u8, async || drop(TcpStream::connect(west).await.unwrap()));
        assert!(began.elapsed() >= ROUND_TRIP, "the sites are not apart");

        let unicom = format!("{}/32", network.address(ISPS[1]));
        sites.bind_powerdns(&powerdns, ZONE, &unicom).await;
        sites.steer(WWW, TTL, None).await;
        let databases = sites.databases_of_each_kind(&[East, East, West]).await;
        sites.steer(CART, TTL, Some(FOLLOWED)).await;
        let mut visitors = vec![];
        for (isp, name, home) in [(0, WWW, East), (1, WWW, West), (1, CART, East)] {
            // The name server comes first, because a resolver remembers for long that a name does not exist.
            sites.resolves_to(dns, name, East).await;
            sites.resolves_to(resolvers[isp].address, name, home).await;
            visitors.push((Visitor::start(&sites, resolvers[isp].address, name), home));
        }
        Self { visitors, sites, databases, _dns: (resolvers, powerdns, ports), distances }
    }

    /// What a plan promises must hold as soon as it is done, so nothing here waits for lines or masters.
    async fn there_and_back(
        &mut self,
        order: &str,
        writers: &Writers,
        mut kills: Option<&mut LeaderKills>,
    ) {
        let before = self.masters().await;
        self.carry_out("evacuate", json!({"order": order}), kills.as_deref_mut()).await;
        self.sites.kill_web_server(East);
        let masters = self.masters().await;
        let sites = Vec::from_iter(masters.iter().map(|(_, site)| *site));
        assert_eq!(sites, vec![West; before.len()], "{masters:?}");
        join_all(self.visitors.iter().map(|(it, _)| it.is_served_by(West))).await;
        if kills.is_none() {
            assert_ne!(self.sites.portolan.group.leader().await, East as usize);
        }
        writers.are_served().await;
        self.sites.is_healthy(East, false).await;

        self.sites.start_web_server(East).await;
        self.sites.is_healthy(East, true).await;
        self.carry_out("return", json!({}), kills).await;
        join_all(self.visitors.iter().map(|(it, home)| it.is_served_by(*home))).await;
        assert_eq!(self.masters().await, before);
        writers.are_served().await;
    }

    async fn carry_out(
        &mut self,
        direction: &'static str,
        request: Value,
        kills: Option<&mut LeaderKills>,
    ) {
        let id = self.sites.propose(East, direction, &request).await;
        match kills {
            Some(kills) => kills.during(&mut self.sites, &self.databases, direction, id).await,
            None => self.sites.act(id, "apply").await,
        }
        let report = self.sites.plan_is(id, "done").await["report"].take();
        println!("{direction}: {report}");
        assert_eq!(report["differences"], json!([]));
    }

    async fn masters(&self) -> Vec<(String, Site)> {
        join_all(self.databases.iter().map(Database::masters)).await.concat()
    }
}
