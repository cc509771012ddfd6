//! Checks the layering of the daemon's crates: each imports only from its own folder and from lower layers.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// The folders under `host`, from the highest layer to the lowest. A crate may import crates from its own folder and
/// from the folders listed after it.
const FOLDERS: &str = "portolan cli api status sites dns clusters wasm group wire base histogram";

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
    // Use the cargo that the test runner names, or else the one that built the tests.
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| env!("CARGO").into());
    let output = Command::new(cargo)
        .args(["metadata", "--no-deps", "--format-version", "1"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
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
    let rank = FOLDERS.split(' ').position(|folder| name.split('/').next() == Some(folder));
    rank.unwrap_or_else(|| {
        panic!("the folder of {name} has no place: put it into the list of this test")
    })
}

#[test]
fn imports_run_down_and_dns_does_not_know_clusters() {
    for (name, it) in crates() {
        let own = rank(&name);
        for import in &it.imports {
            let crosses = name.starts_with("dns/") && import.starts_with("clusters/");
            assert!(own <= rank(import) && !crosses, "{name} imports {import}");
        }
    }
}

/// The store exposes openraft's types, so all other crates must go through `portolan-consensus`.
#[test]
fn only_consensus_imports_the_store() {
    for (name, it) in crates() {
        let names_it = it.imports.iter().any(|below| below == "group/store");
        assert!(
            !names_it || name == "group/consensus",
            "{name} names store: import from portolan-consensus instead"
        );
    }
}

/// The crates with the core DNS logic must not depend on the Raft group or the plugin host, so that they can be tested
/// without a store, a plugin or a server.
#[test]
fn pure_cores_do_not_import_the_group() {
    let crates = crates();
    for core in ["dns/model", "dns/lines", "dns/networks", "dns/survivor"] {
        let is_impure = |it: &&String| it.starts_with("group/") || it.starts_with("wasm/");
        assert_eq!(crates[core].imports.iter().find(is_impure), None, "{core}");
    }
}
