//! A site with the primary of PostgreSQL under Patroni is evacuated and returns, under a writer.
//!
//! The time runs from the last moment at which the new primary was seen to be in recovery, until the embedded name server of
//! the witness answers with its address. Both are asked every 10 ms. Afterwards each transaction is read back.

use std::path::Path;
use std::time::{Duration, Instant};

use portolan_tests::{Setup, Site, SqlWriter, TwoSites, query, resolve};
use serde_json::json;
use tokio::time::sleep;

use crate::verdict::{Verdict, at_most};
use crate::{largest, progress};

const NAME: &str = "db.own.test";
const EVERY: Duration = Duration::from_millis(10);

pub(crate) async fn measure(directory: &Path, is_quick: bool) -> Verdict {
    progress("evacuation of PostgreSQL under Patroni");
    // A name server that is asked so often would drop answers.
    let config = "[dns.rate]\nanswers_per_second = 0\n".to_owned();
    let sites = TwoSites::start(Setup {
        config,
        dns: true,
        below: Some(directory.to_owned()),
        ..Setup::default()
    })
    .await;
    let (patroni, dns) = (sites.patroni().await, sites.portolan.group.members[2].dns_address());
    sites.bind_local("own.test").await;
    sites.manage(&patroni, NAME).await;
    let (writer, mut rounds) =
        (SqlWriter::start(dns, NAME, patroni.database(Site::East).port()).await, vec![]);
    let moves = [("evacuate", Site::West), ("return", Site::East)];
    for (direction, to) in moves.into_iter().cycle().take(if is_quick { 2 } else { 10 }) {
        let id = sites.propose(Site::East, direction, &json!({})).await;
        let promoted = async {
            let mut recovering = Instant::now();
            loop {
                let asked = Instant::now();
                match query(patroni.database(to), "SELECT pg_is_in_recovery()").await {
                    Ok(answer) if answer == ["f"] => return recovering,
                    Ok(_) => recovering = asked,
                    Err(_) => {}
                }
                sleep(EVERY).await;
            }
        };
        let answered = async {
            while resolve(dns, NAME).await != Ok(sites.address(to)) {
                sleep(EVERY).await;
            }
            Instant::now()
        };
        let done = async {
            sites.act(id, "apply").await;
            sites.plan_is(id, "done").await
        };
        let (promoted, answered, _) = tokio::join!(promoted, answered, done);
        rounds.push((answered - promoted).as_secs_f64() * 1e3);
        writer.is_served().await;
        patroni.is_at(to).await;
    }
    let kept =
        writer.are_all_at(patroni.database(Site::East)).await.expect("no transaction is lost");
    progress(&format!("{kept} transactions are kept; the name has followed after {rounds:.0?} ms"));
    at_most(
        "the name of PostgreSQL's primary after its promotion, slowest, ms".to_owned(),
        2_000.0,
        largest(&rounds),
    )
    .of_rounds(&rounds)
}
