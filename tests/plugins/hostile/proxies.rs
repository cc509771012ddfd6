//! Bindings with a proxy. The tests' proxy takes every host for 127.0.0.1.

use std::convert::Infallible;
use std::sync::Arc;

use hyper::{body::Incoming, server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use portolan_sandbox::{DnsPlugin, Plugin, ProviderError, SandboxOptions};
use portolan_stub::Authority;
use portolan_tests::{ForwardProxy, Port};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use crate::common::dns::DnsStub;
use crate::common::{
    SECRET, Stub, load, options, provider_error, refusal, sandbox_resolving, tell,
};

const LOGIN: &str = "portolan:pass:w0rd";

async fn plugin(options: SandboxOptions) -> Plugin {
    let here: &[&str] = &["127.0.0.1"];
    let names = [("api.test", here), ("proxy.test", here)];
    load(&sandbox_resolving(options, &names), "hostile").await
}

fn bind(plugin: &Plugin, hosts: Value, access: Value, login: Option<&str>) -> DnsPlugin {
    let grants = json!({
        "binding": "lab", "hosts": hosts, "credentials": {"key": SECRET}, "access": access, "proxy_login": login,
    });
    plugin.dns(Arc::new(serde_json::from_value(grants).unwrap()))
}

fn through(url: String) -> Value {
    json!({"proxy": {"url": url}})
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_is_given_the_address_that_was_checked() {
    let (authority, dir) = (Authority::new(), tempfile::tempdir().unwrap());
    let ca_file = dir.path().join("ca.pem");
    authority.publish(&ca_file);
    let plugin = plugin(SandboxOptions { extra_ca_file: Some(ca_file), ..options() }).await;
    let stub = Stub::start_tls(authority.server("api.test")).await;
    let (origin, port) = (format!("https://api.test:{}", stub.port()), stub.port());
    let send = format!("send POST {origin}/echo?a=1\nx-api-key: {{{{key}}}}\n\nthe body");

    for scheme in ["http", "https", "socks5"] {
        let tls = (scheme == "https").then(|| authority.server("127.0.0.1"));
        let proxy = ForwardProxy::start(Some(LOGIN), tls).await;
        let with = |hosts| bind(&plugin, hosts, through(proxy.url(scheme)), Some(LOGIN));

        let denial = refusal(&with(json!([origin])), &send).await;
        assert!(denial.contains("127.0.0.1, which is not a public"), "{denial}");
        assert!(proxy.take_targets().is_empty());

        let private = with(json!([{"url": origin, "private": true}]));
        let (status, reply) = tell(&private, &send).await.unwrap();
        assert_eq!(status, "200");
        assert!(reply.contains("x-api-key: [masked]"), "{reply}");
        assert_eq!(proxy.take_targets(), [format!("127.0.0.1:{port}")]);
        let request = stub.received().pop().unwrap();
        assert!(request.starts_with("POST /echo?a=1 HTTP/1.1\r\n"), "{request}");
        assert!(request.contains(&format!("host: api.test:{port}\r\n")));
        assert!(request.contains(SECRET) && request.ends_with("the body"));
        assert!(!request.to_lowercase().contains("proxy"), "{request}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn grants_hold_behind_a_proxy_that_resolves_names() {
    let (plugin, stub) = (plugin(options()).await, Stub::start().await);
    let proxy = ForwardProxy::start(None, None).await;
    let target = format!("unknown.test:{}", stub.port());
    let (hosts, get) = (json!([format!("http://{target}")]), format!("send GET http://{target}"));

    let resolving_here = bind(&plugin, hosts.clone(), through(proxy.url("http")), None);
    let error = refusal(&resolving_here, &format!("{get}/echo")).await;
    assert!(error.contains("set `proxy.resolves`"), "{error}");

    for proxy_field in
        [json!({"url": proxy.url("socks5h")}), json!({"url": proxy.url("http"), "resolves": true})]
    {
        let bound = bind(&plugin, hosts.clone(), json!({"proxy": proxy_field}), None);
        for command in [
            format!("send GET {}", stub.url("/echo")),
            format!("send GET {}/", proxy.url("http")),
            format!("{get}/redirect?{}", stub.url("/echo")),
        ] {
            let denial = refusal(&bound, &command).await;
            assert!(denial.contains("which is not granted"), "{denial}");
        }
        assert_eq!(proxy.take_targets(), [&*target]);
    }
    assert!(stub.received().iter().all(|it| it.starts_with("GET /redirect")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_whose_name_leads_inside_needs_a_grant() {
    let (plugin, stub) = (plugin(options()).await, Stub::start().await);
    let proxy = ForwardProxy::start(None, None).await;
    let url = format!("http://proxy.test:{}", proxy.port());
    let with = |private| {
        let access = json!({"proxy": {"url": url, "private": private}});
        bind(&plugin, json!([stub.grant()]), access, None)
    };
    let get = format!("send GET {}", stub.url("/echo"));

    let denial = refusal(&with(false), &get).await;
    let expected = "its proxy `proxy.test` resolves to 127.0.0.1, which is not a public address; to grant it: \
                    portolan dns provider set lab --proxy-private true";
    assert!(denial.ends_with(expected), "{denial}");
    assert!(proxy.take_targets().is_empty() && stub.received().is_empty());
    assert_eq!(tell(&with(true), &get).await.unwrap().0, "200");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_that_fails_is_named_and_never_bypassed() {
    let (plugin, stub) = (plugin(options()).await, Stub::start().await);
    let proxy = ForwardProxy::start(Some(LOGIN), None).await;
    let closed = Port::reserve();
    let (closed, open) = (closed.address(), stub.address.to_string());
    // It accepts connections, and says nothing.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = silent.local_addr().unwrap();

    for scheme in ["http", "socks5"] {
        let no_tunnel = format!("opens no tunnel to {closed}");
        for (url, login, target, reason) in [
            (proxy.url(scheme), None, &open, "demands a login"),
            (proxy.url(scheme), Some("me:hunter2"), &open, "refuses the login"),
            (proxy.url(scheme), Some(LOGIN), &closed, no_tunnel.as_str()),
            (format!("{scheme}://{closed}"), None, &open, "cannot be reached"),
            (format!("{scheme}://{silent}"), None, &open, "has opened no tunnel in time"),
        ] {
            let hosts = json!([format!("http://{target}")]);
            let bound = bind(&plugin, hosts, through(url.clone()), login);
            let sent = tell(&bound, &format!("send POST http://{target}/echo")).await;
            // Not sent, so it may be tried again.
            let ProviderError::Transient(text) = provider_error(sent) else {
                panic!("{url}: not transient")
            };
            assert!(text.contains(&format!("the proxy {url} {reason}")), "{text}");
            assert!(!text.contains("hunter2"), "{text}");
        }
    }
    assert!(stub.received().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn dns_messages_go_through_the_proxy_or_nowhere() {
    let (plugin, stub) = (plugin(options()).await, DnsStub::start().await);
    let proxy = ForwardProxy::start(Some(LOGIN), None).await;
    let ask = format!("exchange {} - - www.example", stub.address);
    for (tunnels, scheme) in ["http", "socks5"].into_iter().enumerate() {
        let with = |login| bind(&plugin, json!([stub.grant()]), through(proxy.url(scheme)), login);
        let error = refusal(&with(None), &ask).await;
        assert!(error.contains("demands a login"), "{error}");
        assert_eq!(stub.connections(), tunnels);

        tell(&with(Some(LOGIN)), &ask).await.unwrap();
        assert_eq!(proxy.take_targets(), [stub.address.to_string()]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_in_http2_share_one_tunnel() {
    let authority = Authority::new();
    let mut tls = (**authority.server("127.0.0.1").config()).clone();
    tls.alpn_protocols = vec![b"h2".to_vec()];
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("https://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        let stream = TlsAcceptor::from(Arc::new(tls)).accept(stream).await;
        let path = service_fn(async |request: http::Request<Incoming>| {
            Ok::<_, Infallible>(http::Response::new(request.uri().path().to_owned()))
        });
        let server = http2::Builder::new(TokioExecutor::new());
        server.serve_connection(TokioIo::new(stream.unwrap()), path).await
    });
    let proxy = ForwardProxy::start(None, None).await;
    let access = json!({"proxy": {"url": proxy.url("http")}, "ca": authority.pem()});
    let bound = bind(&plugin(options()).await, json!([origin]), access, None);
    for path in ["/one", "/two"] {
        let (_, reply) = tell(&bound, &format!("send GET {origin}{path}")).await.unwrap();
        assert!(reply.ends_with(path), "{reply}");
    }
    assert_eq!(proxy.take_targets().len(), 1);
}
