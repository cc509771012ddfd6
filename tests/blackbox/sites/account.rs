//! Seeded sequences of deaths, flaps, planned moves and changes of the leader. Availability and incidents must say what the
//! clients have noted, and alerts must tell of that and of nothing else.

mod clients;
mod stage;

use std::collections::BTreeSet;
use std::env;
use std::time::Duration;

use portolan_stub::{Answer, Stub};
use portolan_tests::Site::East;
use portolan_tests::{
    TwoSites, ahead_of_other_tests, compiled_plugins, eventually, query, resolve,
};
use portolan_types::now_ms;
use portolan_vendors::AliStub;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use self::clients::{Caches, Diary, Span};
use self::stage::{APP, Leader, Mishap, Stage, TTL, VENDOR_ZONE};
use super::{DB, items};

/// How far a time may be from the one that a client has noted.
const TOLERANCE_MS: u64 = 2_000;
/// How many mishaps the gate plays. `PORTOLAN_FAULTS_RUNS` sets another number.
const SHORT_RUN: u64 = 4;
/// What each client uses, as availability names it and as an alert does.
const SUBJECTS: [(&str, &str); 4] = [
    ("app", APP),
    ("slow", "slow.example.com"),
    ("db", DB),
    ("ns/valkey-set+shard+0", "ns/valkey-set"),
];

#[tokio::test(flavor = "multi_thread")]
async fn whatever_fails_the_account_is_that_of_the_clients() {
    compiled_plugins();
    ahead_of_other_tests();
    let vendor = AliStub::start("key", "a-secret-of-the-account", &[VENDOR_ZONE]).await;
    let mut stage = Stage::open(&vendor).await;
    let (dns, port, sql_port, mut writer) =
        (stage.dns, stage.port.number(), stage.patroni.database(East).port(), stage.set.client());
    let (diaries, [mut app, mut slow, mut db]) =
        (<[Diary; 4]>::default(), <[Caches; 3]>::default());
    let answer = async |name, ttl| Some((resolve(dns, name).await.ok()?, ttl));
    let at_vendor = || vendor.records().pop().map(|it| (it.value.parse().unwrap(), it.ttl.into()));
    let accepts = async |address| TcpStream::connect((address, port)).await.is_ok();
    let is_primary = async |address| {
        query((address, sql_port).into(), "SELECT pg_is_in_recovery()")
            .await
            .is_ok_and(|it| it == ["f"])
    };
    tokio::select! {
        () = diaries[0].keep(async || app.serve(answer(APP, TTL).await, accepts).await) => {}
        () = diaries[1].keep(async || slow.serve(at_vendor(), accepts).await) => {}
        () = diaries[2].keep(async || db.serve(answer(DB, 1).await, is_primary).await) => {}
        () = diaries[3].keep(async || {
            let is_written = matches!(timeout(Duration::from_millis(700), writer.set("key", "value")).await, Ok(Ok(())));
            if !is_written {
                writer = writer.another();
            }
            is_written
        }) => {}
        () = Box::pin(play(&mut stage, &diaries)) => {}
    }
}

async fn play(stage: &mut Stage, diaries: &[Diary; 4]) {
    let number = |name| env::var(name).ok().and_then(|it| it.parse().ok());
    let seed = number("PORTOLAN_FAULTS_SEED").unwrap_or(1);
    let (mut random, mut deck, chat) =
        (StdRng::seed_from_u64(seed), Vec::new(), Stub::new([Answer::ok("")]).await);
    stage.sites.put("webhooks/ops", &json!({"url": chat.url(), "allow_private": true})).await;
    settle(&stage.sites, diaries).await;
    let mut faults = Vec::new();
    for step in 0..number("PORTOLAN_FAULTS_RUNS").unwrap_or(SHORT_RUN) {
        if deck.is_empty() {
            deck.extend(Mishap::ALL);
            deck.shuffle(&mut random);
        }
        let mishap = deck.remove(0);
        let leaders = &[Leader::Stays, Leader::HandsOver, Leader::Dies]
            [..if mishap.is_planned() { 2 } else { 3 }];
        let (leader, from_ms, heard) =
            (*leaders.choose(&mut random).unwrap(), now_ms(), chat.asked().len());
        println!("seed {seed}, step {step}: {mishap:?}, and the leader {leader:?}");
        stage.play(mishap, leader, &mut random).await;
        settle(&stage.sites, diaries).await;
        let alerts = Vec::from_iter(chat.asked().iter().map(|it| it.json()));
        let mut found = judge_alerts(mishap, &alerts[heard..]);
        for (subject, diary) in SUBJECTS.into_iter().zip(diaries) {
            found.extend(
                judge_subject(
                    &stage.sites,
                    subject,
                    (mishap, from_ms),
                    &diary.since(from_ms),
                    &alerts,
                )
                .await,
            );
        }
        found.iter().for_each(|it| println!("  WRONG: {it}"));
        faults.extend(found.iter().map(|it| format!("step {step}, {mishap:?}: {it}")));
    }
    assert!(faults.is_empty(), "seed {seed}: {faults:#?}");
}

/// Waits until all is well, and the last alerts have had their time.
async fn settle(sites: &TwoSites, diaries: &[Diary]) {
    eventually("all clients are served", async || {
        diaries.iter().all(Diary::is_served).then_some(()).ok_or("not all")
    })
    .await;
    sites
        .until("nothing is wrong", "incidents", |it| {
            items(&it["incidents"]).all(|it| it["still_wrong"] == json!([]))
        })
        .await;
    sites
        .until("all is up", "availability", |it| {
            items(&it["subjects"]).all(|it| it["state"] == "up")
        })
        .await;
    sleep(Duration::from_secs(8)).await;
}

/// The outages of `ours` that `theirs` does not have within the tolerance. Shorter ones than that need no match.
fn unmatched(ours: &[Span], theirs: &[Span]) -> Vec<Span> {
    let is_near = |one: &Span, other: &Span| {
        one.0.abs_diff(other.0).max(one.1.abs_diff(other.1)) <= TOLERANCE_MS
    };
    let long = ours.iter().filter(|it| it.1 - it.0 > TOLERANCE_MS);
    long.filter(|it| !theirs.iter().any(|other| is_near(it, other))).copied().collect()
}

async fn judge_subject(
    sites: &TwoSites,
    (name, known_as): (&str, &str),
    (mishap, from_ms): (Mishap, u64),
    noted: &[Span],
    alerts: &[Value],
) -> Vec<String> {
    let time = |it: &Value| it.as_u64().unwrap_or(u64::MAX);
    let (page, incidents) =
        (sites.get(&format!("availability?name={name}")).await, sites.get("incidents").await);
    let outages = Vec::from_iter(
        items(&page["subjects"][0]["outages"]).filter(|it| time(&it["until_ms"]) > from_ms),
    );
    let said = Vec::from_iter(
        outages.iter().rev().map(|it| (time(&it["from_ms"]), time(&it["until_ms"]))),
    );
    let relative = |spans: &[Span]| {
        Vec::from_iter(spans.iter().map(|it| [it.0, it.1].map(|at| at.saturating_sub(from_ms))))
    };
    let both = format!(
        "{known_as}: clients have {:?}, and Portolan {:?}",
        relative(noted),
        relative(&said)
    );
    println!("  {both}");
    let mut faults = Vec::new();
    if unmatched(noted, &said).len() + unmatched(&said, noted).len() > 0 {
        faults.push(both);
    }
    if outages.iter().any(|it| it["is_planned"] != mishap.is_planned()) {
        faults.push(format!("{known_as} has the wrong kind of outage"));
    }
    for (began_ms, _) in unmatched(noted, &[]).into_iter().filter(|_| !mishap.is_planned()) {
        let mut covering = items(&incidents["incidents"]).filter(|it| {
            time(&it["began_ms"]) <= began_ms + TOLERANCE_MS && began_ms < time(&it["ended_ms"])
        });
        let tells = |incident: &Value| {
            alerts.iter().any(|it| {
                it["incident"] == incident["number"]
                    && it["state"] == "firing"
                    && it["headline"].as_str().unwrap().contains(known_as)
            })
        };
        if !covering.any(tells) {
            faults.push(format!("no alert tells of the outage of {known_as}"));
        }
    }
    faults
}

fn judge_alerts(mishap: Mishap, alerts: &[Value]) -> Vec<String> {
    let (mut faults, mut told) = (Vec::new(), BTreeSet::new());
    for alert in alerts {
        println!(
            "  {} {} {} {}",
            alert["incident"], alert["state"], alert["severity"], alert["headline"]
        );
        // The readiness of sites is no outage, and `fooling` judges it.
        if alert["state"] == "firing" && alert["kind"] != "site-at-risk" {
            let is_new = told.insert(format!("{} {}", alert["incident"], alert["headline"]));
            let is_overstated = alert["severity"] == "critical"
                && !matches!(
                    mishap,
                    Mishap::BothServersDie | Mishap::PostgresDies | Mishap::MasterDies
                );
            if mishap.is_planned() || alert["incident"].is_null() || !is_new || is_overstated {
                faults.push(format!("a needless alert: {}", alert["text"]));
            }
        }
    }
    let details = json!(Vec::from_iter(alerts.iter().map(|it| &it["details"]))).to_string();
    if matches!(mishap, Mishap::MasterDies | Mishap::PostgresDies)
        && !told.is_empty()
        && !details.contains("May have lost writes")
    {
        faults.push(format!("no alert says that writes may be lost: {details}"));
    }
    faults
}

#[test]
fn an_outage_that_is_missing_or_too_short_is_found() {
    assert_eq!(
        unmatched(&[(0, 7_500), (9_000, 9_500), (20_000, 30_000)], &[(21_000, 28_500)]),
        [(0, 7_500)]
    );
    assert_eq!(unmatched(&[(0, 7_500)], &[(0, 3_600)]), [(0, 7_500)]);
}
