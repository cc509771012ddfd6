//! What is particular to West.cn.

use portolan_dns::fixtures::{key, set};
use portolan_dns::suite::Bench;
use portolan_dns::{LineCode, Outcome, ProviderError};
use portolan_vendors::{Answer, Fault, Front, Vendor, WestCn, When};

use crate::account::{connect, plugin, zone};

#[tokio::test(flavor = "multi_thread")]
async fn texts_and_errors_in_gbk_are_read() {
    needs_plugin!(westcn);
    let front = Front::start(WestCn::default()).await;
    // The second byte of the last character is that of a backslash.
    front.insert("example.com", "TXT", "啊é丂龥誠");
    front.insert("_sip._tcp.example.com", "SRV", "of a type that is left out");
    let (plugin, zone) = (plugin(&front).await, zone(&front));
    let provider = plugin.bind(front.binding());
    let bench = Bench::new(&*provider, &zone).await;
    let read = bench.observe().await.sets;
    let octets: String = "啊é丂龥誠".bytes().map(|it| format!("\\{it}")).collect();
    assert_eq!(Vec::from_iter(read[&key("@ TXT")].data.contents()), [format!("\"{octets}\"")]);
    assert_eq!(read.len(), 1);

    let mut stranger = front.binding();
    stranger.settings["username"] = "lisi".into();
    let read = plugin.bind(stranger).read(&zone, None, None).await;
    assert!(
        matches!(&read, Err(ProviderError::Auth(text)) if text.contains("代理帐户不存在")),
        "{read:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn each_line_has_its_own_records() {
    needs_plugin!(westcn);
    let front = Front::start(WestCn::default()).await;
    let (provider, zone) = connect(&front).await;
    let bench = Bench::new(&*provider, &zone).await;
    let lines = ["default", "CT", "CU", "CMCC", "CNEdu", "OverSea", "LSEO"];
    for (number, line) in lines.into_iter().enumerate() {
        let address = format!("192.0.2.{number}");
        let mut wanted = bench.a("www", &[&address]);
        wanted.key.line = LineCode::parse(line).unwrap();
        assert_eq!(bench.change(None, Some(&wanted)).await, Ok(Outcome::Applied));
        assert_eq!(bench.existing(&wanted.key).await.data, wanted.data);
        assert_eq!(front.addresses("www.example.com", line).await, [address]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_is_a_request_of_its_own_and_its_failure_leaves_the_outcome_unknown() {
    needs_plugin!(westcn);
    let front = Front::start(WestCn::default()).await;
    let (provider, zone) = connect(&front).await;
    let bench = Bench::new(&*provider, &zone).await;
    let mut paused = bench.normal(&set("www A", &["192.0.2.1", "192.0.2.2"])).await;
    paused.data.values[1].enabled = false;
    let throttled = Answer::new(429, "text/plain", "Too many requests");
    front.next(When::Named("pause"), Fault::Refuse(throttled));
    let made = bench.change(None, Some(&paused)).await;
    assert!(matches!(made, Err(ProviderError::UnknownOutcome(_))), "{made:?}");

    let before = bench.existing(&paused.key).await;
    assert_eq!(bench.change(Some(&before), Some(&paused)).await, Ok(Outcome::Applied));
    assert_eq!(front.addresses("www.example.com", "default").await, ["192.0.2.1"]);
    assert!(!front.requests().contains(&"moddnsrecord".to_owned()));
}
