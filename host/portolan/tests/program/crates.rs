//! The daemon's crates: each names only crates below it.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// The crates under `host`, from the top down. A crate may import those that come after it.
const CRATES: &str = "
    portolan
    cli/demo cli/sites cli/apply cli/state-files cli/authoring cli/commands cli/maintenance cli/gateways cli/session
    api/http api/client api/types api/desired api/console api/sentinel api/listener
    status/search status/troubles status/alerts
    sites/control sites/traffic sites/data sites/model
    dns/zone-files
    dns/adoption dns/cocoa dns/cocoa-wire dns/steering dns/monitor dns/policies dns/connections dns/changes dns/records dns/steering-store
    dns/proposals dns/lines dns/verify dns/health dns/survivor dns/nameserver dns/dnssec dns/line-data dns/networks dns/model
    clusters/shards clusters/model clusters/engine
    wasm/included wasm/index wasm/trust wasm/sandbox
    group/kv group/access group/backup group/keyring group/consensus group/store group/memtable group/transport
    wire/rdata wire/tsig wire/credentials
    base/outbound base/tls base/seal base/trace base/tables base/secret-file base/text base/address base/types
    histogram";

/// A crate under `host`.
struct Crate {
    /// The other crates under `host` that it imports, in tests too.
    imports: Vec<String>,
}

/// The path of a crate below `host`.
fn name(host: &Path, directory: &Path) -> Option<String> {
    Some(directory.strip_prefix(host).ok()?.to_str()?.to_owned())
}

/// All crates under `host`, as `cargo metadata` lists them.
fn crates() -> BTreeMap<String, Crate> {
    // The test runner names its cargo; otherwise it is the one that built the tests.
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| env!("CARGO").into());
    let output = Command::new(cargo)
        .args(["metadata", "--no-deps", "--format-version", "1"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let host = Path::new(metadata["workspace_root"].as_str().unwrap()).join("host");
    let packages = metadata["packages"].as_array().unwrap().iter();
    let crates = packages.filter_map(|package| {
        let manifest = Path::new(package["manifest_path"].as_str().unwrap());
        let directory = manifest.parent().unwrap().to_owned();
        let own = name(&host, &directory)?;
        let named = package["dependencies"].as_array().unwrap().iter();
        let named = named.filter_map(|it| name(&host, Path::new(it["path"].as_str()?)));
        let imports = named.filter(|other| *other != own).collect();
        Some((own, Crate { imports }))
    });
    crates.collect()
}

fn rank(name: &str) -> usize {
    let rank = CRATES.split_whitespace().position(|known| known == name);
    rank.unwrap_or_else(|| panic!("{name} has no place: put it into the list of this test"))
}

#[test]
fn imports_run_down_and_dns_does_not_know_clusters() {
    for (name, it) in crates() {
        let own = rank(&name);
        for import in &it.imports {
            let crosses = name.starts_with("dns/") && import.starts_with("clusters/");
            assert!(own < rank(import) && !crosses, "{name} imports {import}");
        }
    }
}

/// The store shows openraft's types. Everybody else sees what `portolan-consensus` makes of them.
#[test]
fn only_consensus_names_the_store() {
    for (name, it) in crates() {
        let names_it = it.imports.iter().any(|below| below == "group/store");
        assert!(
            !names_it || name == "group/consensus",
            "{name} names store: import from portolan-consensus instead"
        );
    }
}
