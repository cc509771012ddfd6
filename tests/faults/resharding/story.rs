//! One scenario from the first key to the audit.

use std::collections::BTreeMap;

use portolan_tests::hash_slot;
use serde_json::Value;

use crate::dataset::{Condition, Dataset};
use crate::defects::Defect;
use crate::disturbance::{self, Death, Outset};
use crate::memory::{Weights, evicted_keys, make_room_for_audit};
use crate::operator::{self, Move};
use crate::oracle::{Account, Audit, Figures, Findings, lost_step, reported_keys};
use crate::scenario::{Disturbance, Limit, Operation};
use crate::sessions::{Session, Sessions};
use crate::slots::{Claims, Slots};
use crate::testbed::Testbed;
use crate::waiters::Waiters;
use crate::writer::{Writer, Writes};

pub(crate) async fn play(testbed: &mut Testbed, defect: Option<Defect>) -> Findings {
    let scenario = testbed.scenario.clone();
    let dataset = Dataset::of(&scenario);
    operator::prepare(testbed).await;
    let claims = Claims::of(testbed).await;
    let weights = Weights::load(testbed, &dataset, &claims).await;
    testbed.replicated().await;
    testbed.cluster.all_up().await;
    testbed.note("the dataset is written");

    let waiters = Waiters::start(&scenario, &testbed.nodes[0], &claims).await;
    let sessions = Sessions::start(testbed.client(), &dataset);
    let writer = Writer::start(testbed.client());
    if let Some(defect) = defect {
        defect.before(testbed).await;
    }
    let mut moving = plan(testbed, &weights).await;
    let outset = Outset::of(testbed).await;
    testbed.impair_bus();
    moving.start(testbed).await;
    let seen = disturbance::cause(testbed, &dataset, &outset, &moving, defect).await;
    if scenario.disturbance == Disturbance::Pause && seen.stop.is_some() {
        if let Limit::TightAfterPause { .. } = scenario.limit {
            weights.limit(testbed, &moving.incoming).await;
        }
        moving.order(testbed, "resume").await;
    }
    moving.see_through(testbed).await;
    if let Some(defect) = defect {
        defect.after(testbed, &dataset, &mut moving).await;
    }

    let last_claims = Claims::of(testbed).await;
    let moved = last_claims.moved_since(&outset.claims);
    let stranded = waiters.stranded(&moved, &moving.warnings).await;
    let account = match moving.has_started() {
        true => Some(moving.account(testbed).await),
        false => None,
    };
    if scenario.has_second_wave {
        operator::give_back(testbed, &moved, &last_claims, &outset.claims).await;
    }
    let is_drained = moving.refusals.is_empty() && moved == moving.accepted;
    if scenario.operation == Operation::ScaleIn && is_drained {
        testbed.insist("DELETE", "/shards/0", &Value::Null).await;
    }
    let (sessions, writes) = (sessions.finish().await, writer.finish().await);
    make_room_for_audit(testbed).await;
    let audit = audit(testbed, &dataset, &sessions, &writes, seen.death.as_ref()).await;
    testbed.note("the audit is done");

    let events = testbed.events().await;
    let size = |slots| true_size(&dataset, &writes, slots);
    Findings {
        audit,
        evicted: evicted_keys(testbed).await,
        reported: reported_keys(&events),
        lost_step: lost_step(&events),
        stop: seen.stop,
        unconfirmed_keys: seen.unconfirmed_keys,
        open_slots: last_claims.open,
        stranded,
        accepted: size(&moving.accepted),
        moved: size(&moved),
        is_size_estimated: moving.warnings.iter().any(|it| it.contains("the sizes are estimates")),
        account: account.map(|(state, moved)| Account { state, size: moving.announced, moved }),
        refusals: moving.refusals,
        out_of_memory: writes.out_of_memory,
    }
}

/// The plan to apply. A first plan tells which slots move, so that the memory limits can be cut to them.
async fn plan(testbed: &Testbed, weights: &Weights) -> Move {
    let first = Move::propose(testbed).await;
    if let Limit::None | Limit::TightAfterPause { .. } = testbed.scenario.limit {
        return first;
    }
    weights.limit(testbed, &first.incoming).await;
    match testbed.scenario.limit {
        Limit::TightAfterPlanning { .. } => first,
        _ => Move::propose(testbed).await,
    }
}

/// The least and the most that clients have had in these slots during the move.
fn true_size(dataset: &Dataset, writes: &Writes, slots: &Slots) -> [Figures; 2] {
    let fresh = writes.acks.iter().filter(|ack| slots.contains(&hash_slot(&ack.key))).count();
    let old = Figures {
        slots: slots.len(),
        keys: dataset.keys_in(slots),
        bytes: dataset.bytes_in(slots),
    };
    [old, Figures { keys: old.keys + fresh, ..old }]
}

/// Reads all keys back, and keeps what a killed master's own writes have cost apart from what the move has cost.
async fn audit(
    testbed: &Testbed,
    dataset: &Dataset,
    sessions: &BTreeMap<String, Session>,
    writes: &Writes,
    death: Option<&Death>,
) -> Audit {
    let (mut audit, mut client) = (Audit::default(), testbed.client());
    let has_died_with =
        |session: &Session| death.is_some_and(|it| session.extended_by.contains(&it.node));
    for batch in &dataset.batches {
        for (key, condition) in batch.check(&mut client).await {
            match (condition, sessions.get(&key)) {
                (Condition::Whole, _) => {}
                (Condition::Damaged, _) => audit.damaged.push(key),
                (Condition::Missing, Some(session)) if session.has_lapsed => audit.lapsed += 1,
                (Condition::Missing, Some(session)) if has_died_with(session) => {
                    audit.own_writes += 1
                }
                (Condition::Missing, _) => audit.missing_old.push(key),
            }
        }
    }
    for ack in &writes.acks {
        if client.insist(&ack.key, &["GET", &ack.key]).await.text() == ack.key {
            continue;
        }
        match death.is_some_and(|it| ack.node == it.node && ack.at >= it.replicated_until) {
            true => audit.own_writes += 1,
            false => audit.missing_fresh.push(ack.key.clone()),
        }
    }
    audit
}
