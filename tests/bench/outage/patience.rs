//! Counts the moves of names with a TTL of 60 s whose servers never fail, with one member and with three.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use portolan_tests::{Distance, ServerPair};
use tokio::time::sleep;

use crate::verdict::{Verdict, at_most};

const EVERY: Duration = Duration::from_secs(150);

#[derive(Clone, Copy)]
enum Nuisance {
    Pause,
    LossyLink,
    LostUplink,
}

pub(super) async fn measure(minutes: u64) -> Vec<Verdict> {
    let mut cases = Vec::new();
    for (nuisance, check, names, text) in [
        (Nuisance::Pause, "http", 1, "a pause of 3 s every 150 s"),
        (Nuisance::LossyLink, "https", 2, "HTTPS at 5 % loss and a round trip of 160 ms"),
        (Nuisance::LostUplink, "http", 8, "no uplink for 12 s every 150 s"),
    ] {
        for members in [1, 3] {
            let pair = ServerPair::start(members, check, &vec![60; names]).await;
            cases.push(async move {
                nuisance.inflict(&pair, Instant::now() + Duration::from_mins(minutes)).await;
                at_most(
                    format!(
                        "moves in {minutes} min with {text} (names: {names}, members: {members})"
                    ),
                    0.0,
                    pair.moves().await as f64,
                )
            });
        }
    }
    join_all(cases).await
}

impl Nuisance {
    async fn inflict(self, pair: &ServerPair, until: Instant) {
        let mut distances = Vec::new();
        while Instant::now() < until {
            let next = sleep(EVERY);
            match self {
                Self::Pause => {
                    pair.servers[0].pause();
                    sleep(Duration::from_secs(3)).await;
                    pair.servers[0].resume();
                }
                Self::LossyLink if distances.is_empty() => {
                    distances = join_all(
                        pair.hosts
                            .map(|it| Distance::new(&pair.network, it, Duration::from_millis(80))),
                    )
                    .await;
                    pair.network.lose(5);
                }
                Self::LossyLink => {}
                Self::LostUplink => {
                    (0..2).for_each(|server| pair.set_cut(server, true));
                    sleep(Duration::from_secs(12)).await;
                    (0..2).rev().for_each(|server| pair.set_cut(server, false));
                }
            }
            next.await;
        }
    }
}
