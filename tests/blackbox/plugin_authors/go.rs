//! Plugins in Go. Their bindings are written by hand, so every function of the host is tried.

use std::fs;
use std::path::{Path, PathBuf};

use axum::Router;
use axum::http::HeaderMap;
use axum::routing::{get, post};
use portolan_tests::{Flavour, RedisOptions, Resp, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::process::Command;

use super::{a_new_provider_changes_a_record, make, printed, started};
use crate::access::ran;
use crate::stage::{RealStage, key_in, takes_write};

const TESTS: &str = env!("CARGO_MANIFEST_DIR");

/// The path of the program `go`, which is installed if it is missing.
pub(super) async fn toolchain() -> String {
    let mut conda = Command::new(format!("{TESTS}/tools/conda.sh"));
    let found = conda.arg("go").output().await.unwrap();
    assert!(found.status.success(), "{found:?}");
    String::from_utf8(found.stdout).unwrap().trim().to_owned()
}

#[tokio::test]
#[ignore = "it needs Go, and compiling it takes a minute: `make examples`"]
async fn a_new_provider_in_go_changes_a_record() {
    a_new_provider_changes_a_record("go").await;
}

#[tokio::test]
#[ignore = "it needs Go: `make examples`"]
async fn a_new_policy_in_go_moves_a_slot() {
    let home = TempDir::new().unwrap();
    let (folder, said) = started(home.path(), "--policy --lang go").await;
    assert!(said.contains("from 16384 to 0\nslots 100-8291: "), "{said}");

    let stage = RealStage::small(&RedisOptions::new(Flavour::Valkey9), 2, 1).await;
    let server = stage.group.members[0].address();
    let portolan = async |line: &str| ran(line, &[("PORTOLAN_SERVER", &server)]).await;
    let key = key_in(0);
    takes_write(&stage.nodes[0], &key, "moved").await;
    portolan("migrate ns/c 8192-8193 --to 0 --wait").await.done();
    let install = format!("plugin install {}/plugin.wasm", folder.display());
    portolan(&install).await.done();

    // The first shard has two slots too many, and the policy gives away its lowest.
    let rebalance = "rebalance ns/c --policy acme --apply --wait";
    portolan(rebalance).await.done();
    eventually("the second shard has the key", async || {
        let reply = stage.nodes[1].call(&["EXISTS", &key]).await;
        (reply == Resp::Integer(1)).then_some(()).ok_or(format!("{reply:?}"))
    })
    .await;
}

#[tokio::test]
#[ignore = "it needs Go: `make examples`"]
async fn a_policy_in_go_that_panics_says_where() {
    let home = TempDir::new().unwrap();
    let acme = built(home.path(), "--policy", |folder| {
        replace(&folder.join("policy.go"), "shards[0]", "shards[7]")
    })
    .await;
    let propose = format!("plugin run {acme}/plugin.wasm propose --snapshot {acme}/snapshot.json");
    let said = ran(&propose, &[("XDG_CACHE_HOME", &acme)]).await.refused();
    assert!(said.contains("index out of range [7]"), "{said}");
    assert!(said.contains("example/policy.go:"), "{said}");
}

#[tokio::test]
#[ignore = "it needs Go, and compiling it takes a minute: `make examples`"]
async fn a_provider_in_go_uses_all_of_the_host_and_reads_an_answer_of_30_mb() {
    let home = TempDir::new().unwrap();
    let add_probe = |folder: &Path| {
        let probe = format!("{TESTS}/blackbox/plugin_authors/go/with_probe.go");
        fs::copy(probe, folder.join("with_probe.go")).unwrap();
        let uses = r#"["header", "body", "hmac", "digest"]"#;
        replace(&folder.join("manifest.json"), r#"["header"]"#, uses);
    };
    let acme = built(home.path(), "", add_probe).await;
    let shell = [("XDG_CACHE_HOME", &*acme), ("TOKEN", "a-token-for-tests")];
    let portolan = async |line: String| ran(&line, &shell).await;
    let url = large_service().await;
    let run = format!("plugin run {acme}/plugin.wasm");
    let account = format!("--setting url={url} --host {url} --credential-env token=TOKEN");

    let probed = portolan(format!("{run} zones {account}")).await;
    for line in [
        "attempt=1",
        "cache: välue false",
        "credentials: [token]",
        "hmac: 4378c9a44d3c0fa2bf75f45292d9907170e3305cf8c3a763370b6427c5e72a66 <nil>",
        "hmac-md5: 750c783e6ab0b503eaa86e310a5db738 <nil>",
        "digest: true <nil>",
        "sign: true",
        "goroutine: true",
        "parts: 200 OK text/plain; charset=utf-8 true true <nil>",
    ] {
        assert!(probed.stderr.contains(line), "{line}: {}", probed.stderr);
    }
    assert_eq!(probed.done(), "scratch.test\n");

    let zone = portolan(format!("{run} read --zone scratch.test {account}")).await;
    assert_eq!(zone.done().lines().count(), RECORDS);
}

const RECORDS: usize = 3_000;

/// A service with one page of 30 MB, and a login that says whether header and body are right. Returns its URL.
async fn large_service() -> String {
    let record = |number: usize| {
        json!({
            "id": number.to_string(), "name": format!("host-{number}.scratch.test"), "type": "A", "ttl": 60,
            "content": "192.0.2.1", "comment": "x".repeat(30_000_000 / RECORDS),
        })
    };
    let records: Vec<Value> = (0..RECORDS).map(record).collect();
    let page = json!({"records": records}).to_string();
    let login = async |headers: HeaderMap, body: String| {
        let has_pair = headers["authorization"] == "Basic dXNlcjphLXRva2VuLWZvci10ZXN0cw==";
        let has_key = body == "key=612d746f6b656e2d666f722d7465737473";
        format!("{has_pair} {has_key}")
    };
    let router = Router::new()
        .route("/zones", get(r#"{"zones": ["scratch.test"]}"#))
        .route("/zones/scratch.test/records", get(page))
        .route("/login", post(login));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, router).await });
    url
}

/// Starts a plugin with these flags, edits it and builds it. Returns its folder.
async fn built(home: &Path, flags: &str, edit: impl FnOnce(&Path)) -> String {
    let folder = format!("{}/acme", home.display());
    ran(&format!("plugin new --lang go {flags} {folder}"), &[]).await.done();
    edit(Path::new(&folder));
    let go = toolchain().await;
    ran(&format!("plugin build {folder}"), &[("GO", &go)]).await.done();
    folder
}

fn replace(file: &Path, old: &str, new: &str) {
    let text = fs::read_to_string(file).unwrap();
    assert!(text.contains(old), "{text}");
    fs::write(file, text.replace(old, new)).unwrap();
}

#[tokio::test]
#[ignore = "it needs Go, and compiling it takes a minute: `make examples`"]
async fn the_attributes_of_a_provider_with_single_records_reach_its_service_and_return() {
    let home = TempDir::new().unwrap();
    let add_remarks = |folder: &Path| {
        let declared = r#""attributes": {"remark": {"type": "string"}}, "hosts""#;
        replace(&folder.join("manifest.json"), r#""hosts""#, declared);
        let source = folder.join("provider.go");
        replace(&source, "`json:\"paused\"`", "`json:\"paused\"`\nNotes []records.Attribute");
        replace(&source, "Paused: r.Paused,", "Paused: r.Paused, Attributes: r.Notes,");
        replace(&source, "Paused: r.Paused}", "Paused: r.Paused, Notes: r.Attributes}");
    };
    let acme = PathBuf::from(built(home.path(), "", add_remarks).await);
    let forgetful = make(home.path(), &acme, "test").output().await.unwrap();
    assert!(format!("{forgetful:?}").contains("`remark` should be"), "{forgetful:?}");

    replace(&acme.join("service.py"), "new |= {", r#"new |= {"Notes": given.get("Notes"), "#);
    let said = printed(make(home.path(), &acme, "test")).await;
    assert!(said.contains("passes the conformance suite"), "{said}");
}
