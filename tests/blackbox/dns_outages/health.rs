//! Checks find what clients would run into.

use std::time::Duration;

use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::{Served, ZONE, record};
use crate::dns::want_accepted;
use portolan_tests::{Port, dig};

const WWW: &str = "www.shop.test";

/// Answers with 502 if a request has these words, and otherwise with 200.
async fn web_server(address: &str, port: u16, fails_for: &'static str) -> JoinHandle<()> {
    let listener = TcpListener::bind((address, port)).await.unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut head = [0; 1024];
            let length = stream.read(&mut head).await.unwrap_or(0);
            let fails = String::from_utf8_lossy(&head[..length]).contains(fails_for);
            let response =
                format!("HTTP/1.1 {} \r\ncontent-length: 0\r\n\r\n", if fails { 502 } else { 200 });
            drop(stream.write_all(response.as_bytes()).await);
        }
    })
}

fn site(address: &str, lines: &[&str]) -> serde_json::Value {
    json!({"lines": lines, "addresses": {"ipv4": [address]}})
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_check_asks_for_the_name_of_its_service() {
    let (served, web) = (Served::start(&[ZONE]).await, Port::reserve());
    web_server("127.0.0.2", web.number(), WWW).await;
    web_server("127.0.0.3", web.number(), "nothing").await;
    served.put("sites/main", site("127.0.0.2", &["default"])).await;
    served.put("sites/spare", site("127.0.0.3", &[])).await;
    let check = json!({"type": "http", "port": web.number(), "interval_ms": 200, "up_after": 1, "stable_ms": 0});
    served.put("services/www", json!({"zone": ZONE, "record": "www", "check": check})).await;
    served.answers(WWW, "A", &["127.0.0.3"]).await;

    served.run(&["dns", "service", "set", "www", "--record", "shop"]);
    served.answers("shop.shop.test", "A", &["127.0.0.2"]).await;

    // A file need not have the name.
    let file = served.home.path().join("state.json");
    let services = json!({"services": {"www": {"zone": ZONE, "record": "shop", "check": check}}});
    std::fs::write(&file, services.to_string()).unwrap();
    served.run(&["diff", file.to_str().unwrap()]);
}

/// No address lives long enough for three probes of its own to time out.
#[tokio::test(flavor = "multi_thread")]
async fn a_site_that_hangs_loses_its_line_although_its_address_keeps_changing() {
    let (served, web) = (Served::start(&[ZONE]).await, Port::reserve());
    let addresses = Vec::from_iter((10..130).map(|it| format!("127.0.0.{it}")));
    let mut hanging = Vec::new();
    for address in &addresses[1..] {
        hanging.push(TcpListener::bind((address.as_str(), web.number())).await.unwrap());
    }
    web_server(&addresses[0], web.number(), "nothing").await;
    web_server("127.0.0.3", web.number(), "nothing").await;
    served.put("sites/cdn", site(&addresses[0], &["default"])).await;
    served.put("sites/spare", site("127.0.0.3", &[])).await;
    let check = json!({"type": "http", "port": web.number(), "timeout_ms": 2_000, "stable_ms": 0});
    served.put("services/www", json!({"zone": ZONE, "record": "www", "check": check})).await;
    served.answers(WWW, "A", &[&addresses[0]]).await;

    for address in &addresses[1..] {
        served.put("sites/cdn", site(address, &["default"])).await;
        tokio::time::sleep(Duration::from_millis(500)).await;
        if dig(served.server, WWW, "A") == ["127.0.0.3"] {
            served.put("sites/cdn", site(&addresses[0], &["default"])).await;
            return served.answers(WWW, "A", &[&addresses[0]]).await;
        }
    }
    panic!("the line has stayed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_stays_with_its_wildcard_while_a_record_is_below_it() {
    let served = Served::start(&[ZONE]).await;
    served.put("sites/main", site("192.0.2.1", &["default"])).await;
    served.put("services/any", json!({"zone": ZONE, "record": "*"})).await;
    served.answers("blog.shop.test", "A", &["192.0.2.1"]).await;

    let challenge = record("_acme-challenge.blog", "TXT", &["proof"]);
    want_accepted(&served.client(), ZONE, json!([challenge])).await;
    served.answers("_acme-challenge.blog.shop.test", "TXT", &["\"proof\""]).await;
    assert_eq!(
        dig(served.server, "blog.shop.test", "A"),
        ["192.0.2.1", "portolan-wildcard.shop.test."]
    );

    want_accepted(&served.client(), ZONE, json!([challenge, record("blog", "A", &["192.0.2.9"])]))
        .await;
    served.answers("blog.shop.test", "A", &["192.0.2.9"]).await;
    want_accepted(&served.client(), ZONE, json!([challenge])).await;
    served.answers("blog.shop.test", "A", &["192.0.2.1", "portolan-wildcard.shop.test."]).await;
    want_accepted(&served.client(), ZONE, json!([record("@", "TXT", &["other"])])).await;
    served.answers("blog.shop.test", "A", &["192.0.2.1"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_stands_still_during_a_probe_says_that_it_is_overloaded() {
    let (served, web) = (Served::start(&[ZONE]).await, Port::reserve());
    let hanging = TcpListener::bind(("127.0.0.2", web.number())).await.unwrap();
    let mut checked = site("127.0.0.2", &["default"]);
    checked["check"] = json!({"type": "http", "port": web.number(), "timeout_ms": 2_000});
    served.says("/api/v1/status", "overloaded", false).await;
    served.put("sites/main", checked).await;

    let _probe = hanging.accept().await.unwrap();
    served.member.pause();
    tokio::time::sleep(Duration::from_secs(5)).await;
    served.member.resume();
    served.says("/api/v1/status", "member 1 is overloaded", true).await;
}
