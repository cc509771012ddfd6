//! The memory of a member that has just got all data as a snapshot while clients write, beside that of the others.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use portolan_tests::{Cluster, Endpoint, Etcd, Load};
use tokio::time::sleep;

use crate::system::{Operation, System};
use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, median, progress};

const WRITERS: usize = 16;
const GOAL: f64 = 1.1;

/// `at_etcd` is what [`at_etcd`] has found.
pub(crate) async fn measure(cluster: Cluster, keys: u64, at_etcd: Option<f64>) -> Verdict {
    let mut new = cluster.new_member(4).join(&cluster.members[0].address());
    let system = System::Portolan(cluster);
    let join = Join::prepare(&system, keys).await;
    let others = join.beside_writers(new.start_ready()).await;
    let snapshots = new.log().matches("installing a snapshot").count();
    println!("a member that joins beside {WRITERS} writers needs {snapshots} snapshot(s)");
    let held = new.sum("portolan_store_keys", "user").await;
    assert!(held >= keys as f64, "it has {held} keys");
    let share = new.running().resident_bytes() as f64 / others;
    let what = format!("memory of a member that has just joined ÷ the others', {keys} keys");
    at_most(what, GOAL, share).beside(at_etcd.map(|it| ("etcd", it)))
}

/// The same share for a learner of etcd, once its group has the missing keys, too.
pub(crate) async fn at_etcd(etcd: Etcd, missing_keys: Range<u64>) -> f64 {
    let (mut system, keys) = (System::Etcd(etcd), missing_keys.end);
    progress(&format!("loading {keys} keys into etcd"));
    system.load(missing_keys).await;
    sleep(SETTLE).await;
    let join = Join::prepare(&system, keys).await;
    let System::Etcd(etcd) = &mut system else {
        unreachable!("it was made one above")
    };
    let others = join.beside_writers(etcd.add_learner()).await;
    let new = etcd.processes().pop().expect("the learner runs");
    new.resident_bytes() as f64 / others
}

/// A group right before a member joins it.
struct Join {
    /// The median of the members' resident bytes.
    others: f64,
    leader: Endpoint,
    writes: Box<dyn Iterator<Item = Vec<u8>> + Send>,
}

impl Join {
    async fn prepare(system: &System, keys: u64) -> Self {
        progress(&format!("joining {} with {keys} keys", system.name()));
        let members = system.processes().into_iter();
        let others = median(members.map(|it| it.resident_bytes() as f64).collect());
        let leader = system.endpoint(system.leader().await).multiplexed();
        let writes = Box::new((0..keys).map(system.requests(Operation::Write, &leader)));
        Self {
            others,
            leader,
            writes,
        }
    }

    /// Writes until `joining` has ended, and lets the group settle. Returns the bytes that a member had before.
    async fn beside_writers(self, joining: impl Future) -> f64 {
        let has_joined = Arc::new(AtomicBool::new(false));
        let ends = Arc::clone(&has_joined);
        let writes = self.writes;
        let writes = writes.take_while(move |_| !ends.load(Ordering::Relaxed));
        tokio::join!(Load::send_all(&self.leader, WRITERS, writes), async {
            joining.await;
            has_joined.store(true, Ordering::Relaxed);
        });
        sleep(SETTLE).await;
        self.others
    }
}
