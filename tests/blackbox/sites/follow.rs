//! A service is served where the masters of its cluster are.

use std::slice;

use portolan_tests::Site::{East, West};
use portolan_tests::Writers;
use serde_json::json;

use super::{CART, FOLLOWED, WRITE_INTERVAL, on_loopback, owners, replica_set};

#[tokio::test]
async fn lines_follow_a_failover_and_masters_follow_the_lines_of_a_dead_site() {
    let (mut sites, dns) = on_loopback(1).await;
    let mut set = replica_set(&sites, [East, West]).await;
    sites.steer(CART, 1, Some(FOLLOWED)).await;
    sites.resolves_to(dns, CART, East).await;
    sites.can_lose(East).await;

    // Only the master dies. The east keeps the service that does not follow it.
    set.nodes[0].kill();
    set.is_at(West).await;
    sites.resolves_to(dns, CART, West).await;
    assert_eq!(owners(&sites, "www", "default").await, json!(["east"]));

    set.nodes[0].restart().await;
    set.nodes[0].caught_up_with(&set.nodes[1]).await;
    sites.can_lose(West).await;
    assert_eq!(owners(&sites, "cart", "default").await, json!(["west"]));

    // Only the web server dies. The master lives, so it hands over without a loss.
    let writers = Writers::start(slice::from_ref(&set), WRITE_INTERVAL).await;
    sites.kill_web_server(West);
    sites.resolves_to(dns, CART, East).await;
    set.is_at(East).await;
    writers.have_lost_nothing().await;
}
