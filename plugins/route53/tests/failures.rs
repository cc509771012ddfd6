//! Tests the provider's error handling against moto, the AWS mock server.

use portolan_plugin::{
    Provider,
    dns::{Error, Outcome},
    sets::same,
    testing::{create, delete, update},
};
use portolan_vendors::{
    Answer, Fault, Trouble, Vendor, When,
    bench::{address, set, www},
};
use serde_json::json;

use crate::bench::{WWW, ZONE, bench};

#[tokio::test(flavor = "multi_thread")]
async fn one_bad_change_does_not_block_the_others() {
    let bench = bench().await;
    let alias = json!({ "Name": "alias.example.com", "Type": "CNAME", "TTL": 60, "ResourceRecords": ["www.example.com."] });
    bench.vendor.insert(ZONE, alias).await;
    let mut changes = vec![
        create(address("good.example.com", "192.0.2.1")),
        create(address("alias.example.com", "192.0.2.2")),
        create(address("wrong.example.com", "nonsense")),
        create(set("far.example.com", "A", "OverSea", &["192.0.2.4"])),
        create(address("fine.example.com", "192.0.2.3")),
    ];
    let more = (0..100).map(|n| create(address(&format!("n{n}.example.com"), "192.0.2.1")));
    changes.extend(more);
    let since = bench.now();
    let results = bench.apply(changes);
    assert_eq!(results[0], Ok(Outcome::Applied));
    assert!(
        matches!(&results[1], Err(Error::Conflict(text)) if text.contains("InvalidChangeBatch") && text.contains("CNAME")),
        "{results:?}"
    );
    assert!(matches!(&results[2], Err(Error::Invalid(text)) if text.contains("nonsense")));
    assert!(matches!(&results[3], Err(Error::Unsupported(_))));
    assert!(results[4..].iter().all(|result| *result == Ok(Outcome::Applied)));
    let writes = bench.writes(since).len();
    assert!(writes < 20, "{writes} writes");
    assert!(bench.host.log_lines().iter().any(|line| line.contains("batch refused")));
}

#[tokio::test(flavor = "multi_thread")]
async fn cname_and_its_replacement_change_in_one_transaction() {
    let bench = bench().await;
    let alias = set(WWW, "CNAME", "default", &["www.example.net"]);
    bench.apply(vec![create(alias.clone())]);
    let since = bench.now();
    let results = bench.apply(vec![create(www(&["192.0.2.1"])), delete(bench.only(WWW))]);
    assert_eq!(results, [Ok(Outcome::Applied), Ok(Outcome::Applied)]);
    assert_eq!(bench.writes(since).len(), 1);
    assert!(same(&bench.only(WWW), &www(&["192.0.2.1"])));

    // Now replace addresses with a CNAME: the address set must stay if the CNAME is refused.
    bench
        .vendor
        .insert(
            ZONE,
            json!({ "Name": WWW, "Type": "SPF", "TTL": 60, "ResourceRecords": ["\"x\""] }),
        )
        .await;
    let address = bench.only(WWW);
    let results = bench.apply(vec![delete(address.clone()), create(alias)]);
    assert!(
        matches!(&results[0], Err(Error::Conflict(text)) if text.contains("was kept")),
        "{results:?}"
    );
    assert!(matches!(&results[1], Err(Error::Conflict(_))));
    assert!(same(&bench.only(WWW), &address));
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_change_is_not_overwritten() {
    let bench = bench().await;
    let apply_meddled = |content: &str, changes| {
        let host = bench.before(When::Writes, 0, || {
            let meddled = bench.vendor.meddle(WWW, "A", content);
            tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(meddled));
        });
        bench.apply_on(&host, changes)
    };
    bench.apply(vec![create(www(&["192.0.2.1"]))]);
    let before = bench.only(WWW);
    let change = update(before, www(&["192.0.2.2"]));
    let other = create(address("other.example.com", "192.0.2.9"));
    let results = apply_meddled("192.0.2.7", vec![change, other]);
    assert_eq!(results, [Ok(Outcome::Stale), Ok(Outcome::Applied)]);
    assert!(same(&bench.only(WWW), &www(&["192.0.2.7"])));

    // It is no error if the other writer wrote the same records.
    let change = update(bench.only(WWW), www(&["192.0.2.8"]));
    let results = apply_meddled("192.0.2.8", vec![change]);
    assert_eq!(results, [Ok(Outcome::Already)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn throttling_stops_the_calls() {
    let bench = bench().await;
    let wanted = |n: u32| create(address(&format!("n{n}.example.com"), "192.0.2.1"));
    let all = || (0..1_200).map(wanted).collect::<Vec<_>>();
    for (seconds, wait) in [(None, None), (Some(3), Some(3_000))] {
        assert!(bench.vendor.trouble(When::Writes, Trouble::Throttled(seconds)));
        let since = bench.now();
        let results = bench.apply(all());
        assert!(
            results
                .iter()
                .all(|result| matches!(result, Err(Error::Throttled(throttle)) if throttle.retry_after_ms == wait)),
            "{:?}",
            results[0]
        );
        assert_eq!(bench.writes(since).len(), 1);
    }
    assert!(bench.vendor.trouble(When::Reads, Trouble::Throttled(None)));
    let read = bench.provider.read(&bench.host, ZONE, None, None);
    assert!(
        matches!(&read, Err(Error::Throttled(throttle)) if throttle.message.contains("Rate exceeded"))
    );

    // The service is still busy with the zone.
    let busy = "<ErrorResponse><Error><Type>Sender</Type><Code>PriorRequestNotComplete</Code><Message>The request was rejected because Route 53 was still processing a prior request.</Message></Error><RequestId>R</RequestId></ErrorResponse>";
    bench.vendor.front.next(When::Writes, Fault::Refuse(Answer::new(400, "text/xml", busy)));
    let results = bench.apply(all());
    assert!(matches!(&results[1_199], Err(Error::Throttled(_))));
    assert_eq!(bench.apply(all()), vec![Ok(Outcome::Applied); 1_200]);
    assert_eq!(bench.vendor.clear_troubles(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_answer_leaves_the_outcome_of_a_write_unknown() {
    let bench = bench().await;
    for (n, trouble) in [Trouble::Silence, Trouble::Cut, Trouble::Nonsense].into_iter().enumerate()
    {
        let wanted = address(&format!("n{n}.example.com"), "192.0.2.1");
        assert!(bench.vendor.trouble(When::Writes, trouble));
        let results = bench.apply(vec![create(wanted.clone())]);
        assert!(matches!(&results[0], Err(Error::UnknownOutcome(_))), "{trouble:?}: {results:?}");
        assert_eq!(bench.apply(vec![create(wanted.clone())]), [Ok(Outcome::Already)]);

        assert!(bench.vendor.trouble(When::Reads, trouble));
        let read = bench.provider.read(&bench.host, ZONE, None, None);
        assert!(matches!(read, Err(Error::Transient(_))), "{trouble:?}: {read:?}");
        assert!(bench.vendor.trouble(When::Reads, trouble));
        let apply = bench.provider.apply(&bench.host, ZONE, vec![delete(wanted)]);
        assert!(matches!(apply, Err(Error::Transient(_))), "{trouble:?}: {apply:?}");
    }

    // The changes after a request with a lost answer are not sent, so they were certainly not made.
    let wanted = |n: u32| create(address(&format!("m{n}.example.com"), "192.0.2.1"));
    assert!(bench.vendor.trouble(When::Writes, Trouble::Silence));
    let results = bench.apply((0..1_200).map(wanted).collect());
    assert!(matches!(&results[0], Err(Error::UnknownOutcome(_))));
    assert!(matches!(&results[1_199], Err(Error::Transient(text)) if text.contains("not tried")));
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_in_the_real_service_format_are_understood() {
    let bench = bench().await;
    // This error format has no `ErrorResponse` element. moto never produces it.
    let refusal = "<?xml version=\"1.0\"?><InvalidChangeBatch xmlns=\"https://route53.amazonaws.com/doc/2013-04-01/\"><Messages><Message>Protected by someone: resource record set protection</Message></Messages><RequestId>R</RequestId></InvalidChangeBatch>";
    bench.vendor.front.next(When::Writes, Fault::Refuse(Answer::new(400, "text/xml", refusal)));
    let results = bench.apply(vec![create(www(&["192.0.2.1"]))]);
    assert!(
        matches!(&results[0], Err(Error::Conflict(text)) if text.contains("resource record set protection")),
        "{results:?}"
    );
    bench.vendor.front.next(When::Writes, Fault::Refuse(Answer::new(500, "text/xml", "")));
    let results = bench.apply(vec![create(www(&["192.0.2.1"]))]);
    assert!(matches!(&results[0], Err(Error::UnknownOutcome(_))));
    bench.vendor.front.next(When::Writes, Fault::Refuse(Answer::new(503, "text/xml", "")));
    let results = bench.apply(vec![create(www(&["192.0.2.1"]))]);
    assert!(matches!(&results[0], Err(Error::Transient(_))));
}
