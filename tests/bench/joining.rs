//! The memory of a member that has just got all data as a snapshot while clients write, beside that of the others.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use portolan_tests::{Endpoint, Load};
use tokio::time::sleep;

use crate::system::{Operation, System};
use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, median, progress};

const WRITERS: usize = 16;
const GOAL: f64 = 1.1;

pub(crate) fn verdict(keys: u64, ours: f64, at_etcd: Option<f64>) -> Verdict {
    let what = format!("memory of a member that has just joined ÷ the others', {keys} keys");
    at_most(what, GOAL, ours).beside(at_etcd.map(|it| ("etcd", it)))
}

/// The new member's resident bytes ÷ the median of the others' before it came. At etcd, it is a learner.
pub(crate) async fn measure(system: &mut System, keys: u64) -> f64 {
    progress(&format!("joining {} with {keys} keys", system.name()));
    sleep(SETTLE).await;
    let members = system.processes().into_iter();
    let others = median(members.map(|it| it.resident_bytes() as f64).collect());
    let leader = system.endpoint(system.leader().await).multiplexed();
    let writes = (0..keys).map(system.requests(Operation::Write, &leader));
    let bytes = match system {
        System::Etcd(etcd) => {
            beside_writers(&leader, writes, etcd.add_learner()).await;
            let new = etcd.processes().pop().expect("the learner runs");
            new.resident_bytes()
        }
        System::Portolan(cluster) => {
            let mut new = cluster.new_member(4).join(&cluster.members[0].address());
            beside_writers(&leader, writes, new.start_ready()).await;
            let snapshots = new.log().matches("installing a snapshot").count();
            println!("a member that joins beside {WRITERS} writers needs {snapshots} snapshot(s)");
            let held = new.sum("portolan_store_keys", "user").await;
            assert!(held >= keys as f64, "it has {held} keys");
            new.running().resident_bytes()
        }
    };
    bytes as f64 / others
}

/// Writes until `joining` has ended, and lets the group settle.
async fn beside_writers(
    leader: &Endpoint,
    writes: impl Iterator<Item = Vec<u8>> + Send + 'static,
    joining: impl Future,
) {
    let has_joined = Arc::new(AtomicBool::new(false));
    let ends = Arc::clone(&has_joined);
    let writes = writes.take_while(move |_| !ends.load(Ordering::Relaxed));
    tokio::join!(Load::send_all(leader, WRITERS, writes), async {
        joining.await;
        has_joined.store(true, Ordering::Relaxed);
    });
    sleep(SETTLE).await;
}
