//! The forecast for the loss of a site that has a line of each service, and the master of each cluster.
//!
//! Each cluster is a real master with a real replica. The members are asked in turn, and the time includes the transfer.

use std::time::Instant;

use futures_util::{StreamExt as _, stream};
use portolan_tests::{RedisOptions, Setup, Site, TwoSites};
use tokio::time::sleep;

use super::{AT_ONCE, moves, steer_all};
use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, any_moment, largest, progress};

const ZONE: &str = "shop.test";
const FORECASTS: usize = 9;

pub(super) async fn measure(setup: Setup, is_quick: bool) -> Verdict {
    let (services, clusters) = if is_quick { (500, 50) } else { (10_000, 1_000) };
    let case = format!("forecast for {services} services and {clusters} clusters");
    progress(&case);
    let began = Instant::now();
    let sites = TwoSites::start(setup).await;
    let members = &sites.portolan.group.members;
    sites.bind_local(ZONE).await;
    let names = Vec::from_iter((0..services).map(|number| format!("shop-{number}.{ZONE}")));
    steer_all(&sites, &names).await;
    sites.resolves_to(members[0].dns_address(), &names[services - 1], Site::East).await;
    let options = RedisOptions::frugal();
    let create = async |number| sites.database(&format!("c{number}"), &options, &[Site::ALL]).await;
    let _sets: Vec<_> = stream::iter(0..clusters).map(create).buffered(AT_ONCE).collect().await;
    progress(&format!("creating them took {:.0?}", began.elapsed()));
    sleep(SETTLE).await;
    sites.can_lose(Site::East).await;

    let mut all_ms = vec![];
    for member in members.iter().cycle().take(FORECASTS) {
        any_moment().await;
        let began = Instant::now();
        let reply = member.client().get("/api/v1/sites/east/check").await;
        all_ms.push(began.elapsed().as_secs_f64() * 1e3);
        assert_eq!(reply.status, 200, "{}", reply.body);
        let forecast = reply.json();
        assert_eq!(moves(&forecast), (services, clusters), "{}", forecast["risks"][0]);
    }
    // Before the servers, whose end would keep the members busy.
    drop(sites);
    at_most(format!("{case}: slowest, ms"), 1_000.0, largest(&all_ms)).of_rounds(&all_ms)
}
