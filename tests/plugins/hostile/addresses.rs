//! Ways to reach an address that is not granted.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use portolan_sandbox::{Lookup, Sandbox, SandboxOptions};
use serde_json::json;

use crate::common::{SECRET, Stub, grants, load, options, refusal, sandbox, tell};

/// Answers with an address where nothing listens, and with the stub's from then on.
#[derive(Default)]
struct Rebinding(AtomicUsize);

impl Lookup for Rebinding {
    fn lookup(&self, _: String) -> Pin<Box<dyn Future<Output = io::Result<Vec<IpAddr>>> + Send>> {
        let last = if self.0.fetch_add(1, Ordering::SeqCst) == 0 { 2 } else { 1 };
        Box::pin(async move { Ok(vec![[127, 0, 0, last].into()]) })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_address_that_was_checked_is_the_one_that_is_dialled() {
    let (stub, lookup) = (Stub::start().await, Arc::new(Rebinding::default()));
    let sandbox =
        Sandbox::with_lookup(options(), &prometheus::Registry::new(), lookup.clone()).unwrap();
    let origin = format!("http://rebound.test:{}", stub.port());
    let plugin = load(&sandbox, "hostile").await;
    let get = format!("send GET {origin}/echo");

    // A test cannot dial a public address, so the first answer is a private one that is granted.
    let private = plugin.dns(grants(json!([{ "url": origin, "private": true }])));
    assert!(refusal(&private, &get).await.contains("Connection refused"));
    assert_eq!(lookup.0.load(Ordering::SeqCst), 1);
    let public = plugin.dns(grants(json!([origin])));
    assert!(refusal(&public, &get).await.contains("127.0.0.1, which is not a public address"));
    assert!(stub.received().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn no_spelling_of_an_address_gets_past_the_grants() {
    let (granted, inside) = (Stub::start().await, Stub::start().await);
    let (sandbox, port) = (sandbox(options()), inside.port());
    let hosts = json!([
        granted.grant(),
        format!("http://api.example.com:{port}"),
        format!("http://*.example.org:{port}")
    ]);
    let plugin = load(&sandbox, "hostile").await.dns(grants(hosts));
    let spellings = "127.0.0.1 127.1 127.0.0.1. 2130706433 0x7f000001 0x7f.1 0177.0.0.1 0 0.0.0.0 %31%32%37.0.0.1 \
        ①②⑦。0。0。① [::1] [::] [::ffff:127.0.0.1] [::ffff:7f00:1] [::127.0.0.1] [64:ff9b::7f00:1] [::1%25lo] localhost \
        LOCALHOST. a.localhost api.example.com@127.0.0.1 api.example.com:x@127.0.0.1 127.0.0.1#@api.example.com \
        127.0.0.1\\@api.example.com 127.0.0.1?.example.org api.example.com.evil.test evilexample.org /127.0.0.1";
    for host in spellings.split(' ') {
        let url = format!("http://{host}:{port}/echo");
        let text = refusal(&plugin, &format!("send GET {url}")).await;
        assert!(
            text.contains("which is not granted") || text.contains("invalid: the URL"),
            "{text}"
        );
        refusal(&plugin, &format!("send GET {}", granted.url(&format!("/redirect?{url}")))).await;
        refusal(&plugin, &format!("fetch GET http {host}:{port} /echo")).await;
    }
    assert!(inside.received().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_of_redirects_ends_and_does_not_get_its_credential_back() {
    let (first, second) = (Stub::start().await, Stub::start().await);
    let sandbox = sandbox(SandboxOptions { requests: 100, ..options() });
    let plugin =
        load(&sandbox, "hostile").await.dns(grants(json!([first.grant(), second.grant()])));
    let via = |end: &str| {
        format!(
            "send GET {}{}{end}\nx-key: {{{{key}}}}",
            first.url("/redirect?"),
            second.url("/redirect?")
        )
    };

    tell(&plugin, &via(&first.url("/echo"))).await.unwrap();
    assert!(!first.received()[1].contains(SECRET));
    for (end, expected) in [
        ("/circle", "more than 5 redirects"),
        ("//169.254.169.254/", "to http://169.254.169.254, which is not granted"),
        ("file:///etc/passwd", "which is not granted"),
    ] {
        let text = refusal(&plugin, &via(end)).await;
        assert!(text.contains(expected), "{text}");
    }
    assert!(!second.received().concat().contains(SECRET));
}
