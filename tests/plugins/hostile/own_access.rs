//! What one binding has of its own: authorities, a client certificate, limits, and a file with credentials.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::Arc;

use portolan_sandbox::{CallError, DnsPlugin, Grants, Plugin, SandboxOptions};
use portolan_stub::Authority;
use portolan_tests::ForwardProxy;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use crate::common::{Stub, load, options, put, refusal, sandbox, tell};

fn grants(mut fields: Value) -> Arc<Grants> {
    fields["binding"] = json!("lab");
    Arc::new(serde_json::from_value(fields).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_authority_and_a_client_certificate_belong_to_one_binding() {
    let (authority, dir) = (Authority::new(), tempfile::tempdir().unwrap());
    let ca_file = dir.path().join("ca.pem");
    let of_member = Authority::new();
    of_member.publish(&ca_file);
    let options = SandboxOptions { extra_ca_file: Some(ca_file), ..options() };
    let plugin = load(&sandbox(options), "hostile").await;
    let stub = Stub::start_tls(authority.server_for_its_clients("127.0.0.1")).await;
    let other = Stub::start_tls(of_member.server("127.0.0.1")).await;
    let hosts = [&stub, &other].map(|it| format!("https://{}", it.address));
    let [get, get_other] = hosts.each_ref().map(|it| format!("send GET {it}/echo"));
    let (certificate, key) = authority.client();
    let proxy = ForwardProxy::start(None, None).await;

    for proxy in [Value::Null, json!({"url": proxy.url("socks5")})] {
        let bind = |ca: Option<String>, has_certificate: bool| {
            let certificate = has_certificate.then_some(&certificate);
            let access = json!({"proxy": proxy, "ca": ca, "client_certificate": certificate});
            let key = has_certificate.then_some(&key);
            plugin.dns(grants(json!({"hosts": hosts, "access": access, "client_key": key})))
        };
        let whole = bind(Some(authority.pem()), true);
        assert_eq!(tell(&whole, &get).await.unwrap().0, "200");
        assert!(refusal(&whole, &get_other).await.contains("invalid peer certificate"));

        // Neither resumes the session of the first.
        refusal(&bind(Some(authority.pem()), false), &get).await;
        assert!(refusal(&bind(None, true), &get).await.contains("invalid peer certificate"));
    }
    assert_eq!((stub.received().len(), other.received().len()), (2, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn access_that_cannot_work_is_refused_at_its_field_without_its_secret() {
    let plugin = load(&sandbox(options()), "hostile").await;
    let authority = Authority::new();
    let ((certificate, key), (_, other_key)) = (authority.client(), authority.client());
    let with_key =
        |key: &str| json!({"access": {"client_certificate": certificate}, "client_key": key});
    let proxy = json!({"proxy": {"url": "socks5://127.0.0.1:1080"}});
    let rotating = |fields| json!({"rotating_credentials": {"file": "a.json", "fields": fields}});
    for (fields, expected) in [
        (json!({"access": {"ca": "hunter2"}}), "ca: "),
        (json!({"access": {"ca": format!("{certificate}{key}")}}), "ca: has a private key"),
        (json!({"access": {"client_certificate": certificate}}), "client_key: is missing"),
        (with_key("-----BEGIN hunter2"), "client_key: must be a private key"),
        (with_key(&other_key), "client_key: is not the key"),
        (json!({"proxy_login": "me:hunter2"}), "proxy_login: there is no `proxy`"),
        (json!({"access": proxy, "proxy_login": "hunter2"}), "proxy_login: must be USER:PASSWORD"),
        (json!({"access": {"limits": {"requests": 0}}}), "limits.requests: must be from 1"),
        (
            json!({"access": rotating(json!({"kye": "A"}))}),
            "fields.kye: the plugin hostile uses no",
        ),
        (
            json!({"access": rotating(json!({"key": "A"})), "credentials": {"key": "hunter2"}}),
            "fields.key: is among the stored",
        ),
        (json!({"access": rotating(json!({"key": "A"}))}), "sandbox.credentials_dir is not set"),
    ] {
        let error = plugin.check_access(&grants(fields)).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_limits_of_a_binding_replace_those_of_the_member() {
    let (plugin, stub) = (load(&sandbox(options()), "hostile").await, Stub::start().await);
    let bind =
        |limits| plugin.dns(grants(json!({"hosts": [stub.grant()], "access": {"limits": limits}})));
    // It is redirected five times, and the member allows five requests.
    let circle = format!("send GET {}", stub.url("/circle"));
    assert!(refusal(&bind(json!({})), &circle).await.contains("its 5 requests"));
    assert!(refusal(&bind(json!({"requests": 9})), &circle).await.contains("redirects"));
    let silent = format!("send GET {}", stub.url("/silent"));
    assert!(refusal(&bind(json!({"request_ms": 50})), &silent).await.contains("within 50ms"));

    let late = tell(&bind(json!({"deadline_ms": 70})), "sleep").await;
    assert!(matches!(late, Err(CallError::Deadline { limit, .. }) if limit.as_millis() == 70));
    for (own, expected) in [(8 << 20, 8 << 20), (1 << 30, options().memory_bytes)] {
        let full = tell(&bind(json!({"memory_bytes": own})), "memory").await;
        assert!(
            matches!(full, Err(CallError::Memory { limit, .. }) if limit == expected),
            "{full:?}"
        );
    }
}

async fn reading_below(dir: &Path) -> Plugin {
    let options = SandboxOptions { credentials_dir: Some(dir.to_owned()), ..options() };
    load(&sandbox(options), "hostile").await
}

fn rotating(file: &str, hosts: Value) -> Arc<Grants> {
    let fields = json!({"key": "/Credentials/Key", "spare": "Token"});
    grants(
        json!({"hosts": hosts, "access": {"rotating_credentials": {"file": file, "fields": fields}}}),
    )
}

fn issued(age: &str) -> Vec<u8> {
    let file =
        json!({"Credentials": {"Key": format!("{age}-key")}, "Token": format!("{age}-token")});
    file.to_string().into()
}

#[tokio::test(flavor = "multi_thread")]
async fn no_path_or_link_leads_out_of_the_directory_of_credentials() {
    let home = tempfile::tempdir().unwrap();
    let (dir, outside) = (home.path().join("dir"), home.path().join("dir-outside.json"));
    fs::create_dir_all(dir.join("..2026")).unwrap();
    fs::write(&outside, issued("outer")).unwrap();
    symlink(&outside, dir.join("link.json")).unwrap();
    symlink("..", dir.join("up")).unwrap();
    // As Kubernetes mounts a secret.
    fs::write(dir.join("..2026/sts.json"), issued("first")).unwrap();
    symlink("..2026", dir.join("..data")).unwrap();
    symlink("..data/sts.json", dir.join("sts.json")).unwrap();
    let made = std::process::Command::new("mkfifo").arg(dir.join("pipe")).status();
    assert!(made.unwrap().success());

    let plugin = reading_below(&dir).await;
    plugin.check_access(&rotating("sts.json", json!([]))).unwrap();
    for (file, reason) in [
        ("../dir-outside.json", "must be relative"),
        (outside.to_str().unwrap(), "must be relative"),
        ("link.json", "leads out of"),
        ("up/dir-outside.json", "leads out of"),
        ("pipe", "not a regular file"),
        ("none.json", "No such file"),
    ] {
        let grants = rotating(file, json!([]));
        let error = plugin.check_access(&grants).unwrap_err().to_string();
        assert!(error.contains(reason), "{file}: {error}");
        let error = refusal(&plugin.dns(grants), "hello").await;
        assert!(error.contains("cannot use the file"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broken_file_keeps_the_last_good_values_and_replaced_ones_stay_masked() {
    let (dir, stub) = (tempfile::tempdir().unwrap(), Stub::start().await);
    let plugin = reading_below(dir.path()).await;
    let grants = rotating("sts.json", json!([stub.grant()]));
    let wanted = grants.access.rotating_credentials.clone().unwrap();
    let send = format!(
        "send POST {}\nx-both: {{{{key}}}} {{{{spare}}}}\n\nfirst-token",
        stub.url("/echo")
    );
    let sends = async |bound: &DnsPlugin, age: &str| {
        let (_, reply) = tell(bound, &send).await.unwrap();
        assert!(!reply.contains("-token") && !reply.contains(&format!("{age}-key")), "{reply}");
        let request = stub.received().pop().unwrap();
        assert!(request.contains(&format!("x-both: {age}-key {age}-token\r\n")), "{request}");
    };
    put(dir.path(), "sts.json", &issued("first"));
    let bound = plugin.dns(grants.clone());
    sends(&bound, "first").await;

    let without_token: &[u8] = br#"{"Credentials": {"Key": "second-key"}}"#;
    for (content, fault) in [
        (&issued("second")[..40], "its JSON is incomplete"),
        (without_token, "it has no field \"Token\""),
    ] {
        put(dir.path(), "sts.json", content);
        sends(&bound, "first").await;
        let reported = plugin.credentials_fault(&wanted).await.unwrap();
        assert_eq!(reported, format!("cannot use the file sts.json: {fault}"));
    }
    // Also for a binding that is connected anew.
    fs::remove_file(dir.path().join("sts.json")).unwrap();
    plugin.check_access(&grants).unwrap();
    let anew = plugin.dns(grants.clone());
    sends(&anew, "first").await;

    put(dir.path(), "sts.json", &issued("second"));
    sends(&bound, "second").await;
    assert_eq!(plugin.credentials_fault(&wanted).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_keeps_its_credentials_while_the_file_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("http://{}", listener.local_addr().unwrap());
    let plugin = reading_below(dir.path()).await;
    put(dir.path(), "sts.json", &issued("first"));
    let bound = plugin.dns(rotating("sts.json", json!([origin])));
    let twice = format!("repeat 2 send GET {origin}/\nx-key: {{{{key}}}}");

    let serving = async {
        for _ in 0..2 {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                request.push(stream.read_u8().await.unwrap());
            }
            assert!(String::from_utf8(request).unwrap().contains("x-key: first-key"));
            // Another call takes up the new values meanwhile.
            put(dir.path(), "sts.json", &issued("second"));
            tell(&bound, "hello").await.unwrap();
            let reply = b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n";
            stream.write_all(reply).await.unwrap();
        }
    };
    tokio::join!(async { tell(&bound, &twice).await.unwrap() }, serving);
}
