//! Three ISPs with an observer and a real Unbound in each, two sites and a CDN: lines move one by one.

use portolan_tests::{Client, Isp, Isps, Origin, ahead_of_other_tests, eventually};
use serde_json::{Value, json};

/// The events of lines that went to another site.
async fn moves(client: &Client) -> Vec<String> {
    let events = client.get("/api/v1/dns/events").await.json();
    let texts = events["events"].as_array().unwrap().iter();
    let texts = texts.map(|event| event["text"].as_str().unwrap().to_owned());
    texts.filter(|text| text.contains(" goes from ")).collect()
}

/// Waits until a page has all of these words.
async fn shows(client: &Client, path: &str, words: &[&str]) {
    eventually(&format!("{path} shows {words:?}"), async || {
        let page = client.get(path).await.body;
        let has_all = words.iter().all(|it| page.contains(it));
        has_all.then_some(()).ok_or(page)
    })
    .await;
}

/// Waits until the cell of `sh` in a line's row is as wanted, and returns it.
async fn cell(client: &Client, line: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
    eventually(&format!("the matrix for {line} and sh"), async || {
        let matrix = client.get("/api/v1/dns/health").await.json();
        let mut rows = matrix["lines"].as_array().unwrap().iter();
        let row = rows.find(|row| row["line"] == line).unwrap();
        let mut cells = row["sites"].as_array().unwrap().iter();
        let cell = cells.find(|cell| cell["site"] == "sh").unwrap().clone();
        if is_wanted(&cell) { Ok(cell) } else { Err(cell) }
    })
    .await
}

async fn a_broken_uplink_moves_nothing(isps: &Isps) {
    let client = isps.client();
    isps.cut(Isp::Mobile, &Origin::ALL);
    let trouble = "the observers of CMCC cannot reach bj, cdn, sh, though the voters can";
    shows(&client, "/api/v1/status", &[trouble]).await;
    isps.mend(Isp::Mobile, &Origin::ALL);
    isps.all_is_well().await;
    assert_eq!(moves(&client).await, [""; 0]);
}

async fn each_line_moves_alone(isps: &Isps) {
    let client = isps.client();
    for isp in Isp::ALL {
        let before = moves(&client).await.len();
        isps.time_a_cut(isp).await;
        for other in Isp::ALL.into_iter().filter(|other| *other != isp) {
            isps.resolves_to(other, other.sites()[0]).await;
        }
        let moved = moves(&client).await.split_off(before);
        let why = format!("cannot be reached from {}", isp.line());
        assert!(moved.len() == 1 && moved[0].ends_with(&why), "{moved:?}");
        isps.mend(isp, &isp.sites()[..1]);
        isps.all_is_well().await;
    }
}

async fn a_new_leader_goes_on(isps: &Isps) {
    let (old, new) = (isps.client(), isps.members[2].client());
    isps.time_a_cut(Isp::Telecom).await;
    let outages = |cell: &Value| cell["outages"].as_array().unwrap().clone();
    let lasts = |cell: &Value| outages(cell).last().is_some_and(|it| it["until_ms"].is_null());
    let cut = cell(&old, "CT", lasts).await;
    assert_eq!([&cut["state"], &cut["basis"]], ["down", "observers"]);
    assert!(cut["latencies"][0]["latency_ms"].is_u64(), "{cut}");
    let before = moves(&old).await;

    for path in ["3/promote", "3/transfer"] {
        eventually(path, async || {
            let reply = old.post(&format!("/api/v1/members/{path}"), &json!({})).await;
            (reply.status == 200).then_some(()).ok_or(reply.body)
        })
        .await;
    }
    let metrics = [
        "portolan_dns_line_site_up{line=\"CT\",site=\"sh\"} 0",
        "portolan_dns_line_site_up{line=\"CU\",site=\"sh\"} 1",
        "portolan_dns_line_latency_seconds{line=\"CT\",site=\"bj\"}",
        "portolan_dns_line_observers{line=\"CT\"} 1",
    ];
    shows(&new, "/metrics", &metrics).await;
    shows(&new, "/api/v1/status", &["the observers of CT cannot reach the site sh"]).await;
    shows(&new, "/ui/dns/health", &["China Telecom", "still lasts"]).await;
    assert_eq!(moves(&new).await, before);
    assert_eq!(outages(&cell(&new, "CT", lasts).await), outages(&cut));
}

#[tokio::test]
async fn lines_follow_what_the_observers_in_three_isps_reach() {
    ahead_of_other_tests();
    let mut isps = Isps::start().await;
    isps.steer(Isps::brisk()).await;
    a_broken_uplink_moves_nothing(&isps).await;
    each_line_moves_alone(&isps).await;
    a_new_leader_goes_on(&isps).await;

    // Telecom is still cut from Shanghai. Without its observer, the voters decide.
    isps.members[1].kill9();
    isps.resolves_to(Isp::Telecom, Origin::Shanghai).await;
    cell(&isps.client(), "CT", |cell| cell["basis"] == "voters").await;

    isps.kill(Origin::Shanghai);
    isps.kill(Origin::Beijing);
    for isp in Isp::ALL {
        isps.resolves_to(isp, Origin::Cdn).await;
    }
    eventually("all lines are at the CDN", async || {
        let service = isps.client().get("/api/v1/dns/services/www").await.json();
        let is_there = |line| service["served_by"][line]["ipv4"]["sites"] == json!(["cdn"]);
        let lines = ["default", "CT", "CU", "CMCC"];
        lines.into_iter().all(is_there).then_some(()).ok_or(service)
    })
    .await;
}
