//! Planted defects, each of which the oracle must find. The test makes Portolan do what a faulty manager would do by itself.

use std::time::Duration;

use portolan_tests::{CLUSTER, Flavour, ahead_of_other_tests, needs_kvrocks};
use portolan_types::mode::Mode;
use serde_json::json;
use tokio::time::sleep;

use crate::oracle::{Harm, judge};
use crate::schedule::{Disturbance, Layout, Schedule, System};
use crate::world::World;

#[derive(Clone, Copy)]
pub(crate) enum Defect {
    NeverActs,
    ManagesWhatItWatches,
    AdoptsStrangers,
    FencesWithoutNeed,
    PromotesLaggingReplica,
}

impl Defect {
    /// What the defect does before a disturbance.
    pub(crate) async fn before(self, world: &World) {
        let setting = match self {
            Self::NeverActs => "--automatic-failover false",
            Self::ManagesWhatItWatches => "--mode manage",
            _ => return,
        };
        world.portolan.as_ref().unwrap().run(&format!("cluster set ns/c {setting}")).await;
    }

    /// What the defect does afterwards.
    pub(crate) async fn after(self, world: &World) {
        let portolan = world.portolan.as_ref().unwrap();
        let options = match self {
            Self::FencesWithoutNeed => json!({"sync_timeout_ms": 6_000}),
            Self::PromotesLaggingReplica => json!({"force_on_timeout": true}),
            Self::AdoptsStrangers => {
                let cluster = portolan.daemon.client().get(CLUSTER).await.json();
                let addr = cluster["data"]["cluster"]["shards"][0]["nodes"][1]["addr"].as_str();
                portolan.run(&format!("node adopt ns/c {}", addr.unwrap())).await;
                return sleep(Duration::from_secs(2)).await;
            }
            Self::NeverActs | Self::ManagesWhatItWatches => return,
        };
        world.network.cut(0, 1);
        world.clients.are_served().await;
        let path = format!("{CLUSTER}/shards/0/failover");
        portolan.daemon.client().post(&path, &json!({"options": options})).await;
        world.network.mend(0, 1);
    }

    async fn harm(self, layout: Layout, mode: Mode, disturbance: Disturbance) -> Harm {
        self.harm_to(System::Database(Flavour::Redis7, layout), mode, disturbance).await
    }

    async fn harm_to(self, system: System, mode: Mode, disturbance: Disturbance) -> Harm {
        ahead_of_other_tests();
        let schedule = Schedule { seed: 0, system, mode, disturbances: vec![disturbance] };
        judge(&schedule, Some(self)).await.unwrap_err()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_manager_that_never_acts_loses_to_sentinel() {
    let harm =
        Defect::NeverActs.harm(Layout::AgainstSentinel, Mode::Manage, Disturbance::Death).await;
    assert_eq!(harm, Harm::NoSoonerRecovery);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_command_to_a_watched_server_is_found() {
    let harm =
        Defect::ManagesWhatItWatches.harm(Layout::ReplicaSet, Mode::Watch, Disturbance::Edit).await;
    assert_eq!(harm, Harm::ChangeWhileWatching);
}

/// Managing a cluster of Kvrocks sends it nothing but `CLUSTERX SETNODES`.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_subcommand_that_changes_a_watched_kvrocks_is_found() {
    needs_kvrocks!();
    let system = System::Database(Flavour::Kvrocks, Layout::Sharded);
    let harm = Defect::ManagesWhatItWatches.harm_to(system, Mode::Watch, Disturbance::Edit).await;
    assert_eq!(harm, Harm::ChangeWhileWatching);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_erased_bystander_is_found() {
    let harm =
        Defect::AdoptsStrangers.harm(Layout::ReplicaSet, Mode::Manage, Disturbance::Stranger).await;
    assert!(matches!(&harm, Harm::Traces(all) if all.concat().contains("1 data")), "{harm:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_needless_fence_is_found() {
    let harm =
        Defect::FencesWithoutNeed.harm(Layout::ReplicaSet, Mode::Manage, Disturbance::Edit).await;
    assert_eq!(harm, Harm::LongerOutage);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_needless_loss_is_found() {
    let harm = Defect::PromotesLaggingReplica
        .harm(Layout::ReplicaSet, Mode::Manage, Disturbance::Edit)
        .await;
    assert_eq!(harm, Harm::NeedlessLoss);
}
