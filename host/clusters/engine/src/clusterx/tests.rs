//! Tests of pushing a topology to a former master on a slow machine.

use std::sync::Arc;

use tokio::time::sleep;

use super::*;
use crate::forks::Forks;
use crate::slots::SlotSet;
use crate::topology::TopologyNode;
use crate::twin::Twin;

const SETTLE: Duration = Duration::from_secs(10);

/// A shard with ten writes, whose old master does not know yet that its replica has taken over.
struct Replaced {
    twin: Arc<Twin>,
    old: NodeAccess,
    old_id: NodeId,
    new: NodeAccess,
    topology: Topology,
}

impl Replaced {
    async fn new() -> Self {
        let twin = Twin::patient(SETTLE);
        let [old, new] = [(); 2].map(|()| (twin.start(""), NodeId::random()));
        let led_by = |master: &NodeId, version| {
            let members = [&old, &new].map(|(node, id)| TopologyNode {
                id: id.clone(),
                addr: node.addr.clone(),
                role: if id == master { Role::Master } else { Role::Slave },
                master: (id != master).then(|| master.clone()),
                slots: if id == master { SlotSet::all() } else { SlotSet::default() },
            });
            Topology { version, members: members.into(), ..Topology::default() }
        };
        for (node, id) in [&old, &new] {
            twin.push_topology(
                node,
                id,
                &led_by(&old.1, 1),
                PushMode::with(&Permit::by_consent(node)),
            )
            .await
            .unwrap();
        }
        write(&twin, &old.0, "shared", 10);
        sleep(SETTLE).await;
        let (mut topology, mut forks) = (led_by(&new.1, 2), Forks::default());
        forks.add(2, twin.probe(&new.0).await.unwrap().sequence);
        topology.histories.push(ReplicaHistory {
            id: old.1.clone(),
            forks,
            synced_at: 1,
            has_foreign_topology: false,
            shared_up_to: None,
            is_recorded: false,
        });
        twin.push_topology(&new.0, &new.1, &topology, PushMode::with(&Permit::by_consent(&new.0)))
            .await
            .unwrap();
        Self { twin, old: old.0, old_id: old.1, new: new.0, topology }
    }
}

fn write(twin: &Twin, node: &NodeAccess, prefix: &str, count: usize) {
    (0..count).for_each(|it| twin.write(&node.addr, &format!("{prefix}{it}"), "1").unwrap());
}

#[tokio::test(start_paused = true)]
async fn writes_that_were_copied_after_an_overtaking_push_are_no_strays() {
    let Replaced { twin, old, old_id, new, topology } = Replaced::new().await;
    let outdated = twin.probe(&old).await.unwrap();
    twin.push_topology(&old, &old_id, &topology, PushMode::with(&Permit::by_consent(&old)))
        .await
        .unwrap();
    write(&twin, &new, "later", 5);
    sleep(SETTLE).await;
    assert_eq!(twin.probe(&old).await.unwrap().sequence, outdated.sequence + 5);
    twin.restart(&new.addr);
    assert!(!twin.probe(&old).await.unwrap().is_linked);
    let pushed = twin
        .push_probed(&old, &old_id, &topology, PushMode::with(&Permit::by_consent(&old)), outdated)
        .await;
    assert_eq!(pushed, Ok(Pushed::Changed));
}

#[tokio::test(start_paused = true)]
async fn the_last_count_of_strays_waits_for_a_slow_successor() {
    let Replaced { twin, old, old_id, new, mut topology } = Replaced::new().await;
    twin.cut_log(&old.addr, 4);
    twin.restart(&old.addr);
    write(&twin, &old, "own", 7);
    topology.histories[0].is_recorded = true;
    twin.set_hung(&new.addr, true);
    let recovery = async {
        sleep(3 * COMPARE).await;
        twin.set_hung(&new.addr, false);
    };
    let permit = Permit::by_consent(&old);
    let (pushed, ()) = tokio::join!(
        twin.push_topology(&old, &old_id, &topology, PushMode::with(&permit)),
        recovery
    );
    assert!(matches!(pushed, Ok(Pushed::Strayed(StrayWrites { writes: 7, .. }))), "{pushed:?}");
}
