//! The memory of a member that has just got all data as a snapshot while clients write, beside that of the others.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use portolan_tests::{Cluster, Daemon, Load};
use tokio::time::sleep;

use crate::system::{Operation, System};
use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, median, progress};

const WRITERS: usize = 16;
const GOAL: f64 = 1.1;

pub(crate) async fn measure(cluster: Cluster, keys: u64) -> Verdict {
    progress(&format!("joining a member to {keys} keys"));
    let resident = |member: &Daemon| member.running().resident_bytes() as f64;
    let others = median(cluster.members.iter().map(resident).collect());
    let mut new = cluster.new_member(4).join(&cluster.members[0].address());
    let system = System::Portolan(cluster);
    let leader = system.endpoint(system.leader().await).multiplexed();
    let has_joined = Arc::new(AtomicBool::new(false));
    let ends = Arc::clone(&has_joined);
    let numbers = (0..keys).take_while(move |_| !ends.load(Ordering::Relaxed));
    let writes = numbers.map(system.requests(Operation::Write, &leader));
    tokio::join!(Load::send_all(&leader, WRITERS, writes), async {
        new.start_ready().await;
        has_joined.store(true, Ordering::Relaxed);
    });
    let snapshots = new.log().matches("installing a snapshot").count();
    println!("a member that joins beside {WRITERS} writers needs {snapshots} snapshot(s)");
    sleep(SETTLE).await;
    let held = new.sum("portolan_store_keys", "user").await;
    assert!(held >= keys as f64, "it has {held} keys");
    let share = resident(&new) / others;
    let what = format!("memory of a member that has just joined ÷ the others', {keys} keys");
    at_most(what, GOAL, share)
}
