//! An author starts a provider with `portolan plugin new`, tests it, and has a daemon change a record with it.

mod go;
mod javascript;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use portolan_tests::{Daemon, Process, binary, built_plugins, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::access::ran;
use crate::plugin_group::prints;
use crate::plugin_trust::{alidns, runs};

/// Starts the made-up service. Returns it with its URL and its token.
async fn service(folder: &Path) -> (Child, String, String) {
    let mut command = Command::new("python3");
    command.arg(folder.join("service.py")).kill_on_drop(true);
    let mut service = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(service.stdout.as_mut().unwrap()).lines();
    let line = lines.next_line().await.unwrap().unwrap();
    let values = line.strip_prefix("export URL=").unwrap();
    let (url, token) = values.split_once(" TOKEN=").unwrap();
    (service, url.to_owned(), token.to_owned())
}

/// Starts a plugin `acme` with these flags, and runs its tests. Returns its folder, and what they have printed.
pub(crate) async fn started(home: &Path, flags: &str) -> (PathBuf, String) {
    // Compilers keep what they have made of other people's code, as on an author's machine.
    let caches = portolan_tests::target().join("tmp/authors");
    fs::create_dir_all(&caches).unwrap();
    // All plugins in Rust have one name. Cargo tells them apart if the files of each are newer than the last build.
    let turn = fs::File::create(caches.join("rust.lock")).unwrap();
    if flags.contains("--lang rust") {
        turn.lock().unwrap();
    }
    let folder = home.join("acme");
    ran(&format!("plugin new {flags} {}", folder.display()), &[]).await.done();
    let mut make = make(home, &folder, "test");
    make.env("CARGO_BUILD_BUILD_DIR", caches.join("cargo"));
    make.env("GOCACHE", caches.join("go"));
    make.env("PIP_CACHE_DIR", caches.join("pip"));
    make.env("ZIG_GLOBAL_CACHE_DIR", caches.join("zig"));
    if flags.contains("--lang go") {
        make.env("GO", go::toolchain().await);
    }
    (folder, printed(make).await)
}

/// `make` for a target in a plugin's folder, with the program under test.
fn make(home: &Path, folder: &Path, target: &str) -> Command {
    let mut make = Command::new("make");
    make.arg(target).current_dir(folder).env_remove("MAKEFLAGS");
    make.env("PORTOLAN", binary()).env("XDG_CACHE_HOME", home);
    make
}

/// Its stdout, and then its stderr.
async fn printed(mut command: Command) -> String {
    let output = command.output().await.unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// More flags may follow the language.
async fn a_new_provider_changes_a_record(language: &str) {
    let home = TempDir::new().unwrap();
    let (folder, said) = started(home.path(), &format!("--lang {language}")).await;
    let (acme, cache) = (folder.display(), home.path().to_str().unwrap());
    assert!(said.contains("passes the conformance suite"), "{said}");

    let (_service, url, token) = service(&folder).await;
    let mut member = Daemon::new(home.path(), 1).variable("XDG_CACHE_HOME", cache);
    member.start_ready().await;
    let server = member.address();
    let shell = [
        ("PORTOLAN_SERVER", &*server),
        ("XDG_CACHE_HOME", cache),
        ("TOKEN", &token),
        ("WRONG", "another-token"),
    ];
    let portolan = async |line: String| ran(&line, &shell).await;
    let account = format!("--zone scratch.test --setting url={url} --credential-env token");
    let read = format!("plugin run {acme}/plugin.wasm read {account}");

    // What goes wrong at first says what to do.
    let denied = portolan(format!("{read}=TOKEN")).await.refused();
    assert!(denied.ends_with(&format!("to grant it: --host {url}\n")), "{denied}");
    let wrong = portolan(format!("{read}=WRONG --host {url}")).await.refused();
    assert!(wrong.contains("refuses the credential: the service answers 401"), "{wrong}");
    let pack = format!(
        "plugin pack {acme}/component.wasm --manifest {acme}/Makefile -o {acme}/plugin.wasm"
    );
    assert!(portolan(pack).await.refused().contains("it is not JSON"));

    portolan(format!("plugin install {acme}/plugin.wasm")).await.done();
    portolan(format!("dns provider set acme --plugin acme {account}=TOKEN --host {url}"))
        .await
        .done();
    let paused = json!({"content": "192.0.2.1", "weight": 1, "enabled": false});
    let weighted = json!({"content": "192.0.2.2", "weight": 3});
    for (rtype, values, shown) in [
        ("A", json!(["192.0.2.1"]), "192.0.2.1"),
        ("A", json!([paused, weighted]), "192.0.2.1 (weight 1) (disabled) 192.0.2.2 (weight 3)"),
        ("CNAME", json!(["a.example"]), "a.example"),
    ] {
        let records =
            json!({"records": [{"name": "www", "type": rtype, "ttl": 5, "values": values}]});
        let reply = member.client().put("/api/v1/dns/zones/scratch.test/records", &records).await;
        assert_eq!(reply.status / 100, 2, "{}", reply.body);
        eventually("the service has the record, with its smallest TTL", async || {
            let zone = portolan(format!("{read}=TOKEN --host {url}")).await.done();
            let is_there = zone == format!("www.scratch.test {rtype} 60s {shown}\n");
            is_there.then_some(()).ok_or(zone)
        })
        .await;
    }
}

#[tokio::test]
async fn a_new_provider_in_rust_changes_a_record() {
    a_new_provider_changes_a_record("rust").await;
}

#[tokio::test]
#[ignore = "compiling it takes a minute: `make examples`"]
async fn a_new_provider_in_python_changes_a_record() {
    a_new_provider_changes_a_record("python").await;
}

#[tokio::test]
#[ignore = "it needs Node.js: `make examples`"]
async fn a_new_provider_in_javascript_changes_a_record() {
    a_new_provider_changes_a_record("js").await;
}

#[tokio::test]
#[ignore = "it needs Node.js, and compiling it takes a minute: `make examples`"]
async fn a_new_provider_in_javascript_with_fetch_changes_a_record() {
    a_new_provider_changes_a_record("js-fetch").await;
}

#[tokio::test]
#[ignore = "building its tools takes minutes: `make examples`"]
async fn a_new_provider_in_c_changes_a_record() {
    a_new_provider_changes_a_record("c").await;
}

#[tokio::test]
#[ignore = "they need Node.js, and compiling them takes minutes: `make examples`"]
async fn new_providers_of_record_sets_change_a_record() {
    for language in ["rust", "js", "python"] {
        a_new_provider_changes_a_record(&format!("{language} --world dns-provider")).await;
    }
}

#[tokio::test]
#[ignore = "they need Node.js, and compiling them takes minutes: `make examples`"]
async fn new_policies_make_valid_plans() {
    for language in ["rust", "js", "python"] {
        let home = TempDir::new().unwrap();
        let (_, said) = started(home.path(), &format!("--policy --lang {language}")).await;
        assert!(said.contains("from 16384 to 0\nslots 100-8291: "), "{said}");
    }
}

#[tokio::test]
#[ignore = "compiling them takes minutes: `make examples`"]
async fn new_steering_policies_pass_the_suite() {
    for language in ["rust", "python", "go", "js"] {
        let home = TempDir::new().unwrap();
        let flags = format!("--world steering-policy --lang {language}");
        let (_, said) = started(home.path(), &flags).await;
        assert!(said.contains("default: bj (weight 100)"), "{said}");
        assert!(said.contains("passes the conformance suite"), "{said}");
    }
}

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/plugins");

#[tokio::test]
async fn a_provider_takes_the_suite_live_and_from_a_recording() {
    let home = TempDir::new().unwrap();
    let (folder, said) = started(home.path(), "--lang rust").await;
    assert!(said.contains("passes the conformance suite"), "{said}");
    let (mut service, url, token) = service(&folder).await;
    let shell = [("XDG_CACHE_HOME", home.path().to_str().unwrap()), ("TOKEN", &token)];
    let portolan = async |line: String| ran(&line, &shell).await;
    let plugin = folder.join("plugin.wasm").display().to_string();
    let tape = home.path().join("tape.json").display().to_string();
    let account = format!(
        "--zone scratch.test --setting url={url} --host {url} --credential-env token=TOKEN"
    );

    portolan(format!("plugin test {plugin} {account} --record {tape}")).await.done();
    assert!(!fs::read_to_string(&tape).unwrap().contains(&token));
    let times = portolan(format!("plugin bench {plugin} {account} --json")).await.done();
    let times: Value = serde_json::from_str(&times).unwrap();
    for row in ["cold_load", "cached_load", "call", "read"] {
        assert!(times[format!("{row}_seconds")].as_f64() > Some(0.0), "{times}");
    }

    service.kill().await.unwrap();
    portolan(format!("plugin test {plugin} --zone scratch.test --replay {tape}")).await.done();
    let other =
        portolan(format!("plugin test {plugin} --zone other.test --replay {tape}")).await.refused();
    assert!(other.contains("but the recording has"), "{other}");
}

#[tokio::test]
async fn every_command_refuses_a_plugin_for_an_earlier_world_with_the_remedy() {
    let home = TempDir::new().unwrap();
    let path = |name: &str| home.path().join(name).display().to_string();
    let (old, module, manifest) = (path("old.wasm"), path("module.wasm"), path("manifest.json"));
    let world = json!("portolan:dns/dns-provider@0.2.0");
    fs::write(&old, alidns("0.0.9", |it| it["world"] = world.clone())).unwrap();
    fs::write(&module, b"\0asm\x01\0\0\0").unwrap();
    let fields = json!({"manifest": 1, "name": "old", "version": "1", "world": world});
    fs::write(&manifest, fields.to_string()).unwrap();
    let mut member = Daemon::new(home.path(), 1);
    member.start_ready().await;
    for line in [
        format!("plugin inspect {old}"),
        format!("plugin install {old}"),
        format!("plugin pack {module} --manifest {manifest}"),
    ] {
        let said = ran(&line, &[("PORTOLAN_SERVER", &member.address())]).await.complaint();
        for part in ["dns-provider@0.2.0", "plugin wit dns-provider`", "dns-provider@0.3.0"] {
            assert!(said.contains(part), "{line}: {said}");
        }
    }
}

#[tokio::test]
async fn a_policy_plans_for_a_snapshot_in_a_file() {
    let home = TempDir::new().unwrap();
    let plugin = built_plugins().join("even-slots.wasm");
    let line = format!(
        "plugin run {} propose --snapshot {EXAMPLES}/policy/snapshot.json --json",
        plugin.display()
    );
    let plan = ran(&line, &[("XDG_CACHE_HOME", home.path().to_str().unwrap())]).await.done();
    let plan: Value = serde_json::from_str(&plan).unwrap();
    assert_eq!(plan["moves"][0]["to_shard"], 12, "{plan}");
}

#[tokio::test]
async fn each_saved_version_is_built_and_swapped_in_and_a_broken_one_is_not() {
    let (home, folder) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let mut member = Daemon::new(home.path(), 1);
    member.start_ready().await;
    let save = |source: &[u8]| fs::write(folder.path().join("source"), source).unwrap();
    fs::write(folder.path().join("Makefile"), "plugin.wasm: source\n\tcp source $@\n").unwrap();
    save(&alidns("0.2.0", |_| ()));
    let built = ran(&format!("plugin build {}", folder.path().display()), &[]).await.done();
    assert!(built.ends_with("is the plugin alidns 0.2.0\n"), "{built}");

    let mut dev = std::process::Command::new(binary());
    dev.args(["plugin", "dev"])
        .arg(folder.path())
        .env("PORTOLAN_SERVER", member.address())
        .env_remove("MAKEFLAGS");
    let dev = Process::start("dev", dev, &home.path().join("dev.log"));
    runs(&member.client(), "0.2.0").await;
    save(b"a typo");
    prints(&dev, "waiting for the next change").await;
    runs(&member.client(), "0.2.0").await;
    save(&alidns("0.3.0", |_| ()));
    runs(&member.client(), "0.3.0").await;
}

#[tokio::test]
async fn a_new_provider_needs_a_good_name_and_overwrites_nothing() {
    let home = TempDir::new().unwrap();
    let new = async |name| ran(&format!("plugin new {}/{name}", home.path().display()), &[]).await;
    assert!(new("Acme_DNS").await.refused().contains("lower-case"));
    let missing = new("acme --lang c --world dns-provider").await.refused();
    assert!(missing.contains("`portolan plugin wit dns-provider`"), "{missing}");
    assert_eq!(fs::read_dir(&home).unwrap().count(), 0);
    new("acme").await.done();
    let source = home.path().join("acme/src/lib.rs");
    fs::write(&source, "mine").unwrap();
    assert!(new("acme").await.refused().contains("exists"));
    assert_eq!(fs::read_to_string(source).unwrap(), "mine");
}

#[tokio::test]
async fn inspect_shows_a_plugins_manifest_and_pack_refuses_a_packed_plugin() {
    let file = built_plugins().join("powerdns.wasm");
    let plugin = async |line| ran(&format!("plugin {line} {}", file.display()), &[]).await;
    let text = plugin("inspect").await.done();
    assert!(text.contains("\ncredentials    api-key (header)\n"), "{text}");
    let json: Value = serde_json::from_str(&plugin("inspect --json").await.done()).unwrap();
    assert_eq!(json["size"], fs::metadata(&file).unwrap().len());
    let imports = json["imports"].to_string();
    assert!(imports.contains("plugin/http") && !imports.contains("wasi:cli"), "{json}");
    assert!(plugin("pack").await.refused().contains("has a manifest already"));
}

#[tokio::test]
#[ignore = "compiling them takes minutes: `make examples`"]
async fn new_site_resources_pass_the_suite() {
    for language in ["rust", "go", "js", "python"] {
        let home = TempDir::new().unwrap();
        let (_, said) =
            started(home.path(), &format!("--world site-resource --lang {language}")).await;
        assert!(said.contains("passes the conformance suite"), "{language}: {said}");
    }
}

#[tokio::test]
#[ignore = "compiling it takes a minute: `make examples`"]
async fn the_example_for_haproxy_moves_the_clients_of_a_real_one() {
    let home = TempDir::new().unwrap();
    let folder = home.path().join("haproxy");
    ran(&format!("plugin new --world site-resource --lang python {}", folder.display()), &[])
        .await
        .done();
    for file in portolan_tests::files(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/plugins/haproxy"),
    ) {
        fs::copy(&file, folder.join(file.file_name().unwrap())).unwrap();
    }
    let mut make = make(home.path(), &folder, "test");
    let output = make
        .env("PIP_CACHE_DIR", portolan_tests::target().join("tmp/authors/pip"))
        .output()
        .await
        .unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success() && said.contains("passes the conformance suite"), "{said}");
}
