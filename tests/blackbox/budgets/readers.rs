//! Each reader of outside input gets its most expansive input, and refuses it within a cap on memory and the usual
//! patience. `docs/limits.md` has the limits.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use portolan_tests::{Daemon, PATIENCE, binary, eventually, files};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio_util::task::AbortOnDropHandle;

use self::Trial::{Answer, Body, Download, EachRoute, Elsewhere, Node, Own, Read};
use super::inputs::{empty_strings, gzip, nested_objects, repeated};
use super::{MIB, growth_mib, member, peak_mib};
use crate::dns::{bind, want};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
/// What a member may grow by for one refused input, and what a command may take.
const MEMBER_MIB: usize = 200;
const COMMAND_MIB: usize = 900;

type Input = fn() -> Vec<u8>;

/// How a reader is tried. The last text is a part of its refusal.
enum Trial {
    /// The body of a request.
    Body(&'static str, Input, &'static str),
    /// JSON for each route that takes some.
    EachRoute,
    /// A command line with `FILE`, which has this content, or else is 8 GiB of zeros.
    Read(&'static str, Option<Input>, &'static str),
    /// What a line source's server sends.
    Download(Input, &'static str),
    /// A server that answers a command line with this head, and then never ends.
    Answer(&'static str, &'static str, &'static str),
    /// A node that answers with this head, and repeats this.
    Node(&'static str, &'static str),
    /// The test with this name has the input.
    Elsewhere(&'static str),
    /// Why no outsider decides what it takes.
    Own(#[allow(dead_code, reason = "it is for people")] &'static str),
}

const RECORDS: &str = "PUT /api/v1/dns/zones/example.com/records";
const DIFF: &str = "POST /api/v1/desired-state/diff";
const ZONE: &str = "POST /api/v1/dns/zones/example.com/import";
const LINES: &str = "PUT /api/v1/dns/line-sources/a/networks";
const STATE: &str = r#"{"state":{"zones":{"example.com":{"records":["#;
const ENDLESS: &str = "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n";

/// The files below `host` that read, and a trial of them.
#[rustfmt::skip]
const READERS: &[(&str, Trial)] = &[
    ("api/http/src/json.rs api/http/src/upload.rs", EachRoute),
    ("", Body(RECORDS, || repeated(r#"{"records":["#, r#"{"":0},"#, "0]}", 24), "so many values")),
    ("", Body(DIFF, || repeated(STATE, r#"{"":0},"#, "0]}}}}", 24), "so many values")),
    ("", Body(DIFF, || repeated(STATE, "0,", "0]}}}}", 24), "so many values")),
    ("", Body(DIFF, || repeated(STATE, "0,", "0]}}}}", 2), "problems")),
    ("", Body("PUT /api/v1/kv/a", || vec![0; 2 * MIB], "too_large")),
    ("", Body("PUT /api/v1/plugins/a", || vec![0; 65 * MIB], "too_large")),
    ("dns/zone-files/src/tables/workbook.rs", Body(ZONE, || empty_strings(40, 0), "100 times its size")),
    ("", Body(ZONE, || empty_strings(12, 0), "shared strings")),
    ("", Body(ZONE, || empty_strings(20, 400_000), "shared strings")),
    ("", Body(ZONE, || repeated("name,type,value\n", ",", "", 15), "longer than 1 MiB")),
    ("", Body(ZONE, || repeated("", "x\n", "", 4), "more than 500000 entries")),
    ("", Body(ZONE, || repeated("[", r#"{"":0},"#, "0]", 8), "more than 500000 entries")),
    ("", Body(ZONE, || repeated("[", "0,", "0]", 2), "more than 500000 entries")),
    ("dns/networks/src/archive.rs", Body(LINES, || gzip(",", 250), "100 times its size")),
    ("", Body(LINES, || repeated("", ",", "", 20), "longer than 1 MiB")),
    ("", Body(LINES, || repeated("", "x\n", "", 4), "lines are wrong")),
    ("dns/steering/src/line_data/download.rs", Download(|| gzip(",", 250), "100 times its size")),
    ("api/console/src/form/read.rs", Body("POST /ui/sign-in", || vec![b'&'; 30 * MIB], "")),
    ("clusters/engine/src/link/limited.rs", Node("$2000000000\r\n", "v")),
    ("api/types/src/client/link.rs", Answer("status --server URL", ENDLESS, "longer than 512 MiB")),
    ("", Answer("status --server URL", "HTTP/1.1 500 No\r\nconnection: close\r\n\r\n", "500")),
    ("cli/commands/src/plugin/download.rs", Elsewhere("a_download_needs_a_digest_stays_on_https_and_has_a_limit")),
    ("base/types/src/text/read.rs portolan/src/layers.rs", Read("config check --config FILE", None, "larger than 1 MiB")),
    ("base/types/src/text/secret.rs", Read("status --token-file FILE", None, "larger than 1 MiB")),
    ("api/types/src/client/authority.rs", Read("status --ca FILE", None, "larger than 4 MiB")),
    ("cli/commands/src/kv.rs", Read("kv set a --file FILE", None, "larger than 64 MiB")),
    ("cli/commands/src/session/input.rs", Read("kv txn FILE", None, "larger than 64 MiB")),
    ("cli/commands/src/dns/zone_file/import.rs", Read("dns zone import example.com FILE", None, "larger than 64 MiB")),
    ("cli/commands/src/dns/zone_file/included.rs",
     Read("dns zone import example.com FILE", Some(|| b"$INCLUDE /dev/zero\n".into()), "not a regular file")),
    ("cli/commands/src/dns/lines/import.rs", Read("dns line import a FILE", None, "larger than 256 MiB")),
    ("", Read("dns line import a FILE", Some(|| gzip(",", 250)), "100 times its size")),
    ("cli/state-files/src/files.rs", Read("diff FILE", None, "64 MiB")),
    ("", Read("diff FILE", Some(|| repeated(r#"{"a":["#, "0,", "0]}", 20)), "lines and values")),
    ("wasm/sandbox/src/signers.rs", Read("plugin install FILE", None, "larger than 256 MiB")),
    ("cli/authoring/src/account.rs cli/authoring/src/component.rs portolan/src/plugins.rs portolan/src/signing.rs
      cli/commands/src/plugin_index/directory.rs", Read("plugin inspect FILE", None, "larger than 256 MiB")),
    ("dns/health/src/check/prober/status.rs", Elsewhere("a_head_beyond_the_limit_is_no_answer")),
    ("wasm/sandbox/src/guard.rs", Elsewhere("a_slow_or_compressed_response_ends_its_request")),
    ("wasm/sandbox/src/compiler.rs wasm/sandbox/src/compiler/child.rs",
     Elsewhere("a_component_that_takes_too_much_to_compile_ends_its_compiler_alone")),
    ("base/tls/src/files.rs base/tls/src/public.rs cli/authoring/src/recording.rs cli/commands/src/pem_files.rs
      cli/commands/src/plugin/index.rs cli/commands/src/plugin/pull.rs cli/commands/src/plugin/search.rs
      cli/commands/src/session/contexts.rs
      dns/nameserver/src/lines_file.rs portolan/src/keys.rs group/consensus/src/directory/key_file.rs status/alerts/src/mail.rs",
     Own("they read through base/types/src/text/read.rs")),
    ("base/outbound/src/dns.rs dns/nameserver/src/wire.rs dns/nameserver/src/serve/tcp.rs wasm/sandbox/src/guard/dns.rs",
     Own("the length of a DNS message has 16 bits")),
    ("cli/commands/src/demo/clients/visitor.rs cli/commands/src/gateways/server.rs dns/health/src/check/prober/request.rs
      cli/commands/src/demo/input.rs clusters/engine/src/link/socket.rs dns/health/src/detect/command.rs
      dns/health/src/detect/sources.rs status/alerts/src/sender.rs wasm/sandbox/src/guard/tunnel/connect.rs
      wasm/sandbox/src/guard/tunnel/socks.rs dns/health/src/check/prober/visitor.rs group/access/src/oidc/issuer.rs",
     Own("they read a short beginning, and no more")),
    ("api/types/src/client/stream.rs cli/commands/src/backup.rs cli/commands/src/demo/proxy.rs", Own("they pass each piece on")),
    ("cli/commands/src/plugin/oci/login.rs cli/commands/src/demo/directory.rs cli/commands/src/session/terminal.rs
      dns/health/src/detect/interface.rs dns/verify/src/delegation.rs status/alerts/src/mail/session.rs
      portolan/src/program_pages.rs",
     Own("they read the system, or a program or the terminal of the user")),
    ("api/console/src/api.rs cli/commands/src/demo/servers.rs dns/steering/src/survivor/memory_file.rs group/access/src/first.rs
      group/consensus/src/certificates/files.rs group/consensus/src/directory/mod.rs group/store/src/checkpoint/rows.rs
      group/store/src/log/codec.rs group/store/src/log/inventory.rs group/store/src/log/tail.rs group/consensus/src/transport/frame.rs
      portolan/src/extract.rs wasm/included/src/lib.rs wasm/sandbox/src/cache.rs wasm/trust/src/component_store.rs
      status/troubles/src/recorder/presence.rs group/backup/src/write.rs clusters/shards/src/moves/plans/saved.rs",
     Own("they read what Portolan has written")),
];

/// What reading looks like in the source.
#[rustfmt::skip]
const CALLS: &[&str] = &[
    "Decoder::new(", "ZipArchive::new(", ".read_to_end(", "read_to_string(", "fs::read(", ".chunk()", ".read_until(",
    ".read_line(", ".read_exact(", " read_bytes(", "read_at_most(", "read_component(", "text::read(", " to_bytes(body", " to_bytes(response",
    ".read_buf(", ".text().await", ".bytes().await", ".json().await", ".frame().await",
];

fn sources(folder: &str) -> Vec<(String, String)> {
    let root = Path::new(ROOT).join(folder);
    let mut found = files(&root);
    found.retain(|file| file.extension().is_some_and(|it| it == "rs"));
    let read = |file: &Path| {
        let name = file.strip_prefix(&root).unwrap().display().to_string();
        (name, fs::read_to_string(file).unwrap())
    };
    found.iter().map(|file| read(file)).collect()
}

#[test]
fn each_source_file_that_reads_outside_input_is_listed_with_a_limit_test() {
    let listed =
        BTreeSet::from_iter(READERS.iter().flat_map(|(files, _)| files.split_whitespace()));
    let (product, tests) = (sources("host"), sources("tests"));
    let is_test = |name: &str| {
        ["/tests", "build.rs", "/fixtures.rs", "/a_day.rs", "/frozen.rs"]
            .iter()
            .any(|it| name.contains(it))
    };
    let unlisted = product.iter().filter(|(name, text)| {
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        !is_test(name)
            && CALLS.iter().any(|call| code.contains(call))
            && !listed.contains(name.as_str())
    });
    let unlisted = Vec::from_iter(unlisted.map(|(name, _)| name));
    assert!(
        unlisted.is_empty(),
        "give these a limit, a row here and one in docs/limits.md: {unlisted:#?}"
    );
    for file in listed {
        assert!(product.iter().any(|(name, _)| name == file), "{file} is gone");
    }
    for (_, trial) in READERS {
        if let Elsewhere(test) = trial {
            let has_it = |(_, text): &(String, String)| text.contains(&format!("fn {test}("));
            assert!(product.iter().chain(&tests).any(has_it), "{test} is gone");
        }
    }
}

/// A server on loopback that answers with `head`, and then repeats `rest` for as long as it is read.
async fn server(head: Vec<u8>, rest: &str) -> (String, AbortOnDropHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, rest) = (listener.local_addr().unwrap(), rest.repeat(1 << 16));
    let serve = async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let (head, rest) = (head.clone(), rest.clone());
            tokio::spawn(async move {
                if stream.read(&mut [0; 4_096]).await.is_ok()
                    && stream.write_all(&head).await.is_ok()
                {
                    while !rest.is_empty() && stream.write_all(rest.as_bytes()).await.is_ok() {}
                }
            });
        }
    };
    (address.to_string(), AbortOnDropHandle::new(tokio::spawn(serve)))
}

/// Runs a command that must fail, and returns what it says.
async fn refusal(member: &Daemon, line: &str) -> String {
    let mut command = Command::new(binary());
    command.env_clear().env("PORTOLAN_SERVER", member.address()).args(line.split(' '));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.kill_on_drop(true).spawn().unwrap();
    let process = child.id().unwrap();
    let watched = async {
        while peak_mib(process) < COMMAND_MIB {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let output = tokio::select! {
        output = tokio::time::timeout(PATIENCE, child.wait_with_output()) => output.expect(line).unwrap(),
        () = watched => panic!("{line} takes more than {COMMAND_MIB} MiB"),
    };
    assert!(output.status.code().is_some_and(|code| code != 0), "{line}: {}", output.status);
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

async fn each_route(member: &Daemon) {
    let (client, body) = (member.client(), bytes::Bytes::from(nested_objects()));
    let mut refused = 0;
    for (path, methods) in client.get("/openapi.json").await.json()["paths"].as_object().unwrap() {
        let path =
            Vec::from_iter(path.split('/').map(|it| if it.starts_with('{') { "1" } else { it }))
                .join("/");
        let takes_json = |it: &Value| it["requestBody"]["content"]["application/json"].is_object();
        for (method, _) in methods.as_object().unwrap().iter().filter(|it| takes_json(it.1)) {
            let reply =
                client.send(&method.to_uppercase(), &path, &[], body.clone()).await.unwrap();
            let is_refused = (400..500).contains(&reply.status) || path.starts_with("/v1/");
            assert!(is_refused, "{method} {path}: {}", reply.complaint());
            refused += usize::from(reply.status == 413);
        }
    }
    assert!(refused > 40, "only {refused} routes have read their bodies");
}

/// Returns what the reader has said, and what it should have said.
async fn try_out(trial: &Trial, member: &Daemon, home: &Path) -> (String, &'static str) {
    // A debug build reads such an input for seconds, and for many times as long beside other tests.
    let client = member.client().waiting(Duration::from_secs(300));
    match *trial {
        Body(request, input, words) => {
            let (method, path) = request.split_once(' ').unwrap();
            let reply = client.send(method, path, &[], input()).await.unwrap();
            assert!(reply.status < 500, "{request}: {}", reply.complaint());
            (reply.body, words)
        }
        EachRoute => {
            each_route(member).await;
            Default::default()
        }
        Read(line, input, words) => {
            let file = home.join("input");
            match input {
                Some(input) => fs::write(&file, input()).unwrap(),
                None => File::create(&file).unwrap().set_len(8 << 30).unwrap(),
            }
            (refusal(member, &line.replace("FILE", file.to_str().unwrap())).await, words)
        }
        Download(input, words) => {
            let (address, _server) = server([ENDLESS.into(), input()].concat(), "").await;
            let source = json!({"url": format!("http://{address}/"), "allow_private": true});
            let path = "/api/v1/dns/line-sources/downloaded";
            assert!(client.put(path, &source).await.status < 300);
            let failed = async || {
                let shown = client.get(path).await.body;
                shown.contains(words).then(|| shown.clone()).ok_or(shown)
            };
            (eventually("the download has failed", failed).await, words)
        }
        Answer(line, head, words) => {
            let (address, _server) = server(head.into(), " ").await;
            (refusal(member, &line.replace("URL", &format!("http://{address}"))).await, words)
        }
        Node(head, rest) => {
            let (address, _server) = server(head.into(), rest).await;
            client.post("/api/v1/namespaces", &json!({"namespace": "ns"})).await;
            let reply = client
                .post("/api/v1/namespaces/ns/clusters/c/import", &json!({"nodes": [address]}))
                .await;
            assert!(reply.status >= 400, "{}", reply.body);
            Default::default()
        }
        Elsewhere(_) | Own(_) => Default::default(),
    }
}

async fn with_zone(home: &TempDir) -> Daemon {
    let member = member(home, "").await;
    bind(&member.client(), "here", &json!({"plugin": "local", "zones": ["example.com"]})).await;
    member
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_reader_refuses_its_most_expansive_input_within_the_cap() {
    let home = TempDir::new().unwrap();
    let (member, mut failures) = (with_zone(&home).await, Vec::new());
    for (row, (files, trial)) in READERS.iter().enumerate() {
        let mut told = Default::default();
        let grown =
            growth_mib(&member, async { told = try_out(trial, &member, home.path()).await }).await;
        let (said, words) = told;
        if grown > MEMBER_MIB || !said.contains(words) {
            failures.push(format!("row {row} {files}: {grown} MiB more, and {said:.300}"));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[tokio::test]
async fn inputs_of_ten_times_the_usual_size_are_accepted() {
    let home = TempDir::new().unwrap();
    let member = with_zone(&home).await;
    // Each request computes for seconds in a debug build, and for many times as long beside other tests.
    let client = member.client().waiting(Duration::from_secs(300));
    let set = |number| json!({"name": format!("h{number}"), "type": "A", "ttl": 60, "values": ["192.0.2.1"]});
    let reply = want(&client, "example.com", (0..10_000).map(set).collect()).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());

    let rows = String::from_iter((0..10_000).map(|it| format!("h{it},A,60,192.0.2.2\n")));
    let workbook = portolan_zone_files::tables::fixtures::xlsx(&[(
        "a",
        &format!("name,type,ttl,value\n{rows}"),
    )]);
    let path = "/api/v1/dns/zones/example.com/import?dry_run=true";
    let reply = client.send("POST", path, &[], workbook).await.unwrap();
    assert_eq!(reply.status, 200, "{}", reply.complaint());
}
