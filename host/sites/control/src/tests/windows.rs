use chrono::DateTime;
use portolan_consensus::Txn;
use portolan_consensus::documents::encode;
use portolan_site_model::PlanState::{Done, Refused, RolledBack};
use portolan_types::now_ms;

use super::*;
use crate::catalogue::{NamedDocument as _, ScheduledWindow};
use crate::store::SPACE;

fn window(fields: Value) -> Window {
    let mut window =
        json!({"name": "night", "site": "east", "action": "drill", "time_zone": "Europe/Berlin"});
    window.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    parsed(window)
}

/// Stores a maintenance window as if it had been set long ago and had become due `ago_s` seconds ago.
async fn due(stage: &Stage, ago_s: i64, fields: Value) {
    let at = DateTime::from_timestamp(now_ms() as i64 / 1_000 - ago_s, 0).unwrap();
    let window =
        Window { at: Some(at.naive_utc().to_string()), time_zone: "UTC".into(), ..window(fields) };
    let scheduled = ScheduledWindow { window, after_ms: 0, last_plan: None };
    let txn = Txn::new().put(SPACE, ScheduledWindow::key("night"), encode(&scheduled));
    stage.sites.store.commit(txn).await.unwrap();
}

#[tokio::test]
async fn a_window_opens_once_and_the_next_leader_closes_it() {
    let mut stage = Stage::new().await;
    due(&stage, 0, json!({"action": "drain", "duration_ms": 2000})).await;
    let drain = stage.ends(1, Done).await;
    stage.lead_anew();
    assert!(Some(stage.ends(2, Done).await.created_ms) >= drain.return_at_ms);
    let mut moves = stage.twin.moves();
    moves.dedup();
    assert_eq!(moves, ["lines: drain", "lines: return"]);
    let view = stage.sites.windows().show("night").await.unwrap().document;
    assert_eq!((view.next_ms, view.last_plan), (None, Some(1)));
}

#[tokio::test]
async fn a_drill_that_fails_returns_its_site_at_once_and_is_reported() {
    let stage = Stage::new().await;
    *stage.twin.obstacle.lock() = Some(|| SitesError::Conflict("no replica".into()));
    due(&stage, 0, json!({"duration_ms": 3_600_000})).await;
    stage.ends(2, Done).await;
    let status = stage.sites.status().await.unwrap();
    assert_eq!(
        (status.evacuation, status.failed_runs),
        (None, vec![stage.ends(1, RolledBack).await])
    );
}

#[tokio::test]
async fn a_window_neither_opens_hours_late_nor_undoes_an_operators_drain() {
    let stage = Stage::new().await;
    due(&stage, 7_200, json!({})).await;
    assert!(stage.ends(1, Refused).await.reason.unwrap().contains("no leader"));
    let drain =
        stage.create("east", Direction::Evacuate, json!({"apply": true, "traffic_only": true}));
    stage.ends(drain.await.unwrap(), Done).await;
    due(&stage, 0, json!({})).await;
    assert!(stage.ends(3, Refused).await.reason.unwrap().contains("already"));
    assert_eq!(stage.twin.moves(), ["lines: drain"]);
    assert_refused(
        stage.sites.windows().set(window(json!({"at": "2020-01-01 00:00"})), None).await,
        "has passed",
    );
}

#[test]
fn a_daily_window_opens_once_on_the_days_when_clocks_change() {
    let daily = window(json!({"cron": "30 2 * * *"}));
    let ms = |utc: &str| {
        DateTime::parse_from_rfc3339(&format!("2031-{utc}:00Z")).unwrap().timestamp_millis() as u64
    };
    for openings in [
        ["03-29T01:30", "03-30T01:00", "03-31T00:30"],
        ["10-25T00:30", "10-26T00:30", "10-27T01:30"],
    ] {
        for pair in openings.windows(2) {
            assert_eq!(daily.next_after(ms(pair[0]) + 7).unwrap(), Some(ms(pair[1])), "{pair:?}");
        }
    }
    // This time is within the hour that repeats when the clocks go back.
    assert!(daily.next_after(ms("10-26T01:10")).unwrap().is_some());
}

#[test]
fn a_wrong_window_names_its_field() {
    for (fields, message) in [
        (json!({}), "at: give either"),
        (json!({"at": "tomorrow"}), "at: is not a date"),
        (json!({"at": "2031-03-30 02:30"}), "skip this time"),
        (json!({"at": "2031-03-09 02:00", "time_zone": "Beijing"}), "time_zone: "),
        (json!({"cron": "* * * * * *"}), "five fields"),
        (json!({"cron": "0 25 * * *"}), "cron: "),
        (json!({"cron": "*/0 2 * * *"}), "cron: "),
        (json!({"cron": "0 2 30 2 *"}), "no day that exists"),
        (json!({"cron": "0 2 * * SUN", "action": "drain"}), "has to close"),
        (json!({"cron": "0 2 * * SUN", "to": "East"}), "to: is the site itself"),
    ] {
        assert_refused(window(fields).check(), message);
    }
}
