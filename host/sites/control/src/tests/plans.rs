use portolan_consensus::{Space, Txn};
use portolan_site_model::Direction::{Evacuate, Return};
use portolan_site_model::PlanAction::{Apply, Pause, Resume, Rollback, Skip};
use portolan_site_model::PlanState::{Done, Failed, Refused, RolledBack};

use super::*;
use crate::leader::fence::Fence;

fn is_at(kind: StepKind, state: StepState, attempts: u32) -> impl Fn(&Plan) -> bool {
    move |plan| {
        plan.current()
            .is_some_and(|(_, it)| (it.kind, it.state, it.attempts) == (kind, state, attempts))
    }
}

#[tokio::test]
async fn a_site_leaves_in_the_chosen_order_and_returns_in_the_reverse() {
    let stage = Stage::new().await;
    let id = stage.create("EAST", Evacuate, json!({"order": "data-first"})).await.unwrap();
    assert_refused(stage.create("east", Return, json!({})).await, "east is not evacuated");
    stage.act(id, Apply).await.unwrap();
    let report = stage.ends(id, Done).await.report;
    assert_eq!(stage.twin.moves(), ["masters: evacuation", "lines: evacuation"]);
    assert_eq!(
        (report.longest_stall.unwrap().shard, report.differences),
        (1, vec!["CT differs".into()])
    );
    assert!(stage.evacuation().await.unwrap().is_complete);
    assert_refused(stage.create("west", Evacuate, json!({"force": true})).await, "two sites");
    assert_refused(stage.create("east", Evacuate, json!({})).await, "already");
    assert_refused(stage.act(id, Apply).await, "state done");

    stage.ends(stage.start(Return).await, Done).await;
    assert_eq!(stage.twin.moves(), ["lines: return", "masters: return"]);
    assert_eq!(stage.evacuation().await, None);
    assert_refused(stage.act(id, Rollback).await, "not possible");
}

#[tokio::test]
async fn of_two_concurrent_evacuations_of_different_sites_only_one_starts() {
    let stage = Stage::new().await;
    let [east, west] =
        ["east", "west"].map(|site| stage.create(site, Evacuate, json!({"apply": true})));
    let (east, west) = tokio::join!(east, west);
    assert_ne!(east.is_ok(), west.is_ok());
}

#[tokio::test]
async fn force_overrides_a_risk_and_does_not_empty_the_last_site() {
    let stage = Stage::new().await;
    let proposed = stage.create("east", Evacuate, json!({"step_timeout_ms": 1000})).await.unwrap();
    stage.twin.risks.lock().push(Risk::new(RiskKind::NoSpare, "shop", "shop has no spare"));
    assert_refused(stage.create("east", Evacuate, json!({"apply": true})).await, "no spare");
    stage.act(proposed, Apply).await.unwrap();
    assert_eq!(stage.ends(proposed, Refused).await.reason.unwrap(), "shop has no spare");

    let forced = |to| json!({"apply": true, "force": true, "to": to});
    *stage.twin.down.lock() = vec!["north", "west"];
    assert_refused(stage.create("east", Evacuate, forced(None)).await, "no other site");
    stage.twin.down.lock().pop();
    assert_refused(stage.create("east", Evacuate, forced(Some("north"))).await, "cannot take over");
    assert_refused(
        stage.create("east", Evacuate, forced(Some("south"))).await,
        "to: there is no site",
    );
    assert_eq!((stage.twin.moves().len(), stage.evacuation().await), (0, None));
    stage.ends(stage.create("east", Evacuate, forced(None)).await.unwrap(), Done).await;
}

#[tokio::test]
async fn a_ttl_wait_survives_a_new_leader_and_a_pause_and_can_be_rolled_back() {
    let mut stage = Stage::new().await;
    *stage.twin.ttl.lock() = Duration::from_secs(3_600);
    let id = stage.start(Evacuate).await;
    let first = stage.until(id, is_at(StepKind::WaitTtl, StepState::Running, 1)).await;
    stage.lead_anew();
    stage.until(id, is_at(StepKind::WaitTtl, StepState::Running, 2)).await;
    stage.act(id, Pause).await.unwrap();
    stage.until(id, is_at(StepKind::WaitTtl, StepState::Pending, 2)).await;
    stage.act(id, Resume).await.unwrap();
    let third = stage.until(id, is_at(StepKind::WaitTtl, StepState::Running, 3)).await;
    assert_eq!(third.current().unwrap().1.until_ms, first.current().unwrap().1.until_ms);

    stage.twin.risks.lock().push(Risk::new(RiskKind::Quota, "ali", "no obstacle to a rollback"));
    let back = stage.act(id, Rollback).await.unwrap();
    stage.ends(back, Done).await;
    assert_eq!(stage.ends(id, RolledBack).await.undone_by, Some(back));
    assert_eq!(stage.twin.moves(), ["lines: evacuation", "lines: return"]);
    assert_eq!(stage.evacuation().await, None);
}

#[tokio::test]
async fn a_failed_step_stops_the_plan_until_it_is_resumed() {
    let stage = Stage::new().await;
    *stage.twin.obstacle.lock() = Some(|| SitesError::Unavailable("it lags".into()));
    let id = stage
        .create("east", Evacuate, json!({"apply": true, "step_timeout_ms": 1000}))
        .await
        .unwrap();
    assert_eq!(stage.ends(id, Failed).await.reason.unwrap(), "move-masters has failed: it lags");
    assert!(!stage.evacuation().await.unwrap().is_complete);
    assert_refused(stage.act(id, Skip).await, "cannot be skipped");

    *stage.twin.obstacle.lock() = None;
    *stage.twin.down.lock() = vec!["north", "west"];
    stage.act(id, Resume).await.unwrap();
    assert!(stage.ends(id, Failed).await.reason.unwrap().contains("no other site"));
    stage.twin.down.lock().clear();
    stage.act(id, Resume).await.unwrap();
    assert_eq!(stage.ends(id, Done).await.reason, None);
    assert_eq!(stage.twin.moves(), ["lines: evacuation", "masters: evacuation"]);
}

#[tokio::test]
async fn a_rolled_back_return_leaves_the_site_evacuated() {
    let stage = Stage::new().await;
    stage.ends(stage.start(Evacuate).await, Done).await;
    *stage.twin.ttl.lock() = Duration::from_secs(3_600);
    let id = stage.start(Return).await;
    stage.until(id, is_at(StepKind::WaitTtl, StepState::Running, 1)).await;
    stage.ends(stage.act(id, Rollback).await.unwrap(), Done).await;
    assert_eq!(
        stage.twin.moves()[2..],
        ["masters: return", "lines: evacuation", "masters: evacuation"]
    );
    assert!(stage.evacuation().await.unwrap().is_complete);
}

#[tokio::test]
async fn new_proposals_displace_old_proposals_but_no_applied_plan() {
    let stage = Stage::new().await;
    stage.ends(stage.start(Evacuate).await, Done).await;
    stage.ends(stage.start(Return).await, Done).await;
    for _ in 0..12 {
        stage.create("east", Evacuate, json!({})).await.unwrap();
    }
    let kept = stage.sites.plans.list().await.unwrap();
    assert!(kept.iter().map(|it| it.id).eq((5..=14).rev().chain([2, 1])));
    assert_eq!(stage.sites.store.forecast(3).await.unwrap(), None);
}

#[tokio::test]
async fn a_former_leader_writes_nothing_in_any_domain() {
    let stage = Stage::new().await;
    let store = &stage.sites.store;
    let (former, present) =
        (Fence::claim(store).await.unwrap(), Fence::claim(store).await.unwrap());
    let write = async |fence: Fence| {
        let fenced = store.member.with_hook(Arc::new(fence));
        fenced.txn(Txn::new().put(Space::Shards, "key", "value")).await
    };
    assert!(write(former).await.is_err());
    assert!(write(present).await.is_ok());
}
