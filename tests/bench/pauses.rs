//! Whether a group keeps its leader while it is written to, and each second another member stands still.

use std::path::Path;
use std::time::{Duration, Instant};

use portolan_tests::{Cluster, Connection, Endpoint, Setup};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::verdict::{Verdict, at_most};
use crate::{Arguments, progress};

const PAUSE: Duration = Duration::from_millis(100);
const WRITERS: usize = 16;

pub(crate) async fn measure(directory: &Path, arguments: &Arguments) -> Verdict {
    let (minutes, rest) = (arguments.minutes, Duration::from_millis(arguments.rest_ms));
    let setup = Setup { below: Some(directory.to_owned()), ..Setup::default() };
    let group = Cluster::start_with(setup).await;
    let leader = &group.members[group.leader().await];
    let term =
        async || leader.metrics().await.expect("metrics")["current_term"].as_f64().expect("a term");
    let first = term().await;
    let until = Instant::now() + Duration::from_mins(minutes);
    let writers = JoinSet::from_iter((0..WRITERS).map(|_| write(leader.endpoint(), rest, until)));
    progress(&format!("pausing members for {minutes} minutes"));
    for member in group.members.iter().cycle().take_while(|_| Instant::now() < until) {
        member.pause();
        sleep(PAUSE).await;
        member.resume();
        sleep(9 * PAUSE).await;
    }
    let writes: u64 = writers.join_all().await.iter().sum();
    let what = format!("elections in {minutes} min with {writes} writes and pauses of {PAUSE:?}");
    at_most(what, 0.0, term().await - first)
}

/// Returns the number of acknowledged writes.
async fn write(leader: Endpoint, rest: Duration, until: Instant) -> u64 {
    let mut connection = Connection::open(&leader).await.expect("connect");
    let mut written = 0;
    while Instant::now() < until {
        if !rest.is_zero() {
            sleep(rest).await;
        }
        let put =
            json!({"Put": {"key": rand::random::<u16>().to_string(), "value": "v".repeat(256)}});
        let request = leader.request("POST", "/write", &put.to_string());
        written += u64::from(connection.round_trip(&request).await.expect("an answer").0 == 200);
    }
    written
}
