//! A name leaves a silent server only when that is worth a TTL, as a resolver sees it.

use std::time::Duration;

use portolan_tests::ServerPair;
use tokio::time::sleep;

use crate::scene::throughout;

async fn stays(pair: &ServerPair, name: usize, seconds: u64) {
    throughout(Duration::from_secs(seconds), async || assert!(pair.is_at(name, 0))).await;
}

#[tokio::test]
async fn a_name_stays_at_a_briefly_paused_server_and_leaves_a_dead_server() {
    for members in [1, 3] {
        let mut pair = ServerPair::start(members, "http", &[600]).await;
        pair.servers[0].pause();
        stays(&pair, 0, 5).await;
        pair.servers[0].resume();
        stays(&pair, 0, 2).await;
        pair.servers[0].kill9();
        pair.leads_to(0, 1).await;
    }
}

#[tokio::test]
async fn names_that_share_a_check_each_wait_by_their_own_ttl() {
    let pair = ServerPair::start(1, "tcp", &[5, 150]).await;
    stays(&pair, 0, 2).await;
    pair.set_cut(0, true);
    pair.leads_to(0, 1).await;
    stays(&pair, 1, 3).await;
    pair.leads_to(1, 1).await;
    assert!(pair.moves().await > 0);
}

/// The second outage is longer than any patience.
#[tokio::test]
async fn members_that_lose_their_uplink_move_nothing_although_they_see_the_spare_first() {
    let story = async |members, seconds| {
        let pair = ServerPair::start(members, "http", &[5, 5, 60, 60]).await;
        stays(&pair, 0, 2).await;
        (0..2).for_each(|server| pair.set_cut(server, true));
        sleep(Duration::from_secs(seconds)).await;
        pair.set_cut(1, false);
        sleep(Duration::from_millis(500)).await;
        pair.set_cut(0, false);
        stays(&pair, 0, 10).await;
        assert_eq!(pair.moves().await, 0, "{members} members, {seconds} s");
    };
    tokio::join!(story(3, 12), story(1, 36));
}
