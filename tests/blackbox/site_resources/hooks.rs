//! Hooks that run after a loss, and checks of the operator's own.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use parking_lot::Mutex;
use portolan_tests::Site::{East, West};
use portolan_tests::eventually;
use serde_json::Value;
use tokio::net::TcpListener;

use super::{forecast_has, has_trouble, portolan};
use crate::sites::{WWW, items, on_loopback};

#[tokio::test(flavor = "multi_thread")]
async fn a_check_is_a_dependency_and_a_hook_runs_once_for_each_loss() {
    let (mut sites, dns) = on_loopback(3).await;
    let (calls, is_well) =
        (Arc::new(Mutex::new(Vec::<Value>::new())), Arc::new(AtomicBool::new(false)));
    let (noted, asked) = (Arc::clone(&calls), Arc::clone(&is_well));
    let routes =
        Router::new()
            .route("/lost", post(async move |Json(body): Json<Value>| noted.lock().push(body)))
            .route(
                "/well",
                get(async move || {
                    if asked.load(Ordering::Relaxed) {
                        StatusCode::OK
                    } else {
                        StatusCode::CONFLICT
                    }
                }),
            );
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("--allow-private --url http://{}", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, routes).await });

    let refused = portolan(
        &sites,
        &format!("site hook set well --on check --before data --method POST {url}/well"),
    )
    .await
    .complaint();
    assert!(refused.contains("so it is a GET"), "{refused}");
    portolan(&sites, &format!("site hook set well --on check --before data {url}/well"))
        .await
        .done();
    forecast_has(&sites, "failed", "the check well fails: its server has answered 409").await;
    assert!(
        portolan(&sites, "site evacuate east --apply")
            .await
            .complaint()
            .contains("the check well fails")
    );
    is_well.store(true, Ordering::Relaxed);
    portolan(
        &sites,
        &format!("site hook set tell --on loss --after traffic --site east {url}/lost"),
    )
    .await
    .done();
    portolan(&sites, &format!("site hook set wrong --on loss --after traffic {url}/nothing"))
        .await
        .done();
    sites.can_lose(East).await;
    let id = sites.propose(East, "evacuate", &serde_json::json!({})).await;
    assert!(items(&sites.plan(id).await["steps"]).all(|it| it["hook"].is_null()));

    for losses in 1..=2 {
        sites.kill_web_server(East);
        has_trouble(&sites, "site-hook-failed", "the hook wrong has failed").await;
        sites.resolves_to(dns, WWW, West).await;
        // Neither another leader nor a new hook calls again.
        portolan(&sites, &format!("site hook set late --on loss --after traffic {url}/lost"))
            .await
            .done();
        sites
            .until("the hooks are on the timeline", "timeline?subject=east", |it| {
                it.to_string().matches("the hook tell was called").count() >= losses
            })
            .await;
        portolan(&sites, "site hook delete late").await.done();
        sites.lead_from([West, East][losses - 1]).await;
        sites.start_web_server(East).await;
        eventually("the loss is over", async || {
            let troubles = sites.get("status").await["troubles"].to_string();
            (!troubles.contains("site-hook-failed")).then_some(()).ok_or(troubles)
        })
        .await;
        sites.resolves_to(dns, WWW, East).await;
        let calls = calls.lock();
        assert_eq!(calls.len(), losses, "{calls:?}");
        assert!(
            calls.iter().all(|it| it["direction"] == "loss"
                && it["site"] == "east"
                && it["hook"] == "tell")
        );
    }
}
