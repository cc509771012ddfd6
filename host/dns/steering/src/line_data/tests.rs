use std::collections::BTreeSet;

use portolan_consensus::documents::{decode, encode};
use portolan_consensus::testing::{options, until_ready};
use portolan_consensus::{Consistency, Member, Txn};
use serde_json::{Value, json};

use crate::line_data::schedule::sweep;
use crate::line_data::source::{CHUNKS, SPACE, Source, Version};
use crate::line_data::{LineData, LineImport};

/// A fixture: the stored JSON of a source of ISP line data, with all fields of feature level 2. Every later release
/// must read it without loss.
fn stored() -> Value {
    let version = |id: &str, networks: [usize; 2]| {
        json!({"id": id, "digest": id, "bytes": 9, "chunks": 1, "format": "list", "networks": networks,
               "imported_ms": 5})
    };
    json!({"version": 1, "written_by": "0.1.0", "document": {
        "priority": 7,
        "subscription": {"sealed": "AAAA", "origin": "https://lists.example.com", "interval_ms": 3_600_000,
                         "allow_private": true, "line": "OverSea", "invert": true},
        "data": version("old", [80, 10]),
        "held": version("held", [3, 0]),
        "attempt": {"at_ms": 9, "failure": {"reason": "no answer", "since_ms": 8}},
        "is_due": true,
    }})
}

fn source() -> Source {
    decode("line-source/a", stored().to_string().as_bytes()).unwrap()
}

#[test]
fn every_field_is_read_and_written_again() {
    let written: Value = serde_json::from_slice(&encode(&source())).unwrap();
    assert_eq!(written["document"], stored()["document"]);
}

#[test]
fn a_download_is_held_if_it_has_lost_a_third_or_a_family() {
    for (networks, doubt) in [
        ([59, 1], None),
        ([58, 1], Some("of networks falls from 90 to 59")),
        ([900, 0], Some("IPv6 networks falls from 10 to 0")),
        ([0, 0], Some("it has no networks")),
    ] {
        let mut source = source();
        let digest = "new".to_owned();
        let new = Version { digest, networks, ..source.held.clone().unwrap() };
        source.downloaded(Ok(new.clone()), 10);
        assert_eq!(source.data.as_ref() == Some(&new), doubt.is_none());
        match (doubt, source.trouble("a")) {
            (Some(doubt), Some(trouble)) => assert!(trouble.message.contains(doubt), "{trouble:?}"),
            (doubt, trouble) => assert_eq!((doubt, trouble, source.held), (None, None, None)),
        }
    }
}

#[test]
fn a_failed_download_is_retried_with_backoff_up_to_the_interval() {
    let (mut source, mut now_ms, mut pauses) = (source(), 0, Vec::new());
    assert_eq!(source.next_download_ms(), Some(0));
    source.downloaded(Ok(source.data.clone().unwrap()), now_ms);
    for _ in 0..9 {
        let due_ms = source.next_download_ms().unwrap();
        pauses.push((due_ms - now_ms) / 60_000);
        now_ms = due_ms;
        source.downloaded(Err("no answer".into()), now_ms);
    }
    assert_eq!(pauses, [60, 1, 1, 2, 4, 8, 16, 32, 60]);
    assert_eq!(source.trouble("a").unwrap().since_ms, Some(3_600_000));
}

async fn chunks(member: &Member) -> usize {
    let state = member.state(Consistency::Stale).await.unwrap();
    state.range(SPACE, CHUNKS, "").count()
}

#[tokio::test(flavor = "multi_thread")]
async fn store_keeps_only_used_chunks_and_never_uses_its_reserve() {
    let home = tempfile::tempdir().unwrap();
    let mut options = options(home.path());
    options.limits.max_live_bytes = 180_000;
    let member = Member::start(options).await.unwrap();
    until_ready(&member).await;
    let data = LineData::new(member.clone());
    let import = async |name: &str, line: &str| {
        let rows = (0..18_000).map(|it| format!("{line} 198.18.{}.{}\n", it / 128, it % 128 * 2));
        data.import(name, String::from_iter(rows).into(), &LineImport::default()).await
    };
    let line = || data.table().borrow().locate([198, 18, 140, 0].into()).0.map(ToString::to_string);
    for code in ["CT", "CU"] {
        import("a", code).await.unwrap();
        assert_eq!((line().as_deref(), chunks(&member).await), (Some(code), 2));
    }
    assert_eq!(import("b", "CT").await.unwrap().status.overruled, 18_000);
    let refused = import("a", "CMCC").await.unwrap_err().to_string();
    assert!(refused.contains("180000"), "{refused}");
    assert_eq!((line().as_deref(), chunks(&member).await), (Some("CU"), 4));

    let abandoned = Txn::new().put(SPACE, format!("{CHUNKS}abandoned/0"), "x");
    member.txn(abandoned).await.unwrap();
    let mut suspects = BTreeSet::new();
    for left in [5, 4] {
        sweep(&member, &mut suspects).await.unwrap();
        assert_eq!(chunks(&member).await, left);
    }
    data.delete("a", None).await.unwrap();
    data.load().await;
    assert_eq!((line().as_deref(), chunks(&member).await), (Some("CT"), 2));
    member.lifecycle().shutdown().await.unwrap();
}
