//! What is particular to Azure DNS.

use portolan_dns::fixtures::{key, set};
use portolan_dns::suite::Bench;
use portolan_dns::{Outcome, ProviderError, ZoneName};
use portolan_vendors::{Answer, Azure, Fault, Front, Vendor, When, oracle};
use serde_json::{Value, json};

use crate::account::{connect, plugin};

fn address(address: &str) -> Value {
    json!({"TTL": 300, "ARecords": [{"ipv4Address": address}]})
}

#[tokio::test(flavor = "multi_thread")]
async fn the_official_client_and_the_plugin_understand_the_same_service() {
    let front = Front::start(Azure::default()).await;
    // More than a page.
    for number in 0..120 {
        front.put(&format!("old{number}.example.com"), "A", address("192.0.2.1"));
    }
    let (provider, zone) = connect(&front).await;
    let bench = Bench::new(&*provider, &zone).await;
    let ours = set("ours SRV", &["1 2 443 host.example.net"]);
    assert_eq!(bench.change(None, Some(&ours)).await, Ok(Outcome::Applied));

    let binding = front.binding();
    let arguments = [&*binding.settings.to_string(), &binding.credentials["client-secret"]];
    let seen: Value = serde_json::from_str(&oracle::run("azure_dns", &arguments)).unwrap();
    assert_eq!(seen["zones"], json!(["example.net", "example.net", "example.com"]));
    assert_eq!(seen["before"].as_object().unwrap().len(), 121);
    assert_eq!(
        seen["before"]["ours"]["srv_records"],
        json!([{"priority": 1, "weight": 2, "port": 443, "target": "host.example.net"}])
    );
    assert_eq!(seen["errors"], json!([412, 412, 409, 404]));

    let read = bench.observe().await.sets;
    for (name, content) in [
        ("sdk A", "192.0.2.10"),
        ("sdk AAAA", "2001:db8::10"),
        ("@ CAA", "0 issue \"ca.example\""),
        ("alias CNAME", "example.com"),
        ("@ MX", "10 mail.example.net"),
        ("sub NS", "ns1.example.net"),
        ("1 PTR", "host.example.net"),
        ("_sip._tcp SRV", "1 2 5060 sip.example"),
        ("* TXT", r#""say \"a\"" "b""#),
    ] {
        let found = &read[&key(name)];
        assert_eq!(Vec::from_iter(found.data.contents()), [content]);
        assert_eq!(bench.existing(&found.key).await, *found, "read by its name");
    }
    assert_eq!(read.len(), 121 + 9);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_between_the_last_read_and_ours_is_not_overwritten() {
    let front = Front::start(Azure::default()).await;
    let (provider, zone) = connect(&front).await;
    let bench = Bench::new(&*provider, &zone).await;
    let ours = set("www A", &["192.0.2.1"]);
    // A create, an update and a delete.
    for (theirs, after) in
        [("192.0.2.7", Some(&ours)), ("192.0.2.8", Some(&ours)), ("192.0.2.9", None)]
    {
        let before = bench.read(&ours.key).await;
        front.put_before_next_write("www.example.com", "A", address(theirs));
        assert_eq!(bench.change(before.as_ref(), after).await, Ok(Outcome::Stale));
        assert_eq!(front.addresses("www.example.com", "default").await, [theirs]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_alias_is_left_alone_and_an_empty_set_is_filled() {
    let front = Front::start(Azure::default()).await;
    let mut alias = address("192.0.2.9");
    alias["targetResource"] = json!({"id": "/subscriptions/s/publicIPAddresses/front"});
    front.put("alias.example.com", "A", alias);
    front.put("empty.example.com", "A", json!({"TTL": 60, "ARecords": []}));
    let (provider, zone) = connect(&front).await;
    let bench = Bench::new(&*provider, &zone).await;
    assert_eq!(Vec::from_iter(bench.observe().await.sets.values().map(|it| it.is_alias())), [true]);
    let made = bench.change(None, Some(&set("alias A", &["192.0.2.1"]))).await;
    assert!(
        matches!(&made, Err(ProviderError::Conflict(text)) if text.contains("an alias")),
        "{made:?}"
    );
    let made = bench.change(None, Some(&set("empty A", &["192.0.2.1"]))).await;
    assert_eq!(made, Ok(Outcome::Applied));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_token_a_busy_set_and_a_full_zone_are_told_apart() {
    let front = Front::start(Azure::default()).await;
    let (provider, zone) = connect(&front).await;
    let bench = Bench::new(&*provider, &zone).await;
    let ours = set("www A", &["192.0.2.1"]);
    let refused_with = async |body: Value| {
        front.next(When::Writes, Fault::Refuse(Answer::json(409, &body)));
        bench.change(None, Some(&ours)).await
    };
    // As users of DNSControl and OpenShift report them.
    let message = "Another operation is pending for requested object.";
    let busy = refused_with(json!({"code": "Conflict", "message": message})).await;
    assert!(matches!(busy, Err(ProviderError::Transient(_))), "{busy:?}");
    let details = json!([{"code": "MaximumNumberOfRecordSetsReached"}]);
    let full = refused_with(
        json!({"code": "Conflict", "message": "You have reached", "details": details}),
    )
    .await;
    assert!(matches!(full, Err(ProviderError::Quota(_))), "{full:?}");

    front.revoke_tokens();
    assert_eq!(bench.change(None, Some(&ours)).await, Ok(Outcome::Applied));
    assert_eq!(front.requests().iter().filter(|it| *it == "token").count(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_resource_group_chooses_among_zones_of_one_name() {
    let front = Front::start(Azure::default()).await;
    let plugin = plugin(&front).await;
    let [com, net] = ["example.com", "example.net"].map(|it| ZoneName::parse(it).unwrap());
    let unclear = plugin.bind(front.binding()).read(&net, None, None).await;
    let unclear = unclear.unwrap_err().to_string();
    assert!(unclear.contains("(old, new)") && unclear.contains("`resource_group`"), "{unclear}");

    let mut binding = front.binding();
    binding.settings["resource_group"] = "new".into();
    let chosen = plugin.bind(binding);
    assert_eq!(chosen.read(&net, None, None).await.unwrap().sets, []);
    // A zone of another group must not pass for one without that set.
    let bench = Bench::new(&*chosen, &com).await;
    let deleted = bench.change(Some(&set("www A", &["192.0.2.1"])), None).await;
    assert!(matches!(deleted, Err(ProviderError::NotFound(_))), "{deleted:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_is_read_as_it_is_while_the_list_of_a_small_zone_lags() {
    let front = Front::start(Azure::default()).await;
    front.freeze_lists();
    let (provider, zone) = connect(&front).await;
    let (bench, www) = (Bench::new(&*provider, &zone).await, set("www A", &["192.0.2.1"]));
    assert_eq!(bench.change(None, Some(&www)).await, Ok(Outcome::Applied));
    assert!(bench.observe().await.sets.is_empty());
    assert_eq!(bench.existing(&www.key).await.data, www.data);
}
