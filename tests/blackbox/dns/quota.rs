//! A vendor's quota, through the plugin that ships.

use std::time::{Duration, Instant};

use portolan_tests::{Cluster, Setup, built_plugins, eventually};
use portolan_vendors::{Binding, Front, Hetzner, Vendor as _};
use serde_json::json;

use super::{bind, want_accepted, zone_status};

#[tokio::test(flavor = "multi_thread")]
async fn regular_reads_and_the_plans_of_another_member_slow_down_and_leave_room_for_changes() {
    let began = Instant::now();
    let vendor = Front::start(Hetzner::new()).await;
    let cluster = Cluster::start_with(Setup {
        config: "[steering]\ninterval_ms = 1\ncalls_per_second = 1000\n".into(),
        plugins: Some(built_plugins()),
        members: Some(1),
        ..Setup::default()
    })
    .await;
    let (client, zone) = (cluster.client(0), vendor.zone());
    let Binding { plugin, settings, credentials, hosts } = vendor.binding();
    let binding = json!({
        "plugin": plugin, "settings": settings, "credentials": credentials, "hosts": hosts, "zones": [zone],
    });
    bind(&client, "vendor", &binding).await;
    let www = |address| json!([{"name": "www", "type": "A", "ttl": 600, "values": [address]}]);
    want_accepted(&client, zone, www("192.0.2.1")).await;

    eventually("the zone is read less often", async || {
        assert!(vendor.requests().len() < 400, "of 3,600 an hour");
        let status = zone_status(&client, zone).await?;
        let is_paced = status["read_interval_ms"].as_u64() >= Some(2_000);
        is_paced.then_some(()).ok_or(status.to_string())
    })
    .await;

    // Routine work has 360 requests at once and 0.6 a second, on all members together.
    let mut other = cluster.new_member(2).join(&cluster.members[0].address());
    other.start_ready().await;
    let mut is_paced = false;
    while !is_paced {
        let asked = Instant::now();
        other.client().get("/api/v1/dns/plan").await;
        let (requests, share) =
            (vendor.requests().len() as u64, 360 + began.elapsed().as_secs() * 6 / 10);
        assert!(requests < share + 20, "{requests}");
        assert!(began.elapsed() < Duration::from_secs(120), "{requests}");
        is_paced = requests > 360 && asked.elapsed() > Duration::from_secs(1);
    }

    want_accepted(&client, zone, www("192.0.2.2")).await;
    eventually("the change is made", async || {
        let found = vendor.addresses(&format!("www.{zone}"), "default").await;
        (found == ["192.0.2.2"]).then_some(()).ok_or(found.join(" "))
    })
    .await;
}
