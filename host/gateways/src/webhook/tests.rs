//! The requests follow the source of external-dns. They are not recorded.

use serde_json::{Value, from_value, json};

use super::*;
use crate::twin::{Fault, Twin, zone};

const OWNER: &str = "a-www TXT \"heritage=external-dns\"";

fn provider(twin: &Twin) -> Provider<'_, Twin> {
    Provider {
        editor: Editor::new(twin),
        zones: vec![zone()],
        ttl: Ttl::new(300).unwrap(),
        timeout: Duration::from_secs(12),
    }
}

async fn apply(twin: &Twin, changes: Value) -> Result<(), GatewayError> {
    provider(twin).apply(from_value(changes).unwrap()).await
}

fn www(address: &str) -> Value {
    json!({"dnsName": "www.example.com", "recordType": "A", "targets": [address]})
}

fn owner() -> Value {
    json!({"dnsName": "a-www.example.com", "recordType": "TXT",
           "targets": ["\"heritage=external-dns\""], "labels": {"ownedRecord": "www.example.com"}})
}

#[tokio::test(start_paused = true)]
async fn a_record_that_an_operator_creates_meanwhile_is_neither_changed_nor_claimed() {
    for operators in ["www A 192.0.2.9", "www A 192.0.2.1"] {
        let twin = Twin::default();
        twin.suffer([Fault::Overtaken(operators)]);
        let create = json!({"create": [www("192.0.2.1"), owner()]});
        assert_eq!(apply(&twin, create).await.unwrap_err().status(), 500);
        assert_eq!(twin.values(), [operators]);
    }
}

#[tokio::test]
async fn a_set_that_has_changed_since_it_was_read_stays() {
    let mut other_ttl = www("192.0.2.9");
    other_ttl["recordTTL"] = json!(61);
    let twin = Twin::with(&[OWNER, "www A 192.0.2.9"]);
    for old in [www("192.0.2.1"), other_ttl] {
        let update = json!({"updateOld": [old], "updateNew": [www("192.0.2.2")]});
        assert!(apply(&twin, update).await.is_err());
        assert!(
            apply(&twin, json!({"delete": [old, owner()]}))
                .await
                .is_err()
        );
    }
    assert_eq!(twin.revision(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_change_does_not_conflict_with_itself_after_a_lost_answer() {
    let twin = Twin::default();
    twin.suffer([Fault::AnswerLost]);
    apply(&twin, json!({"create": [www("192.0.2.1"), owner()]}))
        .await
        .unwrap();
    assert_eq!(twin.values(), [OWNER, "www A 192.0.2.1"]);
}

#[tokio::test]
async fn ownership_records_may_be_missing_or_left_over() {
    let both = json!([www("192.0.2.1"), owner()]);
    let record = "www A 192.0.2.1";
    for (before, changes, after) in [
        (
            record,
            json!({"updateOld": both, "updateNew": both}),
            vec![OWNER, record],
        ),
        (OWNER, json!({"create": both}), vec![OWNER, record]),
        (record, json!({"delete": both}), vec![]),
    ] {
        let twin = Twin::with(&[before]);
        apply(&twin, changes).await.unwrap();
        assert_eq!(twin.values(), after);
    }
}

#[tokio::test]
async fn an_ownership_record_replaces_no_other_text() {
    let twin = Twin::with(&["a-www TXT \"v=spf1 -all\""]);
    assert!(
        apply(&twin, json!({"create": [www("192.0.2.1"), owner()]}))
            .await
            .is_err()
    );
    assert_eq!(twin.revision(), 0);
}

#[tokio::test]
async fn an_update_without_a_ttl_keeps_the_ttl() {
    let twin = Twin::with(&["www A 192.0.2.1"]);
    let update = json!({"updateOld": [www("192.0.2.1")], "updateNew": [www("192.0.2.2")]});
    apply(&twin, update).await.unwrap();
    assert_eq!(twin.values(), ["www A 192.0.2.2"]);
    assert_eq!(provider(&twin).endpoints().await.unwrap()[0].record_ttl, 60);
}

#[tokio::test]
async fn an_update_without_targets_deletes_nothing() {
    let twin = Twin::with(&["www A 192.0.2.1"]);
    let empty = json!({"dnsName": "www.example.com", "recordType": "A", "targets": null});
    let update = json!({"updateOld": [www("192.0.2.1")], "updateNew": [empty]});
    assert!(apply(&twin, update).await.is_err());
    assert_eq!(twin.revision(), 0);
}
