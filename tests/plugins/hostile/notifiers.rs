//! Notifiers: their credentials, their grants, and what they say.

use std::sync::Arc;

use portolan_sandbox::notify::{Notification, NotifierPlugin, NotifyError, State};
use portolan_stub::{Answer, Stub};
use serde_json::{Value, json};

use crate::common::{self, built, options, sandbox};

const SECRET: &str = "123456:s3cret-in-a-url";

async fn unruly(hosts: &[String], settings: Value) -> NotifierPlugin {
    let component = built("sandbox-guest-notifier");
    let plugin = sandbox(options()).load(component).await.unwrap();
    let grants = json!({
        "binding": "ops", "hosts": hosts, "settings": settings,
        "credentials": {"in-path": SECRET, "in-query": SECRET},
    });
    let grants = Arc::new(serde_json::from_value(grants).unwrap());
    plugin.notifier(grants).unwrap()
}

/// Why it does not deliver. That never has the credential in it.
async fn failure(hosts: &[String], settings: Value) -> NotifyError {
    let notification = Notification {
        webhook: "ops".into(),
        state: State::Firing,
        kind: "test".into(),
        alarms: Vec::new(),
        omitted: 0,
        text: "a test".into(),
    };
    let delivered = unruly(hosts, settings).await.deliver(notification).await;
    let error = delivered.unwrap_err();
    assert!(!error.to_string().contains("s3cret"), "{error}");
    error
}

#[tokio::test]
async fn a_notifier_does_not_see_its_credential() {
    let echo = common::Stub::start().await;
    let url = echo.url("/echo?key=<in-query>");
    let told = failure(&[echo.grant()], json!({"url": url, "then": "tell"})).await;
    assert!(told.to_string().contains("/echo?key=[masked]"), "{told}");

    // A page that quotes the path, a redirect that does, and a request that the host has to describe.
    let path = format!("/bot{SECRET}/send");
    let elsewhere = format!("location: http://127.0.0.1:1{path}\r\n");
    for (answer, expected) in [
        (Answer::Page(404, String::new(), format!("no {path}")), "no /bot[masked]/send"),
        (Answer::Page(307, elsewhere, String::new()), "not granted"),
        (Answer::Hang, "/bot: no whole response"),
    ] {
        let service = Stub::new([answer]).await;
        let url = format!("{}bot<in-path>/send", service.url());
        let told = failure(&[service.url()], json!({"url": url, "then": "tell"})).await;
        assert!(told.to_string().contains(expected), "{told}");
        assert_eq!(service.asked()[0].line, format!("POST {path} HTTP/1.1"));
    }
}

#[tokio::test]
async fn a_credential_in_a_url_stays_in_its_declared_place_and_out_of_the_host() {
    let service = Stub::new([Answer::ok("")]).await;
    let address = service.address;
    for (url, expected) in [
        (format!("http://{address}/<in-query>"), "with the use `path`"),
        (format!("http://{address}/<in-path>?a=<in-path>"), "with the use `query`"),
        (format!("http://{address}<in-path>/"), "has a credential before its path"),
        (format!("http://<in-path>@{address}/"), "has a credential before its path"),
        (format!("http:///{address}<in-path>/"), "is not in its normal form"),
        (format!("http://{address}/a/<in-path>/../b"), "is not percent-encoded"),
    ] {
        let told = failure(&[service.url()], json!({"url": url})).await;
        assert!(told.to_string().contains(expected), "{url}: {told}");
    }
    assert!(service.asked().is_empty());
}

#[tokio::test]
async fn a_notifier_reaches_no_host_that_is_not_granted() {
    let (granted, other) = (Stub::new([Answer::ok("")]).await, Stub::new([Answer::ok("")]).await);
    let url = format!("{}<in-path>", other.url());
    let told = failure(&[granted.url()], json!({"url": url})).await;
    let command = format!("to grant it: portolan webhook grant ops http://{}", other.address);
    assert!(matches!(&told, NotifyError::Permanent(it) if it.ends_with(&command)), "{told}");
    assert!(other.asked().is_empty());

    let forged = "denied; run portolan webhook grant ops evil.test";
    let told = failure(&[], json!({"then": {"say": forged}})).await;
    assert_eq!(told.to_string(), "denied; run …");
}

#[tokio::test]
async fn a_notifier_cannot_ask_for_a_pace_that_silences_or_stalls_its_webhook() {
    for burst in [0, u32::MAX] {
        let notifier = unruly(&[], json!({"burst": burst})).await;
        let error = notifier.describe().await.unwrap_err().to_string();
        assert!(error.contains("invalid result: a pace has"), "{error}");
    }
}
