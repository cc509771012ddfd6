//! Tests of the external-dns webhook. The requests are derived from the source code of external-dns, not recorded.

use serde_json::{Value, from_value, json};

use super::*;
use crate::gateways::twin::{Fault, Twin, zone};

const OWNER: &str = "a-www TXT \"heritage=external-dns\"";

fn provider(twin: &Twin) -> Provider<Twin> {
    Provider {
        editor: Editor::new(twin.clone()),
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
        assert!(apply(&twin, json!({"delete": [old, owner()]})).await.is_err());
    }
    assert_eq!(twin.revision(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_change_does_not_conflict_with_itself_after_a_lost_answer() {
    let twin = Twin::default();
    twin.suffer([Fault::AnswerLost]);
    apply(&twin, json!({"create": [www("192.0.2.1"), owner()]})).await.unwrap();
    assert_eq!(twin.values(), [OWNER, "www A 192.0.2.1"]);
}

#[tokio::test]
async fn ownership_records_may_be_missing_or_left_over() {
    let both = json!([www("192.0.2.1"), owner()]);
    let record = "www A 192.0.2.1";
    for (before, changes, after) in [
        (record, json!({"updateOld": both, "updateNew": both}), vec![OWNER, record]),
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
    assert!(apply(&twin, json!({"create": [www("192.0.2.1"), owner()]})).await.is_err());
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

/// Builds an ownership TXT record of external-dns for `www`, with this text and on this ISP line.
fn claim(text: &str, line: &str) -> Value {
    let mut claim = owner();
    claim["targets"] = json!([format!("\"{text}\"")]);
    claim["setIdentifier"] = json!(line);
    claim
}

fn owned_by(owner: &str, resource: &str) -> String {
    format!("heritage=external-dns,external-dns/owner={owner},external-dns/resource={resource}")
}

#[tokio::test]
async fn ownership_records_of_lines_are_stored_on_default_and_read_back_on_their_lines() {
    let twin = Twin::default();
    let lines = ["CT", "ct", "浙江电信", "80=3"];
    let claims = lines.map(|line| claim(&owned_by("a", "web"), line));
    apply(&twin, json!({"create": claims})).await.unwrap();
    assert!(twin.values().iter().all(|value| !value.contains(" line ")));
    let endpoints = json!(provider(&twin).endpoints().await.unwrap());
    for line in lines {
        let is_it =
            |it: &Value| it["dnsName"] == "a-www.example.com" && it["setIdentifier"] == line;
        assert!(endpoints.as_array().unwrap().iter().any(is_it), "{line}");
    }
    apply(&twin, json!({"delete": claims})).await.unwrap();
    assert_eq!(twin.values(), [""; 0]);
}

#[tokio::test]
async fn an_ownership_record_that_is_on_its_line_moves_with_its_next_change() {
    let text = owned_by("a", "web");
    let claim = [claim(&text, "CT")];
    for (changes, after) in [
        (
            json!({"updateOld": claim, "updateNew": claim}),
            vec![format!("_line-ct.a-www TXT \"{text}\"")],
        ),
        (json!({"delete": claim}), vec![]),
    ] {
        let twin = Twin::default();
        let mut plain = claim.clone();
        plain[0]["labels"] = json!({});
        apply(&twin, json!({"create": plain})).await.unwrap();
        assert_eq!(twin.values(), [format!("a-www TXT line CT \"{text}\"")]);
        apply(&twin, changes).await.unwrap();
        assert_eq!(twin.values(), after);
    }
}

#[tokio::test]
async fn a_new_owner_takes_over_only_an_otherwise_unchanged_claim() {
    let plain = [owned_by("old", "web"), owned_by("new", "web"), owned_by("new", "shop")];
    let encrypted = ["0123456789abcdefOLD=", "0123456789abcdefNEW=", "fedcba9876543210NEW="];
    for [old, new, other] in [plain, encrypted.map(str::to_owned)] {
        let both = |text: &str| json!([www("192.0.2.1"), claim(text, "")]);
        let update = |text: &str| json!({"updateOld": both(text), "updateNew": both(text)});
        let stored = |text: &str| [format!("a-www TXT \"{text}\""), "www A 192.0.2.1".to_owned()];
        let twin = Twin::default();
        apply(&twin, json!({"create": both(&old)})).await.unwrap();
        for refused in [update(&other), json!({"create": both(&new)})] {
            assert!(apply(&twin, refused).await.is_err());
            assert_eq!(twin.values(), stored(&old));
        }
        apply(&twin, update(&new)).await.unwrap();
        assert_eq!(twin.values(), stored(&new));
        apply(&twin, json!({"delete": both(&old)})).await.unwrap();
        assert_eq!(twin.values(), [""; 0]);
    }
}

#[tokio::test]
async fn the_proxy_of_an_endpoint_reads_back_as_it_was_adjusted() {
    let (twin, mut old) = (Twin::default(), json!([]));
    for (name, value) in [
        ("cloudflare/proxied", "true"),
        ("external-dns.alpha.kubernetes.io/cloudflare-proxied", "False"),
    ] {
        let mut endpoint = www("192.0.2.1");
        endpoint["providerSpecific"] =
            json!([{"name": name, "value": value}, {"name": "aws/weight", "value": "1"}]);
        let mut endpoint: endpoint::Endpoint = from_value(endpoint).unwrap();
        endpoint.adjust();
        apply(&twin, json!({"updateOld": old, "updateNew": [endpoint]})).await.unwrap();
        old = json!(provider(&twin).endpoints().await.unwrap());
        let expected = json!([{"name": "cloudflare/proxied", "value": value.to_lowercase()}]);
        assert_eq!(
            [&old[0]["providerSpecific"], &json!(endpoint)["providerSpecific"]],
            [&expected; 2]
        );
    }
}
