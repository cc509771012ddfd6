//! Tests that a provider which returns false data is detected, and that the harm stays limited.

use portolan_dns::fixtures::{data, set};
use portolan_dns::twin::{Lie, ReadFault};

use super::fixtures::{Rig, eventually};
use crate::reconciler::{RecordTroubleKind, ZoneState};

const WWW: (&str, &[&str]) = ("www A", &["192.0.2.1"]);
const FTP: (&str, &[&str]) = ("ftp A", &["192.0.2.2"]);

/// Sets up a zone that is in sync and has a record that Portolan does not manage. Then calls `lie` to make the provider
/// give false answers, and adds another desired record.
async fn lied_to(lie: impl FnOnce(&Rig)) -> Rig {
    let rig = Rig::bound().await;
    rig.twin.put(set("aaa A", &["192.0.2.99"]));
    rig.want(&[WWW]).await;
    let work = rig.work();
    rig.in_sync().await;
    work.stop().await;
    lie(&rig);
    rig.want(&[WWW, FTP]).await;
    rig
}

/// Asserts that Portolan writes no records while the DNS provider returns impossible data, and that the zone's status
/// shows an error that contains `reason`.
async fn is_refused(rig: &Rig, reason: &str) {
    let written = rig.twin.applied().len();
    let work = rig.work();
    let deadline = tokio::time::Instant::now() + std::time::Duration::from_secs(10);
    loop {
        let status = rig.status().await;
        let told = status.error.unwrap_or_default();
        if status.state == ZoneState::Failing && told.contains(reason) {
            break;
        }
        assert!(tokio::time::Instant::now() < deadline, "{told}");
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    assert_eq!(rig.twin.applied().len(), written, "nothing was written");
    work.stop().await;
    rig.twin.heal();
    let work = rig.work();
    rig.in_sync().await;
    assert_eq!(rig.at("ftp A"), Some(data(300, FTP.1)));
    work.stop().await;
}

#[tokio::test]
async fn read_that_returns_sets_of_another_zone_is_refused() {
    let rig = lied_to(|rig| rig.twin.lie(Lie::ReadsAnotherZone)).await;
    is_refused(&rig, "as a part of it").await;
}

#[tokio::test]
async fn a_list_that_is_shorter_than_its_total_is_not_believed() {
    let rig = lied_to(|rig| rig.twin.lie(Lie::EndsEarly)).await;
    is_refused(&rig, "has 0 entries, but the service reports 2").await;
}

#[tokio::test]
async fn one_read_without_any_owned_set_is_not_believed() {
    let rig = lied_to(|rig| rig.twin.fail_read_after(0, ReadFault::Empty)).await;
    let work = rig.work();
    rig.in_sync().await;
    work.stop().await;
    assert_eq!(rig.at("ftp A"), Some(data(300, FTP.1)));
    assert_eq!(rig.twin.repeated(), [], "nothing was created again");
}

#[tokio::test]
async fn a_set_that_is_read_twice_is_not_believed() {
    let rig = lied_to(|rig| rig.twin.lie(Lie::ReadsTwice)).await;
    is_refused(&rig, "twice").await;
}

#[tokio::test]
async fn read_with_a_repeating_cursor_fails_instead_of_looping() {
    let rig = lied_to(|rig| rig.twin.lie(Lie::RepeatsCursor)).await;
    is_refused(&rig, "go in a circle").await;
}

#[tokio::test]
async fn normalize_answer_about_another_set_is_rejected() {
    let rig = lied_to(|rig| rig.twin.lie(Lie::NormalizesAnother)).await;
    let work = rig.work();
    let mut told = String::new();
    for _ in 0..1_000 {
        let status = rig.status().await;
        told = status.troubles.into_iter().map(|it| it.reason.to_string()).collect();
        if told.contains("answered about") {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    assert!(told.contains("answered about"), "{told}");
    assert_eq!(rig.at("ftp A"), None);
    assert_eq!(rig.at("www A"), Some(data(300, WWW.1)), "it stays as it is");
    work.stop().await;
}

#[tokio::test]
async fn falsely_confirmed_changes_are_detected_and_retried_with_backoff() {
    let rig = lied_to(|rig| rig.twin.lie(Lie::ChangesNothing)).await;
    let work = rig.work();
    let claimed = || {
        let applied = rig.twin.applied();
        applied.iter().filter(|it| it.key.name.as_str().starts_with("ftp")).count()
    };
    eventually("it is asked again", || claimed() >= 3).await;
    let mut told = String::new();
    for _ in 0..1_000 {
        let status = rig.status().await;
        told = status.troubles.into_iter().map(|it| it.reason.to_string()).collect();
        if told.contains("does not stay so") {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    assert!(told.contains("does not stay so"), "{told}");
    assert_eq!(rig.at("ftp A"), None);
    rig.twin.heal();
    eventually("it comes true", || rig.at("ftp A").is_some()).await;
    work.stop().await;
}

#[tokio::test]
async fn side_effect_on_another_record_set_is_reported() {
    let rig = lied_to(|rig| rig.twin.lie(Lie::ChangesAnother)).await;
    let work = rig.work();
    let noticed = async |rig: &Rig| {
        for _ in 0..1_000 {
            let mut troubles = rig.status().await.troubles.into_iter();
            if let Some(it) = troubles.find(|it| it.kind == RecordTroubleKind::Unmanaged) {
                return it.key.to_string();
            }
            tokio::time::sleep(std::time::Duration::from_millis(2)).await;
        }
        panic!("nobody noticed");
    };
    let key = noticed(&rig).await;
    assert!(key.contains("aaa"), "{key}");

    // A single change of another record set during a write may be someone else's edit. If it happens at every write,
    // the plugin is blamed.
    for number in 10..40 {
        rig.want(&[WWW, ("ftp A", &[&format!("192.0.2.{number}")])]).await;
        let desired = format!("192.0.2.{number}");
        let mut stopped = false;
        for _ in 0..100 {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            let status = rig.status().await;
            stopped = status.error.is_some_and(|told| told.contains("times in a row"));
            let stands = rig.at("ftp A").is_some_and(|at| at.values[0].content == desired);
            if stopped || stands {
                break;
            }
        }
        if stopped {
            return work.stop().await;
        }
    }
    panic!("it went on writing through a provider that changes what is not its own");
}
