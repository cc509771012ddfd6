//! What outlives a call: the cache, the handles of zones, and pending changes.

use portolan_sandbox::{Change, Outcome, ProviderError, SandboxOptions};
use serde_json::json;

use crate::calls::set;
use crate::common::{grants, load, options, sandbox, tell};

#[tokio::test(flavor = "multi_thread")]
async fn each_binding_and_each_version_has_its_own_cache() {
    let sandbox = sandbox(options());
    let (plugin, grants) = (load(&sandbox, "hostile").await, grants(json!([])));
    let (one, other) = (plugin.dns(grants.clone()), plugin.dns(grants.clone()));
    let newer = load(&sandbox, "kind").await.dns(grants);
    for (binding, expected) in [(&one, "1"), (&one, "2"), (&other, "1"), (&newer, "1")] {
        assert_eq!(tell(binding, "count calls").await.unwrap().0, expected);
    }
    let too_large = format!("repeat 2 count {}", "x".repeat(4_096));
    assert_eq!(tell(&one, &too_large).await.unwrap().0, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_zone_is_looked_up_once_and_again_after_an_error() {
    let plugin = load(&sandbox(options()), "hostile").await.dns(grants(json!([])));
    let handle =
        async |zone| plugin.read(zone, None, None).await.unwrap().page.sets.remove(0).handle;
    assert_eq!([handle("a").await, handle("b").await, handle("a").await], ["1", "2", "1"]);
    plugin.read("a", None, Some("gone")).await.unwrap_err();
    assert_eq!([handle("a").await, handle("b").await], ["3", "2"]);
}

/// A change that the test plugin treats as this job, in the zone `jobs.example`.
pub(crate) fn job(course: &str) -> Change {
    Change { key: set(course).key, before: None, after: Some(set(course)) }
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_changes_are_polled_until_they_end_or_time_is_up() {
    let sandbox = sandbox(SandboxOptions { pending_ms: 5_000, ..options() });
    let plugin = load(&sandbox, "hostile").await.dns(grants(json!([])));
    let changes = ["wait,wait,done", "done", "for ever", "wait,fail"].map(job);
    let unknown = "the job `for ever` has not ended within 5s (`pending_ms`)";
    assert_eq!(
        plugin.apply("jobs.example", &changes).await.unwrap(),
        [
            Ok(Outcome::Applied),
            Ok(Outcome::Applied),
            Err(ProviderError::UnknownOutcome(unknown.into())),
            Err(ProviderError::Conflict("failed".into()))
        ]
    );
}
