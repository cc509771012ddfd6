//! What is particular to Google Cloud DNS.

use portolan_dns::fixtures::{key, set};
use portolan_dns::suite::Bench;
use portolan_dns::{Change, Outcome, ProviderError, RecordSet, ZoneName, all_zones};
use portolan_vendors::{Answer, Fault, Front, Google, Vendor, When, oracle};
use serde_json::{Value, json};

use crate::account::{connect, plugin};

fn create(set: RecordSet) -> Change {
    Change { key: set.key.clone(), before: None, after: Some(set) }
}

fn delete(set: RecordSet) -> Change {
    Change { key: set.key.clone(), before: Some(set), after: None }
}

fn count(front: &Front<Google>, request: &str) -> usize {
    front.requests().iter().filter(|it| *it == request).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_official_packages_accept_the_jwt_and_understand_the_same_service() {
    let front = Front::start(Google::new()).await;
    let (provider, zone) = connect(&front).await;
    let bench = Bench::new(&*provider, &zone).await;
    let ours = set("ours MX", &["10 mail.example.net"]);
    assert_eq!(bench.change(None, Some(&ours)).await, Ok(Outcome::Applied));

    let arguments =
        [&*front.url(), Google::ACCOUNT, &hex::encode(front.key()), &front.last_assertion()];
    let seen: Value = serde_json::from_str(&oracle::run("google_dns", &arguments)).unwrap();
    for claim in ["iss", "aud", "scope"] {
        assert!(seen["claims"][claim].is_string(), "{seen}");
        assert_eq!(seen["claims"][claim], seen["own_claims"][claim]);
    }
    assert_eq!(seen["zones"], json!(["outer", "inner", "old", "new"]));
    assert_eq!(
        seen["before"]["ours.example.com. MX"],
        json!([ours.data.ttl, ["10 mail.example.net."]])
    );
    assert_eq!(seen["errors"], json!(["Conflict", "PreconditionFailed", "BadRequest", "NotFound"]));

    let read = bench.observe().await.sets;
    for (name, contents) in [
        ("sdk A", "192.0.2.10 192.0.2.11"),
        ("alias CNAME", "example.com"),
        ("@ MX", "10 mail.example.net"),
        ("@ TXT", r#""bare" "v=spf1 -all""#),
    ] {
        let found = &read[&key(name)];
        assert_eq!(Vec::from_iter(found.data.contents()).join(" "), contents);
        // The service wants it back in its own spelling.
        assert_eq!(bench.change(Some(found), None).await, Ok(Outcome::Applied));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_is_kept_until_the_service_refuses_it() {
    let front = Front::start(Google::new()).await;
    let (provider, zone) = connect(&front).await;
    for _ in 0..2 {
        provider.read(&zone, None, None).await.unwrap();
    }
    assert_eq!(front.requests(), ["token", "managedZones", "rrsets", "rrsets"]);
    front.revoke_tokens();
    provider.read(&zone, None, None).await.unwrap();
    assert_eq!(front.requests()[4..], ["rrsets", "token", "rrsets"]);

    // A login that fails has changed nothing.
    front.revoke_tokens();
    front.next(When::Named("token"), Fault::Silence);
    let applied = provider.apply(&zone, &[create(set("www A", &["192.0.2.1"]))]).await;
    assert!(matches!(applied, Err(ProviderError::Transient(_))), "{applied:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_share_a_request_and_a_refused_one_holds_up_no_other() {
    let front = Front::start(Google::new()).await;
    let (provider, zone) = connect(&front).await;
    let address = |name: &str| set(&format!("{name} A"), &["192.0.2.1"]);
    let alias = |name: &str| set(&format!("{name} CNAME"), &["example.net"]);
    let changes = [address("a"), address("b"), alias("c")].map(create);
    let results = provider.apply(&zone, &changes).await.unwrap();
    assert_eq!(results, vec![Ok(Outcome::Applied); 3]);
    assert_eq!(count(&front, "changes"), 1);

    // A text stays at `b`, so its CNAME is refused, and its address must stay, too.
    front.meddle("b.example.com", "TXT", "\"other\"").await;
    let changes =
        [delete(address("a")), create(alias("a")), delete(address("b")), create(alias("b"))];
    let results = provider.apply(&zone, &changes).await.unwrap();
    assert_eq!(results[..2], [Ok(Outcome::Applied), Ok(Outcome::Applied)]);
    assert!(
        results[2..].iter().all(|it| matches!(it, Err(ProviderError::Conflict(_)))),
        "{results:?}"
    );
    assert_eq!(count(&front, "changes"), 1 + 3, "all, and then each name");
    assert_eq!(front.addresses("b.example.com", "default").await, ["192.0.2.1"]);

    let changes = [delete(alias("c")), create(set("c A", &["no address"]))];
    let results = provider.apply(&zone, &changes).await.unwrap();
    assert!(results.iter().all(Result::is_err), "{results:?}");
    assert_eq!(count(&front, "changes"), 4, "half an exchange is not sent");

    // Somebody else was faster.
    front.next(When::Writes, Fault::Refuse(Answer::json(412, &json!({}))));
    let results = provider.apply(&zone, &[delete(address("b"))]).await;
    assert_eq!(results.unwrap(), [Ok(Outcome::Stale)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_set_with_a_routing_policy_is_left_alone() {
    let front = Front::start(Google::new()).await;
    let policy = json!({"wrr": {"items": [{"weight": 1, "rrdatas": ["192.0.2.9"]}]}});
    front.put(json!({"name": "www.example.com.", "type": "A", "ttl": 30, "rrdatas": [], "routingPolicy": policy}));
    let (provider, zone) = connect(&front).await;
    let bench = Bench::new(&*provider, &zone).await;
    assert!(bench.existing(&key("www A")).await.is_alias());
    let made = bench.change(None, Some(&set("www A", &["192.0.2.1"]))).await;
    assert!(
        matches!(&made, Err(ProviderError::Conflict(text)) if text.contains("routing policy")),
        "{made:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_settings_choose_among_zones_of_one_name() {
    let front = Front::start(Google::new()).await;
    front.meddle("www.example.com", "A", "192.0.2.1").await;
    let plugin = plugin(&front).await;
    let [com, net] = ["example.com", "example.net"].map(|it| ZoneName::parse(it).unwrap());
    let usual = plugin.bind(front.binding());
    assert_eq!(usual.read(&com, None, None).await.unwrap().sets.len(), 1);
    let unclear = usual.read(&net, None, None).await.unwrap_err().to_string();
    assert!(unclear.contains("(old, new)") && unclear.contains("`managed_zones`"), "{unclear}");

    let mut binding = front.binding();
    binding.settings["managed_zones"] = json!({"example.com": "inner", "example.net": "new"});
    let chosen = plugin.bind(binding);
    assert_eq!(chosen.read(&com, None, None).await.unwrap().sets, []);
    assert_eq!(chosen.read(&net, None, None).await.unwrap().sets, []);
    assert_eq!(all_zones(&*usual, 10).await.unwrap().len(), 2);
}
