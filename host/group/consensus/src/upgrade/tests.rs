use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use portolan_store::{Consistency, Space, Txn};

use crate::testing::options;
use crate::{Feature, Member, Options, Versions};

async fn start_awaiting_a_check(data: &Path) -> Member {
    Member::start(Options { awaits_level_check: true, ..options(data) }).await.unwrap()
}

/// Leaves the directory of a group of one at this level, with the key `old`.
async fn leave_at_level(data: &Path, features: u32) {
    let member = Member::start_as(options(data), Versions { features, ..Versions::default() });
    let member = member.await.unwrap();
    member.txn(Txn::new().put(Space::User, "old", "kept")).await.unwrap();
    until(|| member.raised_level().is_some()).await;
    member.lifecycle().shutdown().await.unwrap();
}

async fn until(is_met: impl Fn() -> bool) {
    let met = async {
        while !is_met() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), met).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_group_has_this_level_from_its_start_and_asks_no_check() {
    let (data, this) = (tempfile::tempdir().unwrap(), Versions::default());
    let member = start_awaiting_a_check(data.path()).await;
    assert_eq!(member.feature_level().level, this.features);
    until(|| member.raised_level().is_some_and(|it| it.document.level == this.features)).await;
    member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_requests_on_old_data_wait_for_the_raise() {
    let data = tempfile::tempdir().unwrap();
    leave_at_level(data.path(), 2).await;
    let member = Member::start(options(data.path())).await.unwrap();
    let write = member.txn(Txn::new().put(Space::User, "new", "v"));
    let (written, read) =
        tokio::join!(write, member.get(Space::User, "old", Consistency::Linearizable));
    assert_eq!(read.unwrap().unwrap().value, "kept");
    let raised = member.raised_level().unwrap();
    assert_eq!(raised.document.level, Versions::default().features);
    assert!(raised.modified < written.unwrap().revision);
    member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_holds_the_level_of_the_previous_release_and_no_lower_one() {
    let (data, this) = (tempfile::tempdir().unwrap(), Versions::default());
    leave_at_level(data.path(), 2).await;
    let member = start_awaiting_a_check(data.path()).await;
    member.txn(Txn::new().put(Space::User, "new", "v")).await.unwrap();
    assert_eq!(member.feature_level().level, this.oldest_level());

    let objects = Arc::new(AtomicBool::new(true));
    let asked = Arc::clone(&objects);
    member.check_before_raising_level(move || {
        std::future::ready(asked.load(Ordering::Relaxed).then(|| "a plugin is old".into()))
    });
    let objection = || member.why_without(Feature::UndoableSteps);
    until(|| objection().is_some_and(|it| it == "a plugin is old")).await;
    assert_eq!(member.feature_level().level, this.oldest_level());

    objects.store(false, Ordering::Relaxed);
    until(|| member.feature_level().level == this.features).await;
    assert_eq!(objection(), None);
    member.lifecycle().shutdown().await.unwrap();
}
