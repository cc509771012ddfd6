//! Plugins are published on a web server with a signed index, found there, judged, and installed by their digest.

use std::fs;
use std::path::{Path, PathBuf};

use axum::Router;
use axum::extract::Path as UrlPath;
use axum::routing::get;
use http::StatusCode;
use portolan_stub::{Answer, Stub};
use portolan_tests::{Daemon, binary, built_plugins};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio_util::task::AbortOnDropHandle;

use crate::access::{Ran, ran};
use crate::dns::bind;
use crate::plugin_trust::{alidns, ask, binding, runs};

/// A publisher's key, and a web server with the folder `site`.
struct Publisher {
    home: TempDir,
    site: PathBuf,
    url: String,
    public_key: String,
    _server: AbortOnDropHandle<()>,
}

impl Publisher {
    async fn start() -> Self {
        let home = TempDir::new().unwrap();
        let site = home.path().join("site");
        fs::create_dir_all(site.join("alidns")).unwrap();
        let root = home.path().to_owned();
        let file = move |UrlPath(path): UrlPath<String>| async move {
            fs::read(root.join(path)).map_err(|_| StatusCode::NOT_FOUND)
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/site", listener.local_addr().unwrap());
        let routes = Router::new().route("/{*path}", get(file));
        let server = tokio::spawn(async { axum::serve(listener, routes).await.unwrap() });
        let keygen = format!("plugin keygen {}/key", home.path().display());
        Self {
            public_key: ran(&keygen, &[]).await.done().trim().to_owned(),
            _server: AbortOnDropHandle::new(server),
            home,
            site,
            url,
        }
    }

    /// Runs `plugin sign` or `plugin index`.
    async fn signs(&self, command: &str, path: &Path) -> Ran {
        let (path, home) = (path.display(), self.home.path().display());
        ran(&format!("plugin {command} {path} --key {home}/key"), &[]).await
    }

    async fn search(&self, words: &str) -> Ran {
        let index = format!("{}/", self.url);
        let variables = [
            ("PORTOLAN_PLUGIN_INDEX", index.as_str()),
            ("PORTOLAN_PLUGIN_INDEX_KEY", &self.public_key),
        ];
        ran(&format!("plugin search {words}"), &variables).await
    }
}

/// Has a shell run the only command that a search has printed, with more flags.
async fn paste(found: &str, flags: &str, server: &str) -> Ran {
    let commands = found.lines().filter_map(|it| it.strip_prefix("  portolan "));
    let commands = Vec::from_iter(commands);
    assert_eq!(commands.len(), 1, "{found}");
    let output = Command::new("/bin/sh")
        .args(["-c", &format!("\"$0\" {} {flags}", commands[0])])
        .arg(binary())
        .env_clear()
        .env("PORTOLAN_SERVER", server)
        .output();
    let output = output.await.unwrap();
    Ran {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}

fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}

#[tokio::test]
async fn a_plugin_is_found_in_an_index_and_installed_and_upgraded_by_the_printed_command() {
    let publisher = Publisher::start().await;
    let (site, key) = (&publisher.site, &publisher.public_key);
    let strict = format!("plugins_keys = [{key:?}]\nplugins_require_signature = true\n");
    let mut member = Daemon::new(publisher.home.path(), 1).config(&strict);
    member.start_ready().await;
    let (client, server) = (member.client(), member.address());
    for name in ["alidns", "drain"] {
        let file = site.join(format!("{name}.wasm"));
        fs::copy(built_plugins().join(format!("{name}.wasm")), &file).unwrap();
        publisher.signs("sign", &file).await.done();
    }
    publisher.signs("index --expires-in 1d", site).await.done();

    let found = publisher.search("ALIYUNCS dns-provider").await.done();
    assert_has(&found, &["alidns 0.1.0 (dns-provider", "access-key-secret (hmac)"]);
    let judged = paste(&found, "--dry-run", &server).await.done();
    assert_has(&judged, &["is a new DNS provider", "hosts: alidns.aliyuncs.com"]);
    assert_eq!(ask(&member, "plugin show alidns").await.code, Some(3));
    // The member requires a signature, so the one beside the component has come along.
    paste(&found, "", &server).await.done();
    runs(&client, "0.1.0").await;
    bind(&client, "ali", &binding("http://127.0.0.1:1")).await;

    let second = alidns("0.10.0", |manifest| {
        manifest["description"] = json!("a\n  portolan b");
        manifest["license"] = json!("MIT");
        manifest["source"] = json!("https://a.example/git");
        manifest["hosts"] = json!(["new.example"]);
        manifest["credentials"][1]["uses"] = json!(["hmac", "body"]);
        manifest["settings"]["properties"]["endpoint"] = json!({"default": "https://new.example"});
    });
    let file = site.join("alidns/it's$(false);#1.wasm");
    fs::write(&file, second).unwrap();
    publisher.signs("sign", &file).await.done();
    publisher.signs("index", site).await.done();
    let inspected = ran(&format!("plugin inspect {}", file.display()), &[]).await;
    assert_has(&inspected.done(), &["license        MIT", "https://a.example/git"]);
    let changes = [
        "-> 0.10.0",
        "new hosts: new.example",
        "new credentials: access-key-secret (body, hmac)",
        "changed settings: endpoint",
        "license: MIT, was ",
    ];
    // A copy of the folder is a mirror.
    let on_disk = format!("plugin search alidns --index {} --key {key}", site.display());
    let found = ran(&on_disk, &[]).await.done();
    assert_has(&paste(&found, "--dry-run", &server).await.done(), &changes);
    runs(&client, "0.1.0").await;
    let found = publisher.search("alidns").await.done();
    assert_has(&paste(&found, "", &server).await.done(), &changes);

    let running = runs(&client, "0.10.0").await;
    assert_eq!(running["source"], "https://a.example/git");
    assert_eq!(running["users"], json!(["the provider ali"]));
    let shown = ask(&member, "plugin show alidns").await.done();
    let facts = [
        "license: MIT",
        "endpoint (default \"https://new.example\")",
        "users: the provider ali",
        "suspended by the breaker: none",
    ];
    assert_has(&shown, &facts);
    let all = publisher.search("alidns --all-versions --json").await.done();
    let all: Value = serde_json::from_str(&all).unwrap();
    assert_eq!(all["plugins"][0]["digest"], running["digest"]);
    assert_eq!(all["plugins"][1]["version"], "0.1.0");
}

#[tokio::test]
async fn a_forged_or_expired_index_and_a_forged_component_are_refused() {
    let (publisher, forger) = (Publisher::start().await, Publisher::start().await);
    let site = &publisher.site;
    let (component, index) = (site.join("alidns.wasm"), site.join("index.json"));
    fs::write(&component, alidns("0.2.0", |_| ())).unwrap();
    publisher.signs("index", site).await.done();
    let found = publisher.search("").await.done();

    fs::write(&component, alidns("0.2.0", |it| it["hosts"] = json!([]))).unwrap();
    let member = Stub::new([Answer::status(500)]).await;
    let refused = paste(&found, "", &member.url()).await.refused();
    assert_has(&refused, &["has the digest sha256:", "forged"]);
    assert!(member.asked().is_empty());

    let genuine = fs::read_to_string(&index).unwrap();
    fs::write(&index, genuine.replace("0.2.0", "0.3.0")).unwrap();
    let refused = publisher.search("").await.refused();
    assert_has(&refused, &["it is not what the key"]);
    forger.signs("index", site).await.done();
    let refused = publisher.search("").await.refused();
    assert_has(&refused, &["which is not trusted"]);
    fs::remove_file(site.join("index.json.minisig")).unwrap();
    let refused = publisher.search("").await.refused();
    assert_has(&refused, &["it has no signature"]);
    publisher.signs("index --expires-in 0s", site).await.done();
    let refused = publisher.search("").await.refused();
    assert_has(&refused, &["it expired at"]);

    fs::write(site.join("page.wasm"), "<html>").unwrap();
    let refused = publisher.signs("index", site).await.refused();
    assert_has(&refused, &["page.wasm: it is no plugin"]);
}

#[tokio::test]
async fn a_download_needs_a_digest_stays_on_https_and_has_a_limit() {
    let publisher = Publisher::start().await;
    let home = publisher.home.path();
    let component = fs::read(built_plugins().join("drain.wasm")).unwrap();
    fs::write(publisher.site.join("drain.wasm"), &component).unwrap();
    let digest = hex::encode(<sha2::Sha256 as sha2::Digest>::digest(&component));
    let (ca_file, target) = (home.join("ca.pem"), home.join("pulled.wasm"));
    let pull = async |url: &str, variables: &[(&str, &str)]| {
        let line = format!("plugin pull {url} --digest {digest} -o {}", target.display());
        ran(&line, variables).await
    };
    let plain = format!("{}/drain.wasm", publisher.url);
    let redirect = Answer::Page(302, format!("Location: {plain}\r\n"), String::new());

    let server = Stub::new([redirect.clone(), Answer::status(404)]).await;
    let unpinned = ran(&format!("plugin pull {}a.wasm", server.url()), &[]).await;
    assert_has(&unpinned.stderr, &["a URL needs --digest"]);
    assert!(server.asked().is_empty());
    pull(&format!("{}a.wasm", server.url()), &[]).await.done();
    assert_eq!(fs::read(&target).unwrap(), component);

    let server = Stub::tls(&ca_file, redirect).await;
    let url = format!("https://localhost:{}/a.wasm?key=sesame", server.address.port());
    assert_has(&pull(&url, &[]).await.refused(), &["SSL_CERT_FILE"]);
    let trusting = [("SSL_CERT_FILE", ca_file.to_str().unwrap())];
    let refused = pull(&url, &trusting).await.refused();
    assert_has(&refused, &["redirected from HTTPS"]);
    assert!(!refused.contains("sesame"), "{refused}");

    fs::write(publisher.site.join("index.json"), vec![b' '; (16 << 20) + 1]).unwrap();
    let refused = publisher.search("").await.refused();
    assert_has(&refused, &["cannot download", "larger than 16 MiB"]);
}
