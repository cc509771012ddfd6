//! Counts failovers that should not happen. All hosts lose packets all the time, and every few seconds something at the
//! site that serves stands still: its servers, its member, or its whole link.

use std::path::Path;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use portolan_tests::Site::East;
use portolan_tests::{CLUSTERS, Database, Network, TwoSites, lacks_kvrocks};
use serde_json::Value;
use tokio::time::sleep;

use super::{setup, sites};
use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, any_moment, may_make_networks, progress};

const LOSS_PERCENT: u8 = 2;
const STALL: Duration = Duration::from_millis(1_300);

#[derive(Debug, Clone, Copy)]
enum Stalled {
    Servers,
    Link,
    Member,
}

pub(crate) async fn measure(directory: &Path, minutes: u64) -> Vec<Verdict> {
    if !may_make_networks("stall") {
        return vec![];
    }
    let (mut all, names) =
        tokio::join!(of_a_site(directory, minutes), super::patience::measure(minutes));
    all.extend(names);
    all
}

async fn of_a_site(directory: &Path, minutes: u64) -> Vec<Verdict> {
    if lacks_kvrocks() {
        return vec![];
    }
    let (sites, network) = sites::start(&setup(directory)).await;
    let databases = sites.databases_of_each_kind(&[East; 3]).await;
    network.lose(LOSS_PERCENT);
    let (until, mut stalls) = (Instant::now() + Duration::from_mins(minutes), 0);
    let (mut before, mut failovers) = (newest(&sites, &databases).await, [0.0; 2]);
    for stalled in [Stalled::Servers, Stalled::Link, Stalled::Member].into_iter().cycle() {
        if Instant::now() > until {
            break;
        }
        any_moment().await;
        stalled.stall(&sites, &network, &databases).await;
        sleep(SETTLE).await;
        stalls += 1;
        let after = newest(&sites, &databases).await;
        for (index, event) in after.iter().enumerate() {
            if !event.is_null() && *event != before[index] {
                progress(&format!("after stall {stalls} ({stalled:?}): {event}"));
                failovers[usize::from(index > 0)] += 1.0;
            }
        }
        before = after;
    }
    let case =
        format!("in {minutes} min with {LOSS_PERCENT} % loss and {stalls} stalls of {STALL:?}");
    let verdicts = ["a site", "8 masters"].into_iter().zip(failovers);
    verdicts
        .map(|(of, count)| at_most(format!("false failovers of {of} {case}"), 0.0, count))
        .collect()
}

impl Stalled {
    async fn stall(self, sites: &TwoSites, network: &Network, databases: &[Database]) {
        let masters = || databases.iter().flat_map(|it| it.nodes.iter().step_by(2));
        let (member, host) = (&sites.portolan.group.members[East as usize], East as u8);
        match self {
            Self::Servers => {
                let began = Instant::now();
                sites.web_server(East).pause();
                masters().for_each(|it| it.pause());
                sleep(STALL.saturating_sub(began.elapsed())).await;
                sites.web_server(East).resume();
                masters().for_each(|it| it.resume());
            }
            Self::Link => {
                let began = Instant::now();
                [1, 2].into_iter().for_each(|other| network.cut(host, other));
                sleep(STALL.saturating_sub(began.elapsed())).await;
                [1, 2].into_iter().for_each(|other| network.mend(host, other));
            }
            Self::Member => {
                member.pause();
                sleep(STALL).await;
                member.resume();
            }
        }
    }
}

/// The last event in which a site went down, and then the last failover of each database. Null where there is none.
async fn newest(sites: &TwoSites, databases: &[Database]) -> Vec<Value> {
    let last = |events: &Value, kind: &str| {
        let events = events.as_array().expect("a list of events").iter();
        let newest = events.filter(|it| it["kind"] == kind).max_by_key(|it| it["at_ms"].as_u64());
        newest.cloned().unwrap_or_default()
    };
    let failovers = databases.iter().map(async |database| {
        let path = format!("{}/{}/events", CLUSTERS.trim_start_matches("/api/v1/"), database.name);
        last(&sites.get(&path).await["data"]["events"], "failover")
    });
    let down = last(&sites.get("dns/events").await["events"], "down");
    [down].into_iter().chain(join_all(failovers).await).collect()
}
