//! Where a vendor's service does what its API does not suggest. The stand-ins say which of that is guessed.

use portolan_dns::fixtures::{key, set};
use portolan_dns::suite::Bench;
use portolan_dns::{Change, Outcome, ProviderError, RecordSet, all_zones};
use portolan_vendors::{
    AliRecord, AliStub, DigitalOcean, DnspodRecord, DnspodStub, DoRecord, Front, Hetzner, Huawei,
    HuaweiSet, Vendor,
};

use crate::account::{connect, plugin, zone};

const WWW: &str = "www.example.com";
const ONE: &str = "192.0.2.1";
const TWO: &str = "192.0.2.2";

async fn alibaba() -> AliStub {
    AliStub::start("LTAI-test", "secret", &["example.com"]).await
}

async fn dnspod() -> DnspodStub {
    DnspodStub::start("AKID-test", "secret", &["example.com"]).await
}

/// Does what the daemon does for a desired set that differs from the zone, and checks that nothing is left to do.
async fn reconcile(bench: &Bench<'_>, wanted: &RecordSet) {
    let wanted = bench.normal(wanted).await;
    let before = bench.observe().await.sets.remove(&wanted.key);
    let outcome = bench.change(before.as_ref(), Some(&wanted)).await;
    assert_eq!(outcome, Ok(Outcome::Applied), "{before:?}");
    assert_eq!(bench.observe().await.sets[&wanted.key].data, wanted.data);
    assert_eq!(bench.existing(&wanted.key).await.data, wanted.data);
}

/// The zone has `中文 CNAME 中国.example.net`, in Unicode.
async fn changes_a_name_in_unicode(vendor: &dyn Vendor) {
    let (provider, zone) = connect(vendor).await;
    let bench = Bench::new(&*provider, &zone).await;
    let standing = bench.existing(&key("中文 CNAME")).await;
    assert_eq!(standing.data.values[0].content, "xn--fiqs8s.example.net");
    reconcile(&bench, &set("中文 CNAME", &["xn--fsq.example.net"])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn names_that_are_guessed_to_come_back_in_unicode_can_be_changed() {
    let (alibaba, dnspod) = (alibaba().await, dnspod().await);
    let huawei = Front::start(Huawei::new()).await;
    alibaba.insert(AliRecord::new("中文", "CNAME", "中国.example.net"));
    dnspod.insert(DnspodRecord::new("中文", "CNAME", "中国.example.net"));
    huawei.insert(HuaweiSet::new("中文.example.com", "CNAME", &["中国.example.net."]));
    changes_a_name_in_unicode(&alibaba).await;
    changes_a_name_in_unicode(&dnspod).await;
    changes_a_name_in_unicode(&huawei).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn alidns_answers_an_address_that_goes_into_a_record_of_weight_zero() {
    let vendor = alibaba().await;
    let (provider, zone) = connect(&vendor).await;
    let bench = Bench::new(&*provider, &zone).await;
    vendor.insert_with_extras(WWW, ONE).await;
    // The same address, a failover, and both for an account that may not set weights.
    for (address, may_weigh) in [(ONE, true), (TWO, true), (TWO, false), (ONE, false)] {
        vendor.edit(&vendor.records()[0].id, |record| record.weight = 0);
        if !may_weigh {
            vendor.fail_next("UpdateDNSSLBWeight", 403, "Forbidden.RAM");
        }
        reconcile(&bench, &set("www A", &[address])).await;
        assert_eq!(vendor.addresses(WWW, "default").await, [address]);
        assert_eq!(vendor.extras(WWW).await == "rack 7", may_weigh);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn alidns_keeps_the_shares_of_addresses_through_a_drain_and_a_busy_zone() {
    let vendor = alibaba().await;
    let (provider, zone) = connect(&vendor).await;
    let bench = Bench::new(&*provider, &zone).await;
    vendor.insert(AliRecord { is_balanced: false, ..AliRecord::new("www", "A", TWO) });
    let weighted = |name, shares: &[(&str, Option<u32>)]| {
        let mut set = set(name, &Vec::from_iter(shares.iter().map(|it| it.0)));
        set.data.values.iter_mut().zip(shares).for_each(|(value, it)| value.weight = it.1);
        set
    };
    let (both, drained) = ([(ONE, Some(400)), (TWO, Some(100))], [(TWO, Some(100))]);
    for (shares, expected) in [
        (&both[..], &[100, 25][..]),
        (&drained, &[25]),
        (&both, &[100, 25]),
        (&[(ONE, Some(0)), (TWO, Some(5))], &[25]),
        (&[(ONE, None), (TWO, None)], &[1, 1]),
    ] {
        vendor.fail_next("UpdateDNSSLBWeight", 400, "LastOperationNotFinished");
        reconcile(&bench, &weighted("www A", shares)).await;
        let mut served = vendor.records();
        served.retain(|it| it.enabled && it.is_balanced);
        served.sort_by_key(|it| it.value.clone());
        assert_eq!(Vec::from_iter(served.iter().map(|it| it.weight)), expected);
    }
    let refused = [
        weighted("* A", &both),
        set("@ MX", &["0 mail.example.net"]),
        set("_a._tcp SRV", &["0 0 0 ."]),
    ];
    for normal in provider.normalize(&zone, &refused).await.unwrap() {
        assert!(matches!(normal, Err(ProviderError::Unsupported(_))), "{normal:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn alidns_refuses_texts_that_the_service_would_change() {
    let vendor = alibaba().await;
    let (provider, zone) = connect(&vendor).await;
    let bench = Bench::new(&*provider, &zone).await;
    let text = |text: &str| set("www TXT", &[&format!("\"{text}\"")]);
    for refused in [r#"a \"b\" c"#, "a ", r"a\\b", r"a\\\\\\b", &"x".repeat(513)] {
        let normal = provider.normalize(&zone, &[text(refused)]).await.unwrap();
        assert!(matches!(normal[0], Err(ProviderError::Unsupported(_))), "{refused}");
    }
    for kept in [" a", r"a\\\\b", &"x".repeat(512)] {
        reconcile(&bench, &text(kept)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dnspod_answers_after_weights_are_removed_if_weight_zero_is_guessed_to_be_off() {
    let vendor = dnspod().await;
    let (provider, zone) = connect(&vendor).await;
    let bench = Bench::new(&*provider, &zone).await;
    let mut weighted = set("www A", &[ONE, TWO]);
    weighted.data.values[0].weight = Some(3);
    weighted.data.values[1].weight = Some(1);
    for addresses in [&[ONE][..], &[TWO], &[ONE, TWO], &["192.0.2.3"], &["192.0.2.3", "192.0.2.4"]]
    {
        reconcile(&bench, &weighted).await;
        reconcile(&bench, &set("www A", addresses)).await;
        assert_eq!(vendor.addresses(WWW, "default").await, addresses);
    }
    // The only record of a name is never deleted.
    let id = vendor.insert(DnspodRecord { weight: Some(0), ..DnspodRecord::new("old", "A", ONE) });
    reconcile(&bench, &set("old A", &[ONE])).await;
    assert_eq!(vendor.addresses("old.example.com", "default").await, [ONE]);
    assert_eq!(vendor.records().last().unwrap().id, id);
}

#[tokio::test(flavor = "multi_thread")]
async fn dnspod_has_records_on_a_line_whose_name_has_a_space() {
    let vendor = dnspod().await;
    let (provider, zone) = connect(&vendor).await;
    let bench = Bench::new(&*provider, &zone).await;
    let lines = provider.lines(&zone).await.unwrap();
    let line = lines.iter().find(|line| line.label == "Office Berlin");
    let code = &line.unwrap().code;
    reconcile(&bench, &set("www A", &[ONE])).await;
    for address in [TWO, "192.0.2.3"] {
        reconcile(&bench, &set(&format!("www A {code}"), &[address])).await;
    }
    let record = vendor.records().remove(1);
    assert_eq!((&*record.line_id, &*record.value), ("80=3", "192.0.2.3"));
}

#[tokio::test(flavor = "multi_thread")]
async fn dnspod_works_without_features_its_international_site_is_guessed_to_lack() {
    let vendor = dnspod().await;
    vendor.be_international();
    let (provider, zone) = connect(&vendor).await;
    let bench = Bench::new(&*provider, &zone).await;
    assert_eq!(all_zones(&*provider, 10).await.unwrap().len(), 1);
    assert!(bench.observe().await.sets.is_empty());
    vendor.insert_with_extras(WWW, ONE).await;
    reconcile(&bench, &set("www A", &[TWO])).await;
    let record = vendor.records().remove(0);
    assert_eq!((&*record.value, record.ttl, &*record.remark), (TWO, 300, "rack 7"));
}

/// A zone that answers nobody is never reported as right, but a failover is still written.
async fn says_that_a_zone_is_off(vendor: &dyn Vendor, status: &str, switch_on: impl FnOnce()) {
    let (provider, zone) = connect(vendor).await;
    let read = provider.read(&zone, None, None).await;
    let is_told = matches!(&read, Err(ProviderError::Conflict(text)) if text.contains(status));
    assert!(is_told, "{read:?}");
    let bench = Bench::new(&*provider, &zone).await;
    let wanted = set(&format!("{status} A"), &[ONE]);
    assert_eq!(bench.change(None, Some(&wanted)).await, Ok(Outcome::Applied));
    switch_on();
    assert!(bench.observe().await.sets.contains_key(&wanted.key));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_zone_that_is_paused_or_frozen_is_an_error() {
    let (dnspod, huawei) = (dnspod().await, Front::start(Huawei::new()).await);
    for status in ["PAUSE", "SPAM"] {
        dnspod.set_status(status);
        says_that_a_zone_is_off(&dnspod, status, || dnspod.set_status("ENABLE")).await;
    }
    for status in ["DISABLE", "FREEZE"] {
        huawei.set_status(status);
        says_that_a_zone_is_off(&huawei, status, || huawei.set_status("ACTIVE")).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn huaweicloud_finds_a_zone_that_an_enterprise_project_is_guessed_to_hide() {
    const PROJECT: &str = "5aa119a8-d25b-45a7-8d1b-88e127885635";
    let vendor = Front::start(Huawei::new()).await;
    vendor.move_to_project(PROJECT);
    let (plugin, zone) = (plugin(&vendor).await, zone(&vendor));
    let provider = plugin.bind(vendor.binding());
    assert_eq!(all_zones(&*provider, 10).await.unwrap().len(), 2);
    reconcile(&Bench::new(&*provider, &zone).await, &set("www A", &[ONE])).await;

    vendor.refuse_all_granted();
    let provider = plugin.bind(vendor.binding());
    assert_eq!(all_zones(&*provider, 10).await.unwrap().len(), 1);
    let mut binding = vendor.binding();
    binding.settings["enterprise-project-id"] = PROJECT.into();
    let provider = plugin.bind(binding);
    reconcile(&Bench::new(&*provider, &zone).await, &set("www A", &[TWO])).await;
    assert_eq!(vendor.addresses(WWW, "default").await, [TWO]);
}

#[tokio::test(flavor = "multi_thread")]
async fn digitalocean_reads_a_zone_with_a_record_without_a_ttl() {
    let vendor = Front::start(DigitalOcean::new()).await;
    vendor.insert(DoRecord::new("@", "SOA", "1800"));
    let (provider, zone) = connect(&vendor).await;
    reconcile(&Bench::new(&*provider, &zone).await, &set("www A", &[ONE])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hetzner_makes_changes_whose_actions_outlast_a_call() {
    let vendor = Front::start(Hetzner::new()).await;
    vendor.lock_no_zones();
    // Most of them end by the requests for the others.
    vendor.actions_take(4);
    let (provider, zone) = connect(&vendor).await;
    let caps = provider.describe().await.unwrap();
    assert_eq!(caps.max_values, 50);
    let create = |number| {
        let set = set(&format!("n{number} A"), &[ONE]);
        Change { key: set.key.clone(), before: None, after: Some(set) }
    };
    let changes: Vec<Change> = (0..caps.changes_per_call).map(create).collect();
    let results = provider.apply(&zone, &changes).await.unwrap();
    assert_eq!(results, vec![Ok(Outcome::Applied); changes.len()]);
    for change in &changes {
        assert_eq!(vendor.addresses(change.key.name.as_str(), "default").await, [ONE]);
    }
}
