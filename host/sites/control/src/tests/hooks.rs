use axum::http::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use portolan_consensus::{Consistency, Space};
use portolan_site_model::Direction::{Evacuate, Return};
use portolan_site_model::PlanAction::{Apply, Approve, Reject, Resume, Skip};
use portolan_site_model::PlanState::{AwaitingApproval, Done, Failed, Refused};

use super::*;

type Requests = Arc<Mutex<Vec<(HeaderMap, Value)>>>;

/// Starts a server that answers with these statuses in turn, echoing the request headers in its body, and then hangs.
async fn server(statuses: &'static [u16]) -> (String, Requests) {
    let requests = Requests::default();
    let seen = requests.clone();
    let answer = move |headers: HeaderMap, body: String| async move {
        let (status, echo) = (statuses.get(seen.lock().len()), format!("{headers:?}"));
        seen.lock().push((headers, serde_json::from_str(&body).unwrap()));
        match status {
            Some(status) => (StatusCode::from_u16(*status).unwrap(), echo),
            None => std::future::pending().await,
        }
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
    (origin, requests)
}

async fn set_hook(stage: &Stage, fields: Value) -> Result<(), SitesError> {
    let mut hook = json!({"name": "promote", "when": "before", "phase": "data"});
    hook.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    stage.sites.hooks().set(parsed(hook), None).await.map(drop)
}

#[tokio::test]
async fn a_retried_call_keeps_its_key_raises_its_fence_and_leaks_no_secret() {
    let (stage, (origin, requests)) = (Stage::new().await, server(&[503, 409, 200, 204]).await);
    let credential = json!({"name": "db", "origin": origin, "value": "Bearer hunter2"});
    stage.sites.credentials().set(parsed(credential), None).await.unwrap();
    let call = |url: &str| json!({"call": {"url": url, "credential": "db", "allow_private": true}});
    assert_refused(set_hook(&stage, call("https://other.example.test/")).await, "is sent only to");
    set_hook(&stage, call(&format!("{origin}/promote"))).await.unwrap();
    assert_refused(stage.sites.credentials().delete("db", None).await, "the hook promote");

    let id = stage.start(Evacuate).await;
    assert!(stage.ends(id, Failed).await.reason.unwrap().contains("409"));
    assert_eq!(stage.twin.moves(), ["lines: evacuation"]);
    stage.act(id, Resume).await.unwrap();
    stage.ends(id, Done).await;
    stage.ends(stage.start(Return).await, Done).await;

    let requests = requests.lock().clone();
    let header =
        |name: &str| Vec::from_iter(requests.iter().map(|it| it.0[name].to_str().unwrap()));
    assert_eq!(header("authorization"), ["Bearer hunter2"; 4]);
    let keys = header("idempotency-key");
    assert!(keys[..3] == [keys[0]; 3] && keys[3] != keys[0]);
    let fences =
        Vec::from_iter(header("portolan-fence").iter().map(|it| it.parse::<u64>().unwrap()));
    assert!(fences[0] == fences[1] && fences[1] < fences[2] && fences[2] < fences[3]);
    assert_eq!([&requests[2].1["direction"], &requests[3].1["direction"]], ["evacuate", "return"]);
    let state = stage.sites.store.member.state(Consistency::Stale).await.unwrap();
    for (key, record) in state.range(Space::System, "sites/", "") {
        assert!(!String::from_utf8_lossy(&record.value).contains("hunter2"), "{key}");
    }
}

#[tokio::test]
async fn a_call_that_is_not_allowed_stops_the_check_and_one_that_hangs_can_be_skipped() {
    let (stage, (url, requests)) = (Stage::new().await, server(&[]).await);
    set_hook(&stage, json!({"call": {"url": url}})).await.unwrap();
    let at_once = stage.create("east", Evacuate, json!({"apply": true}));
    assert_refused(at_once.await, "allow_private");
    let id = stage.create("east", Evacuate, json!({})).await.unwrap();
    stage.act(id, PlanAction::Apply).await.unwrap();
    let refused = stage.ends(id, Refused).await;
    assert!(refused.reason.unwrap().contains("allow_private"));
    assert!(requests.lock().is_empty() && stage.twin.moves().is_empty());

    set_hook(
        &stage,
        json!({"timeout_ms": 100, "call": {"url": url, "allow_private": true, "attempts": 1}}),
    )
    .await
    .unwrap();
    let id = stage.start(Evacuate).await;
    assert!(stage.ends(id, Failed).await.reason.unwrap().contains("no answer within 100 ms"));
    stage.act(id, Skip).await.unwrap();
    stage.ends(id, Done).await;
}

#[tokio::test]
async fn an_approval_counts_for_one_step_and_can_be_denied_or_expire() {
    let stage = Stage::new().await;
    let earlier = stage.create("east", Evacuate, json!({})).await.unwrap();
    for hook in [
        json!({"name": "a", "approval": "Ready?", "on": "evacuate"}),
        json!({"name": "b", "approval": "Sure?", "on": "evacuate"}),
        json!({"name": "c", "approval": "West?", "site": "west"}),
        json!({"name": "d", "approval": "Back?", "on": "return", "timeout_ms": 100}),
    ] {
        set_hook(&stage, hook).await.unwrap();
    }
    assert_refused(stage.act(earlier, Apply).await, "out of date");
    let id = stage.start(Evacuate).await;
    let step = stage.ends(id, AwaitingApproval).await.current().map(|it| it.0);
    stage.sites.plans.act(id, Approve, step).await.unwrap();
    stage.ends(id, AwaitingApproval).await;
    assert_refused(stage.sites.plans.act(id, Approve, step).await, "is not at step");
    assert_refused(stage.act(id, Resume).await, "not possible");
    stage.act(id, Reject).await.unwrap();
    assert_refused(stage.act(id, Approve).await, "state failed");
    stage.act(id, Resume).await.unwrap();
    stage.ends(id, AwaitingApproval).await;
    assert_eq!(stage.twin.moves(), ["lines: evacuation"]);
    stage.act(id, Approve).await.unwrap();
    stage.ends(id, Done).await;

    let expired = stage.until(stage.start(Return).await, |it| it.state == Failed).await;
    assert_eq!(expired.reason.unwrap(), "d has failed: nobody has approved it in time");
}

#[tokio::test]
async fn a_wrong_hook_or_credential_names_its_field() {
    let stage = Stage::new().await;
    let url = "https://db.example.test";
    for (hook, message) in [
        (json!({}), "call: give either"),
        (json!({"name": "a/b", "approval": "?"}), "name: "),
        (json!({"approval": "\u{1b}[2J"}), "approval: "),
        (json!({"approval": "?", "site": "eats"}), "site: there is no site"),
        (json!({"call": {"url": "db.example.test:80"}}), "call.url: "),
        (json!({"call": {"url": "https://a:b@db.example.test"}}), "call.url: has a user"),
        (json!({"call": {"url": url, "method": "TRACE"}}), "call.method: "),
        (json!({"call": {"url": url, "body": "{"}}), "call.body: "),
        (json!({"call": {"url": url, "attempts": 0}}), "call.attempts: "),
        (json!({"call": {"url": url, "credential": "none"}}), "call.credential: there is no"),
        (json!({"call": {"url": url}, "timeout_ms": u64::MAX}), "timeout_ms: "),
    ] {
        assert_refused(set_hook(&stage, hook).await, message);
    }
    for (field, value) in [
        ("value", "a\r\nHost: b"),
        ("header", "Portolan-Fence"),
        ("origin", "https://db.example.test/path"),
    ] {
        let mut credential = json!({"name": "db", "origin": url, "value": "secret"});
        credential[field] = value.into();
        assert_refused(parsed::<Credential>(credential).check(), &format!("{field}: "));
    }
}

#[tokio::test]
async fn a_watched_hook_is_not_called_even_by_a_plan_that_has_begun() {
    let (stage, (url, requests)) = (Stage::new().await, server(&[409, 200]).await);
    let hook =
        |mode: Option<&str>| json!({"call": {"url": url, "allow_private": true}, "mode": mode});
    set_hook(&stage, hook(None)).await.unwrap();
    let id = stage.start(Evacuate).await;
    stage.ends(id, Failed).await;
    for mode in [Some("watch"), None] {
        set_hook(&stage, hook(mode)).await.unwrap();
        stage.act(id, Resume).await.unwrap();
        assert!(stage.ends(id, Failed).await.reason.unwrap().contains("only watches"));
    }
    assert_eq!(requests.lock().len(), 1);
    set_hook(&stage, hook(Some("manage"))).await.unwrap();
    stage.act(id, Resume).await.unwrap();
    stage.ends(id, Done).await;
}
