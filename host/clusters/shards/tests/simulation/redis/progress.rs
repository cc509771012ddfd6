//! What a cluster's view says while slots move.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_engine::SlotRange;
use portolan_engine::simulated::{Release, Setup};
use portolan_shards::MigrationRequest;
use tokio::time::{Instant, sleep};

use super::restores::pairs;
use super::stage::WARM_UP;
use crate::simulate;
use crate::stage::{CLUSTER, NAMESPACE};

#[test]
fn both_ends_name_the_lowest_slot_that_has_not_moved() {
    simulate(async {
        let setup = Setup { is_clustered: true, ..Setup::new(Release::Redis7) };
        let stage = pairs(3, setup).await;
        sleep(WARM_UP).await;
        let (shards, slots) = (stage.shards(), SlotRange::new(0, 2_999).unwrap());
        let request = MigrationRequest { target: 1, ..Default::default() };
        shards.migrator.migrate_slots(NAMESPACE, CLUSTER, &[slots], request).await.unwrap();

        let (mut named, deadline) = (BTreeSet::new(), Instant::now() + Duration::from_secs(60));
        loop {
            assert!(Instant::now() < deadline, "the move does not end: {named:?}");
            let view = shards.inventory.cluster(NAMESPACE, CLUSTER, false).await.unwrap();
            let [source, target, other] = &view.shards[..] else { panic!("{view:?}") };
            let lowest = source.slots()[0].first();
            if lowest > 2_999 {
                break;
            }
            if source.target_shard_index == 1 {
                assert_eq!(source.migrating_slot.0, SlotRange::single(lowest));
                assert_eq!(target.import_slot, source.migrating_slot);
                assert_eq!([source.leaving(), target.arriving()], [Some(slots); 2]);
                assert_eq!([source.arriving(), target.leaving(), other.moving_slots], [None; 3]);
                named.insert(lowest);
            }
            sleep(Duration::from_millis(2)).await;
        }
        assert!(named.len() > 1, "{named:?}");
    });
}
