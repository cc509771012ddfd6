//! Windows take a site out of service without an operator.

use std::process::Command;
use std::time::Duration;

use portolan_stub::{Answer, Asked, Stub};
use portolan_tests::Site::{East, West};
use portolan_tests::{TwoSites, Writers, ahead_of_other_tests};
use serde_json::{Value, json};

use super::{WRITE_INTERVAL, WWW, items, on_loopback, replica_set, switch_off_the_east};
use crate::scene::throughout;

const SECRET: &str = "Bearer of-postgres";
/// On a busy machine, members seem too far apart. That has nothing to do with sites.
const SLOW_MACHINE: &str = "raft-profile";
/// Longer than webhooks hold back a trouble that may end by itself.
const OFF_FOR: Duration = Duration::from_secs(17);

#[tokio::test]
async fn a_drill_calls_its_hook_returns_and_leaves_a_report() {
    let (sites, dns) = on_loopback(1).await;
    let databases = [replica_set(&sites, [East, West]).await];
    let postgres = Stub::new([Answer::ok("")]).await;
    let origin = format!("http://{}", postgres.address);
    sites.put("site-credentials/postgres", &json!({"origin": origin, "value": SECRET})).await;
    let call = json!({"url": postgres.url(), "credential": "postgres", "allow_private": true});
    sites.put("site-hooks/promote", &json!({"when": "after", "phase": "data", "call": call})).await;
    let writers = Writers::start(&databases, WRITE_INTERVAL).await;

    let path = format!("site-plans/{}", scheduled(&sites, "drill").await);
    let there = sites.until("the return begins", &path, |it| it["undone_by"].is_u64()).await;
    let back = sites.plan_is(there["undone_by"].as_u64().unwrap(), "done").await;

    for plan in [there, back] {
        let report = &plan["report"];
        assert_eq!(report["longest_stall"]["cluster"], "ns/valkey-set", "{report}");
        assert_eq!(report["differences"], json!([]));
        assert!(report["timeline"].to_string().contains("promote"), "{report}");
        assert!(!plan.to_string().contains(SECRET));
    }
    let calls = postgres.asked();
    assert_eq!(Vec::from_iter(calls.iter().map(|it| header(it, "authorization"))), [SECRET; 2]);
    let fence = |call| header(call, "portolan-fence").parse::<u64>().unwrap();
    assert!(fence(&calls[0]) < fence(&calls[1]));
    assert!(!sites.portolan.group.members[0].log().contains(SECRET));
    sites.resolves_to(dns, WWW, East).await;
    databases[0].is_at(East).await;
    writers.have_lost_nothing().await;
}

#[tokio::test]
async fn a_site_that_is_switched_off_in_its_window_raises_no_alarm() {
    ahead_of_other_tests();
    let (mut sites, dns) = on_loopback(3).await;
    let mut databases = [replica_set(&sites, [East, West]).await];
    sites.lead_from(East).await;
    scheduled(&sites, "evacuate").await;
    sites
        .until("only the evacuation is reported", "status", |it| troubles(it) == ["site-evacuated"])
        .await;
    let pager = Stub::new([Answer::ok("")]).await;
    sites.put("webhooks/pager", &json!({"url": pager.url(), "allow_private": true})).await;

    switch_off_the_east(&mut sites, &mut databases);
    sites.is_healthy(East, false).await;
    throughout(OFF_FOR, async || {
        let status = sites.get("status").await;
        let is_quiet = status["ok"] == true || troubles(&status) == ["site-evacuated"];
        assert!(is_quiet, "{}", status["troubles"]);
    })
    .await;
    let mut messages = Vec::from_iter(pager.asked().into_iter().map(|it| it.body));
    messages.retain(|it| it.contains("site-evacuated") || !it.contains(SLOW_MACHINE));
    assert!(matches!(&messages[..], [only] if only.contains("site-evacuated")), "{messages:?}");

    databases[0].nodes[0].restart().await;
    sites.start_web_server(East).await;
    sites.portolan.group.restart_all().await;
    let id = sites.propose(East, "return", &json!({})).await;
    sites.act(id, "apply").await;
    sites.plan_is(id, "done").await;
    sites.resolves_to(dns, WWW, East).await;
    databases[0].is_at(East).await;
    sites.until("there is no trouble", "status", |it| troubles(it).is_empty()).await;
}

/// Sets a window for the east that opens in a moment, and waits until its plan is done. Returns the id of that.
async fn scheduled(sites: &TwoSites, action: &str) -> u64 {
    sites.can_lose(East).await;
    let mut date = Command::new("date");
    date.env("TZ", "CST-8").args(["-d", "5 seconds", "+%F %T"]);
    let at = String::from_utf8(date.output().unwrap().stdout).unwrap();
    let window =
        json!({"site": "east", "action": action, "at": at.trim(), "time_zone": "Asia/Shanghai"});
    sites.put("site-windows/tonight", &window).await;
    let opened = sites
        .until("the window opens", "site-windows/tonight", |it| it["last_plan"].is_u64())
        .await;
    let id = opened["last_plan"].as_u64().unwrap();
    sites.plan_is(id, "done").await;
    id
}

fn troubles(status: &Value) -> Vec<&str> {
    items(&status["troubles"])
        .map(|it| it["kind"].as_str().unwrap())
        .filter(|kind| *kind != SLOW_MACHINE)
        .collect()
}

fn header<'a>(call: &'a Asked, name: &str) -> &'a str {
    let mut headers = call.headers.lines().filter_map(|it| it.split_once(": "));
    headers.find(|(it, _)| it.eq_ignore_ascii_case(name)).unwrap().1
}
