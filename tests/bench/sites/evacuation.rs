//! A site with all masters, the leader, and a line of each service is evacuated.
//!
//! Half of the services are at PowerDNS, and half at the embedded server. The time runs from the request for a plan until
//! that is done. A stall is the time between two acknowledged writes of a shard's own writer. Afterwards each name is
//! asked for, and each write is read back.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use portolan_tests::{Database, PowerDns, Setup, Site, TwoSites, Writers, resolve};
use serde_json::json;
use tokio::time::sleep;

use super::{TTL, moves, steer_all};
use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, largest, progress};

/// Nine each of Valkey and Kvrocks in cluster mode, and a replica set of each.
const SHARDS: usize = 20;
/// Between two writes to a shard.
const INTERVAL: Duration = Duration::from_millis(10);

pub(super) async fn measure(setup: Setup, is_quick: bool) -> [Verdict; 2] {
    let (services, rounds) = if is_quick { (100, 1) } else { (1_000, 3) };
    let case = format!("evacuation of {services} services and {SHARDS} shards");
    progress(&case);
    let installation = Installation::start(setup, services).await;
    let (mut seconds, mut stalls_ms) = (vec![], vec![]);
    for _ in 0..rounds {
        installation.sites.lead_from(Site::East).await;
        let (took, stall) = installation.time("evacuate", Site::West).await;
        seconds.push(took.as_secs_f64() - TTL as f64);
        let (_, stall_back) = installation.time("return", Site::East).await;
        stalls_ms.push(stall.max(stall_back).as_secs_f64() * 1e3);
    }
    [
        ("slowest, s beyond the TTL", 10.0, seconds),
        ("longest stall of writes, with the return, ms", 1_000.0, stalls_ms),
    ]
    .map(|(what, goal, rounds)| {
        at_most(format!("{case}: {what}"), goal, largest(&rounds)).of_rounds(&rounds)
    })
}

struct Installation {
    sites: TwoSites,
    databases: Vec<Database>,
    /// Each with its name server.
    names: Vec<(String, SocketAddr)>,
    _powerdns: PowerDns,
}

impl Installation {
    async fn start(setup: Setup, services: usize) -> Self {
        let sites = TwoSites::start(setup).await;
        let (own, hosted) = ("own.test", "hosted.test");
        let powerdns = PowerDns::start(hosted).await;
        sites.bind_local(own).await;
        sites.bind_powerdns(&powerdns, hosted, "198.51.100.0/24").await;
        let witness = &sites.portolan.group.members[2];
        let zones = [(own, witness.dns_address()), (hosted, powerdns.dns_address())];
        let names = (0..services).zip(zones.iter().cycle());
        let names = Vec::from_iter(
            names.map(|(number, (zone, server))| (format!("shop-{number}.{zone}"), *server)),
        );
        steer_all(&sites, names.iter().map(|(name, _)| name)).await;
        let databases = sites.databases_of_each_kind(&[Site::East; SHARDS / 2 - 1]).await;
        for (name, server) in &names {
            sites.resolves_to(*server, name, Site::East).await;
        }
        sites.can_lose(Site::East).await;
        Self { sites, databases, names, _powerdns: powerdns }
    }

    /// Carries out a plan for the east, after which everything is at `to`. Returns its time, and the longest stall.
    async fn time(&self, direction: &str, to: Site) -> (Duration, Duration) {
        let sites = &self.sites;
        sleep(SETTLE).await;
        let writers = Writers::start(&self.databases, INTERVAL).await;
        let began = Instant::now();
        let id = sites.propose(Site::East, direction, &json!({})).await;
        sites.act(id, "apply").await;
        let plan = sites.plan_is(id, "done").await;
        let took = began.elapsed();

        let reports = writers.have_lost_nothing().await;
        assert_eq!(moves(&plan["forecast"]), (self.names.len(), SHARDS));
        for (name, server) in &self.names {
            assert_eq!(resolve(*server, name).await, Ok(sites.address(to)), "{name}");
        }
        for database in &self.databases {
            database.is_at(to).await;
        }
        let slowest = reports.iter().max_by_key(|(_, it)| it.longest_gap);
        let (shard, report) = slowest.expect("a shard");
        let (stall, (put_off, why)) = (report.longest_gap, &report.longest_wait);
        let steps = plan["steps"].as_array().expect("a list").iter().map(|step| {
            let ms = |field: &str| step[field].as_u64().expect("a time");
            format!(
                "{} {} ms",
                step["kind"].as_str().expect("a kind"),
                ms("ended_ms") - ms("started_ms")
            )
        });
        progress(&format!(
            "{direction}: {took:.1?} ({}); {shard} stalled for {stall:.2?} (put off for {put_off:.2?}: {why}), \
             and the report says {} ms",
            Vec::from_iter(steps).join(", "),
            plan["report"]["longest_stall"]["duration_ms"],
        ));
        (took, stall)
    }
}
