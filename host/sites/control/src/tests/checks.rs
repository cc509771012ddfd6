use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Barrier;
use tokio::time::timeout;

use super::*;

#[tokio::test]
async fn many_sites_are_checked_side_by_side_and_share_the_calls_of_a_hook() {
    const SITES: usize = 800;
    let mut stage = Stage::new().await;
    stage.leader = None;
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = calls.clone();
    let answer = move || async move { counted.fetch_add(1, Ordering::Relaxed).to_string() };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
    let hook = json!({
        "name": "ready", "on": "check", "when": "before", "phase": "verify", "call": {"url": url, "allow_private": true},
    });
    stage.sites.hooks().set(parsed(hook), None).await.unwrap();

    *stage.twin.more_sites.lock() = SITES - 3;
    *stage.twin.meeting.lock() = Some(Arc::new(Barrier::new(8)));
    let checked = timeout(Duration::from_secs(90), stage.sites.check(None, false)).await;
    let forecasts = checked.expect("eight forecasts run together").unwrap();
    let sites = Vec::from_iter(forecasts.iter().map(|it| &it.scenario.site));
    assert!(sites.len() == SITES && sites.is_sorted(), "{sites:?}");
    let is_proven = |it: &Dependency| it.kind == DependencyKind::Hook && it.state == Proof::Proven;
    assert!(forecasts.iter().all(|it| it.dependencies.iter().any(is_proven)), "{:?}", forecasts[0]);
    let calls = calls.load(Ordering::Relaxed);
    assert!((SITES / 8..=SITES / 2).contains(&calls), "{calls} calls");
}
