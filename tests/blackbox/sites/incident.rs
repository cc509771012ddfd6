//! What Portolan says of an outage is what its clients have seen.

use std::time::Duration;

use portolan_stub::{Answer, Stub};
use portolan_tests::Site::{East, West};
use portolan_tests::{Site, TwoSites, Writers, ahead_of_other_tests, eventually, needs_kvrocks};
use portolan_types::now_ms;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::visitors::visit;
use super::{WRITE_INTERVAL, WWW, items, on_loopback, replica_set, switch_off_the_east};
use crate::scene::portolan;

/// How far a time of an incident may be from the one that clients have recorded.
const TOLERANCE_MS: u64 = 2_000;
const TTL_MS: u64 = 1_000;

#[track_caller]
fn assert_near(document: &Value, field: &str, seen_ms: u64) {
    let said_ms = document[field].as_u64().unwrap_or_default();
    assert!(
        said_ms.abs_diff(seen_ms) <= TOLERANCE_MS,
        "{field}: clients have {seen_ms}: {document:#}"
    );
}

async fn listen(sites: &TwoSites) -> Stub {
    let chat = Stub::new([Answer::ok("")]).await;
    sites.put("webhooks/ops", &json!({"url": chat.url(), "allow_private": true})).await;
    chat
}

/// All messages, once one says that an incident is over.
async fn until_resolved(chat: &Stub) -> Vec<Value> {
    eventually("the end is told", async || {
        let all = Vec::from_iter(chat.asked().iter().map(|it| it.json()));
        let is_end = |it: &Value| it["state"] == "resolved" && it["incident"] == 1;
        if all.iter().any(is_end) { Ok(all) } else { Err(json!(all)) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_site_with_services_masters_and_the_leader_is_one_incident_with_the_times_that_clients_saw()
 {
    needs_kvrocks!();
    ahead_of_other_tests();
    let (mut sites, dns) = on_loopback(3).await;
    let mut databases = sites.databases_of_each_kind(&[East, East, West]).await;
    for name in ["api.shop.test", "pay.shop.test"] {
        sites.steer(name, 1, None).await;
        sites.resolves_to(dns, name, East).await;
    }
    sites.lead_from(East).await;
    sites.can_lose(East).await;
    let (chat, writers) = (listen(&sites).await, Writers::start(&databases, WRITE_INTERVAL).await);
    assert_eq!(sites.get("incidents").await["incidents"], json!([]));

    let (servers, killed_ms) = (Site::ALL.map(|site| sites.web_address(site)), now_ms());
    switch_off_the_east(&mut sites, &mut databases);
    let served_ms = eventually("a visitor is served again", async || {
        visit(dns, WWW, servers).await.map(|_| now_ms())
    })
    .await;
    let writable_ms = killed_ms + u64::try_from(writers.longest_gap().await.as_millis()).unwrap();
    eventually("the beginning is told", async || chat.asked().pop().ok_or("no message")).await;

    sites.portolan.group.members[East as usize].start_ready().await;
    for node in databases.iter_mut().flat_map(|it| it.nodes_at(East)) {
        node.restart().await;
    }
    let is_last = |it: &Value| items(&it["still_wrong"]).count() == 1;
    sites.until("only the web server is missing", "incidents/1", is_last).await;
    sites.start_web_server(East).await;
    let repaired_ms = now_ms();
    let messages = until_resolved(&chat).await;

    let (list, incident) = (sites.get("incidents").await, sites.get("incidents/1").await);
    assert_eq!(items(&list["incidents"]).count(), 1, "{list:#}");
    assert_eq!(
        json!([incident["kind"], incident["subject"], incident["services"]]),
        json!(["site-down", "east", 3])
    );
    assert_near(&incident, "began_ms", killed_ms);
    assert_near(&incident, "answered_ms", served_ms);
    assert_near(&incident, "expired_ms", served_ms + TTL_MS);
    assert_near(&incident, "writable_ms", writable_ms);
    assert_near(&incident, "ended_ms", repaired_ms);
    assert!(
        (killed_ms..=served_ms).contains(&incident["detected_ms"].as_u64().unwrap()),
        "{incident:#}"
    );
    let www = sites.get("availability?kind=service&name=www").await["subjects"][0].take();
    assert_near(&www["day"], "down_ms", served_ms + TTL_MS - killed_ms);

    let told =
        Vec::from_iter(messages.iter().map(|it| json!([it["state"], it["kind"], it["subject"]])));
    assert_eq!(
        json!(told),
        json!([["firing", "site-down", "east"], ["resolved", "site-down", "east"]]),
        "{messages:#?}"
    );
    let text = messages[0]["text"].as_str().unwrap();
    for words in
        ["portolan-", "Still wrong: ", "Services hit: 3", "Done: ", "/ui/incident?number=1"]
    {
        assert!(text.contains(words), "{words}: {text}");
    }
    let report = portolan(&sites.portolan.group, "incident show 1 --markdown").await;
    for words in [
        &format!(
            "# Incident 1: {}\n",
            incident["headline"].as_str().unwrap().replace("www.", r"www\.")
        ),
        r"api.shop.test, pay.shop.test, www\.shop.test moved to west",
        "the site east is down",
        "May have lost writes: ns/",
        "took over the leadership from member 1",
        "went from east to west",
    ] {
        assert!(report.contains(words), "{words}: {report}");
    }

    let entries =
        sites.get("timeline?kind=incident,member,database&limit=1000").await["entries"].take();
    sites.portolan.group.kill9_all();
    sites.portolan.group.restart_all().await;
    assert_eq!(sites.get("incidents/1").await, incident);
    let later = sites.get("timeline?kind=incident,member,database&limit=1000").await;
    assert!(
        items(&entries).all(|entry| items(&later["entries"]).any(|it| it == entry)),
        "{later:#}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_that_is_replaced_and_returns_at_once_is_told_of() {
    let (sites, _) = on_loopback(1).await;
    let mut set = replica_set(&sites, [East, West]).await;
    sites.can_lose(East).await;
    let chat = listen(&sites).await;
    set.nodes[0].kill();
    set.is_at(West).await;
    set.nodes[0].restart().await;

    let messages = until_resolved(&chat).await;
    assert_eq!(
        json!(Vec::from_iter(messages.iter().map(|it| &it["state"]))),
        json!(["firing", "resolved"]),
        "{messages:#?}"
    );
    let text = messages[0]["text"].as_str().unwrap();
    assert!(set.nodes.iter().all(|it| text.contains(&it.addr())), "{text}");
    let shard = sites.get("availability?kind=shard").await["subjects"][0].take();
    assert_eq!((&shard["state"], items(&shard["outages"]).count()), (&json!("up"), 1), "{shard:#}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_evacuation_is_planned_time_and_no_incident() {
    let (sites, dns) = on_loopback(1).await;
    sites.can_lose(East).await;
    let plan = sites.propose(East, "evacuate", &json!({"apply": true})).await;
    sites.plan_is(plan, "done").await;
    sites.resolves_to(dns, WWW, West).await;
    let is_planned = |it: &Value| it["subjects"][0]["state"] == "planned";
    sites.until("the site is out as planned", "availability?kind=site&name=east", is_planned).await;
    sleep(Duration::from_millis(TTL_MS)).await;
    let all = sites.get("availability").await;
    assert!(items(&all["subjects"]).all(|it| it["day"]["down_ms"] == 0), "{all:#}");
    assert_eq!(sites.get("incidents").await["incidents"], json!([]));
    let has_entries = |it: &Value| items(&it["entries"]).count() > 1;
    sites
        .until("the timeline tells of the plan", "timeline?kind=plan&subject=east", has_entries)
        .await;
}
