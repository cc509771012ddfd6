//! Loading: rejected files, cached code, and a directory that changes.

use std::{
    fs,
    path::Path,
    sync::{Arc, Mutex},
};

use portolan_sandbox::{
    Compiler, LoadError, Plugin, PluginKind, PluginState, PluginStatus, Plugins, Sandbox,
    SecretKey, Signers, Trust, Verdict, manifest_of,
};
use serde_json::json;

use crate::common::{
    component, eventually, grants, guest, manifest, opened, options, put, sandbox, tell,
    with_manifest,
};

async fn refused(sandbox: &Arc<Sandbox>, bytes: Vec<u8>) -> LoadError {
    sandbox.load(bytes).await.err().expect("it loads")
}

/// A component with these imports and exports that does nothing.
fn shape(imports: &[&str], exports: &[&str]) -> Vec<u8> {
    let mut text = "(component".to_owned();
    for import in imports {
        text += &format!(r#"(import "{import}" (instance))"#);
    }
    text += "(instance $empty)";
    for export in exports {
        text += &format!(r#"(export "{export}" (instance $empty))"#);
    }
    wat::parse_str(text + ")").unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_is_no_valid_plugin_is_refused_with_the_reason() {
    let mut options = options();
    options.component_bytes = 8 << 20;
    let sandbox = sandbox(options);
    let provider = "portolan:dns/provider@0.3.0";
    let good = manifest("good");

    let unknown = shape(&["portolan:plugin/htpp@0.2.0"], &[provider]);
    let error = refused(&sandbox, with_manifest(&unknown, &good)).await;
    assert_eq!(
        error,
        LoadError::UnknownImport {
            import: "portolan:plugin/htpp@0.2.0".into(),
            nearest: "portolan:plugin/http@0.2.0".into()
        }
    );
    let newer = shape(&["portolan:plugin/http@0.3.0"], &[provider]);
    assert!(matches!(refused(&sandbox, newer).await, LoadError::UnknownImport { .. }));

    let module = wat::parse_str("(module)").unwrap();
    let mut future = good.clone();
    future["manifest"] = json!(2);
    let mut looping = good.clone();
    looping["settings"] = json!("not a schema");
    let mut other_world = good.clone();
    other_world["world"] = json!("portolan:migration/migration-policy@0.3.0");
    let whole = guest();
    for (bytes, expected) in [
        (b"#!/bin/sh".to_vec(), "not a WebAssembly component"),
        (module, "target wasm32-wasip2"),
        (vec![0; (8 << 20) + 1], "more than the limit of 8388608"),
        (shape(&[], &["portolan:dns/policy@0.3.0"]), "it exports portolan:dns/policy@0.3.0"),
        (shape(&[], &[]), "it exports nothing"),
        (whole.clone(), "it has no manifest"),
        (with_manifest(&whole, &future), "version 2, and this daemon reads version 1"),
        (with_manifest(&whole, &looping), "`settings` is no JSON Schema"),
        (
            with_manifest(&whole, &other_world),
            "`world` is `portolan:migration/migration-policy@0.3.0`, but it exports portolan:dns",
        ),
        (with_manifest(&with_manifest(&whole, &good), &good), "there are 2 of them"),
        (with_manifest(&shape(&[], &[provider]), &good), "it cannot be compiled"),
        (whole[..whole.len() / 2].to_vec(), "not a WebAssembly component"),
    ] {
        let error = refused(&sandbox, bytes).await.to_string();
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plugin_for_an_earlier_interface_is_refused_with_the_remedy_and_keeps_its_manifest() {
    let sandbox = sandbox(options());
    for (package, interface, world, version, kind) in [
        ("dns", "provider", "dns-provider", 3, PluginKind::DnsProvider),
        ("records", "records", "records-provider", 4, PluginKind::DnsProvider),
        ("migration", "policy", "migration-policy", 3, PluginKind::MigrationPolicy),
    ] {
        let at = |name: &str, minor: u32| format!("portolan:{package}/{name}@0.{minor}.0");
        let retired = |name: &str, found: &str| LoadError::RetiredInterface {
            name: name.to_owned(),
            found: found.to_owned(),
            world: world.to_owned(),
            current: at(world, version),
        };
        let packed = |imports: &[&str], exported, named| {
            let mut manifest = manifest("old");
            manifest["world"] = json!(at(world, named));
            with_manifest(&shape(imports, &[&at(interface, exported)]), &manifest)
        };
        let log = "portolan:plugin/log@0.1.0";
        assert_eq!(refused(&sandbox, packed(&[log], version, version)).await, retired("old", log));
        for earlier in 1..version {
            let (its_world, its_export) = (at(world, earlier), at(interface, earlier));
            for (bytes, name, found) in [
                (packed(&[log], earlier, earlier), "old", &its_world),
                (packed(&[], version, earlier), "old", &its_world),
                (packed(&[], earlier, version), "old", &its_export),
                (shape(&[log], &[&its_export]), "", &its_export),
            ] {
                assert_eq!(refused(&sandbox, bytes).await, retired(name, found));
            }
            let manifest = manifest_of(&packed(&[log], earlier, earlier)).unwrap();
            assert_eq!((manifest.kind(), manifest.world), (Some(kind), its_world));
        }
        let later = refused(&sandbox, packed(&[], version + 1, version + 1)).await;
        assert!(matches!(later, LoadError::UnknownWorld { .. }), "{later}");
    }
    assert_eq!(
        refused(&sandbox, shape(&[], &["portolan:dns/provider@0.2.0"])).await.to_string(),
        "it is built for `portolan:dns/provider@0.2.0`, which this release no longer supports; rebuild it \
         against `portolan plugin wit dns-provider`, with the world `portolan:dns/dns-provider@0.3.0` in its \
         manifest, then install it"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manifest_is_found_in_a_nested_module_and_a_huge_memory_is_refused() {
    let sandbox = sandbox(options());
    let manifest = manifest("nested").to_string().replace('"', "\\\"");
    let text = format!(
        r#"(component
            (core module $m (@custom "portolan:manifest" "{manifest}") (memory 40000))
            (core instance (instantiate $m))
            (instance $empty)
            (export "portolan:dns/provider@0.3.0" (instance $empty)))"#
    );
    let error = refused(&sandbox, wat::parse_str(text).unwrap()).await.to_string();
    assert!(error.contains("minimum byte size of 2621440000 which exceeds the limit"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn compiled_code_is_kept_and_damage_is_noticed() {
    let dir = tempfile::tempdir().unwrap();
    let mut options = options();
    options.cache_dir = Some(dir.path().join("code"));
    let bytes = component(&manifest("kept"));
    let files = || -> Vec<_> {
        fs::read_dir(dir.path().join("code")).unwrap().map(|entry| entry.unwrap().path()).collect()
    };
    sandbox(options.clone()).load(bytes.clone()).await.unwrap();
    let kept = files();
    assert_eq!(kept.len(), 1);
    let written = fs::read(&kept[0]).unwrap();

    let mut damaged = written.clone();
    let middle = damaged.len() / 2;
    damaged[middle] ^= 0xff;
    fs::write(&kept[0], damaged).unwrap();
    let plugin = sandbox(options).load(bytes).await.unwrap().dns(grants(json!([])));
    assert_eq!(tell(&plugin, "hello you").await.unwrap().1, "you");
    assert_eq!(fs::read(&kept[0]).unwrap(), written, "compiled again");
}

fn status(plugins: &Plugins, file: &str) -> Option<PluginStatus> {
    plugins.list().into_iter().find(|status| status.file == file)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_is_followed() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let guest = guest();
    let version = |name: &str, version: &str| {
        let mut manifest = manifest(name);
        manifest["version"] = json!(version);
        with_manifest(&guest, &manifest)
    };
    put(dir, "a.wasm", &version("alpha", "1.0.0"));
    put(dir, "broken.wasm", b"nonsense");
    put(dir, "notes.txt", b"no plugin");
    let registry = prometheus::Registry::new();
    let sandbox = Sandbox::new(options(), &registry).unwrap();
    let plugins = opened(sandbox, dir).await;
    let mut changes = plugins.changes();

    // Given: one good file, and a broken one that does not affect it.
    let first = plugins.get("alpha").unwrap();
    let list = plugins.list();
    assert_eq!(list.iter().map(|s| s.file.as_str()).collect::<Vec<_>>(), ["a.wasm", "broken.wasm"]);
    assert_eq!((list[0].state, list[1].state), (PluginState::Ready, PluginState::Failed));
    assert_eq!((list[1].name.as_str(), list[1].version.as_deref()), ("broken", None));
    assert!(list[1].error.as_ref().unwrap().contains("not a WebAssembly component"));
    let shown = serde_json::to_value(&list[0]).unwrap();
    assert_eq!(shown["state"], "ready");
    assert_eq!(shown["kind"], "dns-provider");
    assert_eq!(shown["asks"]["hosts"], json!(["api.example.com"]));
    assert_eq!(shown["limits"]["memory_bytes"], 32 << 20);
    assert_eq!(shown["digest"].as_str().unwrap().len(), 64);
    let imports = shown["imports"].as_array().unwrap();
    assert!(imports.contains(&json!("portolan:plugin/http@0.2.0")), "{imports:?}");

    // A new file.
    put(dir, "b.wasm", &version("beta", "1.0.0"));
    changes.changed().await.unwrap();
    once_compiled(&plugins, "beta appears", || plugins.get("beta")).await;

    // A running call finishes on the old version while the file is replaced.
    let running = tokio::spawn({
        let bound = first.dns(grants(json!([])));
        async move { tell(&bound, "loop").await.unwrap_err().kind() }
    });
    put(dir, "a.wasm", &version("alpha", "2.0.0"));
    once_compiled(&plugins, "alpha 2", || {
        plugins.get("alpha").filter(|plugin| plugin.manifest().version == "2.0.0")
    })
    .await;
    assert_eq!(running.await.unwrap(), "compute");
    assert_eq!(first.manifest().version, "1.0.0");

    // If a new version is broken, the previous one keeps running.
    let half = version("alpha", "3.0.0");
    fs::write(dir.join("a.wasm"), &half[..half.len() / 2]).unwrap();
    let outdated = eventually("alpha 3 is broken", || {
        status(&plugins, "a.wasm").filter(|status| status.state == PluginState::Outdated)
    })
    .await;
    assert!(outdated.error.unwrap().contains("not a WebAssembly component"));
    assert_eq!(plugins.get("alpha").unwrap().manifest().version, "2.0.0");
    // Then the rest of the file arrives.
    fs::write(dir.join("a.wasm"), &half).unwrap();
    once_compiled(&plugins, "alpha 3", || {
        status(&plugins, "a.wasm")
            .filter(|s| s.version.as_deref() == Some("3.0.0") && s.error.is_none())
    })
    .await;

    // Two files with the same plugin name: the first one keeps it until it is deleted.
    put(dir, "a2.wasm", &version("alpha", "9.0.0"));
    let second = eventually("a2 is listed", || status(&plugins, "a2.wasm")).await;
    assert_eq!(second.state, PluginState::Failed);
    let error = second.error.unwrap();
    assert_eq!(error, "a.wasm already provides a plugin named `alpha`; remove one of the two");
    assert_eq!(plugins.get("alpha").unwrap().manifest().version, "3.0.0");
    fs::remove_file(dir.join("a.wasm")).unwrap();
    once_compiled(&plugins, "alpha 9", || {
        plugins.get("alpha").filter(|plugin| plugin.manifest().version == "9.0.0")
    })
    .await;

    // A deleted file.
    fs::remove_file(dir.join("b.wasm")).unwrap();
    eventually("beta goes", || plugins.get("beta").is_none().then_some(())).await;
    let metrics = prometheus::TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
    assert!(
        metrics.contains(r#"portolan_plugin_loaded{plugin="alpha",version="9.0.0"} 1"#),
        "{metrics}"
    );
    assert!(!metrics.contains("beta"), "{metrics}");
}

/// As [`eventually`], whose limit shows that the directory is watched. The time of the compiler does not count.
async fn once_compiled<T>(
    plugins: &Plugins,
    what: &str,
    mut condition: impl FnMut() -> Option<T>,
) -> T {
    let is_compiling = || plugins.list().iter().any(|it| it.compiling_ms.is_some());
    loop {
        let found =
            eventually(what, || Some(condition()).filter(|it| it.is_some() || is_compiling()));
        match found.await {
            Some(value) => return value,
            None => tokio::time::sleep(std::time::Duration::from_millis(50)).await,
        }
    }
}

/// The test plugin in this version.
fn version(name: &str, version: &str) -> Vec<u8> {
    let mut manifest = manifest(name);
    manifest["version"] = json!(version);
    component(&manifest)
}

/// A version whose code is in no cache, because it has one more module.
fn uncompiled(name: &str, number: &str) -> Vec<u8> {
    [&version(name, number)[..], b"\x01\x08\0asm\x01\0\0\0"].concat()
}

/// A sandbox that takes what the cache has, and has everything else compiled by this shell script.
fn compiled_by(script: &str) -> Arc<Sandbox> {
    let compiler = Compiler::new("/bin/sh", &["-c", script]);
    Sandbox::with_compiler(options(), &prometheus::Registry::new(), compiler).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plugin_that_takes_for_ever_to_compile_holds_nothing_up() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    // Given: a plugin whose code is in the cache, and one that the compiler never finishes.
    let quick = version("quick", "1.0.0");
    sandbox(options()).load(quick.clone()).await.unwrap();
    put(dir, "quick.wasm", &quick);
    put(dir, "endless.wasm", &uncompiled("endless", "1.0.0"));
    let sandbox = compiled_by("exec sleep 1000");
    let plugins = Plugins::open(sandbox, Some(dir.to_owned())).await.unwrap();

    // Then: the first one runs, and the other one is known by its manifest.
    assert!(plugins.get("quick").is_some());
    assert!(plugins.get("endless").is_none());
    let shown = serde_json::to_value(status(&plugins, "endless.wasm")).unwrap();
    assert_eq!(shown["state"], "compiling");
    assert_eq!(shown["name"], "endless");
    assert_eq!(shown["version"], "1.0.0");
    assert_eq!(shown["kind"], "dns-provider");
    assert_eq!(shown["digest"].as_str().unwrap().len(), 64);
    assert_eq!(shown["asks"]["hosts"], json!(["api.example.com"]));
    assert!(shown["compiling_ms"].is_u64() && shown["error"].is_null());
    let refused = plugins.policy("endless", "shop/orders").err().unwrap();
    assert!(refused.to_string().contains("`endless` is being compiled"), "{refused}");

    // The old version serves while a new one is compiled.
    put(dir, "quick.wasm", &uncompiled("quick", "2.0.0"));
    let replaced = eventually("quick 2 is being compiled", || {
        status(&plugins, "quick.wasm").filter(|status| status.compiling_ms.is_some())
    })
    .await;
    assert_eq!(replaced.state, PluginState::Ready);
    assert_eq!(replaced.version.as_deref(), Some("1.0.0"));
    let bound = plugins.get("quick").unwrap().dns(grants(json!([])));
    assert_eq!(tell(&bound, "hello you").await.unwrap().1, "you");

    // What is no longer there is not compiled any more.
    put(dir, "quick.wasm", &quick);
    eventually("quick 1 is back", || {
        status(&plugins, "quick.wasm").filter(|status| status.compiling_ms.is_none())
    })
    .await;
    fs::remove_file(dir.join("endless.wasm")).unwrap();
    eventually("endless goes", || status(&plugins, "endless.wasm").is_none().then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compiler_crash_fails_its_plugin_and_a_missing_compiler_fails_no_plugin() {
    let crash = compiled_by("echo no such register >&2; kill -SEGV $$");
    let error = refused(&crash, uncompiled("crash", "1.0.0")).await.to_string();
    assert!(
        error.starts_with("it cannot be compiled: the compiler crashed (signal: 11"),
        "{error}"
    );
    assert!(error.ends_with("no such register"), "{error}");

    let mut options = options();
    options.cache_dir = None;
    let missing = Compiler::new("/nowhere/compiler", &[]);
    let sandbox = Sandbox::with_compiler(options, &prometheus::Registry::new(), missing).unwrap();
    let plugin = sandbox.load(version("here", "1.0.0")).await.unwrap();
    assert!(plugin.compiled_in().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_changes_all_the_time_holds_up_no_other() {
    let dir = tempfile::tempdir().unwrap();
    let busy = dir.path().join("busy.wasm");
    let calm = version("calm", "1.0.0");
    let sandbox = sandbox(options());
    sandbox.load(calm.clone()).await.unwrap();
    let plugins = opened(sandbox, dir.path()).await;
    let writing = tokio::spawn(async move {
        for count in 0..=u64::MAX {
            fs::write(&busy, count.to_string()).unwrap();
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    });
    put(dir.path(), "calm.wasm", &calm);
    eventually("calm appears", || plugins.get("calm")).await;
    assert!(!writing.is_finished());
    writing.abort();
}

/// Trusts the version with this digest. Without one, it admits no new version.
#[derive(Default)]
struct OneVersion(Mutex<Option<String>>);

impl Trust for OneVersion {
    fn digest(&self, _name: &str) -> Option<String> {
        self.0.lock().unwrap().clone()
    }

    fn admit(&self, _version: Plugin) -> Verdict<'_> {
        let admitted = match *self.0.lock().unwrap() {
            Some(_) => Ok(()),
            None => Err("the provider ali".into()),
        };
        Box::pin(async move { admitted })
    }
}

/// The plugins of a directory, with somebody who decides on them.
async fn governed(dir: &Path) -> (Plugins, Arc<OneVersion>) {
    let plugins = opened(sandbox(options()), dir).await;
    let trust = Arc::new(OneVersion::default());
    let weak = Arc::downgrade(&trust);
    plugins.trusted_by(weak);
    (plugins, trust)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trusted_version_runs_whatever_the_files_have() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    put(dir, "b.wasm", &version("beta", "1.0.0"));
    let (plugins, trust) = governed(dir).await;
    let first = plugins.get("beta").unwrap();
    *trust.0.lock().unwrap() = Some(first.digest().to_owned());
    plugins.choose(first.clone());

    // Its file has another version, and so has a file that comes first.
    let second = version("beta", "2.0.0");
    for file in ["b.wasm", "a.wasm"] {
        put(dir, file, &second);
        let held = once_compiled(&plugins, "it is held", || {
            status(&plugins, file).filter(|status| status.state == PluginState::Held)
        })
        .await;
        assert_eq!(held.version.as_deref(), Some("2.0.0"));
    }
    let runs = |version: &str| {
        let running = plugins.get("beta");
        running.is_some_and(|plugin| plugin.manifest().version == version)
    };
    assert!(runs("1.0.0"));
    let without_file = status(&plugins, "").unwrap();
    assert_eq!(without_file.state, PluginState::Ready);
    assert_eq!(without_file.digest.as_deref(), Some(first.digest()));

    // Another one is trusted. The one before it goes on until that is chosen.
    let digest = status(&plugins, "a.wasm").unwrap().digest.unwrap();
    *trust.0.lock().unwrap() = Some(digest.clone());
    assert!(runs("1.0.0"));
    plugins.choose(plugins.version(&digest).unwrap());
    assert!(runs("2.0.0"));
    assert!(status(&plugins, "").is_none());
    assert_eq!(status(&plugins, "b.wasm").unwrap().state, PluginState::Ready);

    // Without its owner, nothing decides that a file may run.
    plugins.keep_chosen(|_| false);
    fs::remove_file(dir.join("a.wasm")).unwrap();
    fs::remove_file(dir.join("b.wasm")).unwrap();
    put(dir, "c.wasm", &version("beta", "3.0.0"));
    drop(trust);
    once_compiled(&plugins, "c.wasm is held", || {
        status(&plugins, "c.wasm").filter(|status| status.state == PluginState::Held)
    })
    .await;
    assert!(plugins.get("beta").is_none() && plugins.is_awaited("beta"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_that_would_break_a_provider_leaves_the_previous_version_running() {
    let dir = tempfile::tempdir().unwrap();
    put(dir.path(), "a.wasm", &version("alpha", "1.0.0"));
    let (plugins, _trust) = governed(dir.path()).await;
    put(dir.path(), "a.wasm", &version("alpha", "2.0.0"));
    let outdated = once_compiled(&plugins, "alpha 2 is refused", || {
        status(&plugins, "a.wasm").filter(|status| status.state == PluginState::Outdated)
    })
    .await;
    let error = outdated.error.unwrap();
    assert!(error.ends_with("would break the provider ali"), "{error}");
    assert_eq!(plugins.get("alpha").unwrap().manifest().version, "1.0.0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_runs_once_its_signature_is_there() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let secret = SecretKey::parse(&SecretKey::generate().unwrap()).unwrap();
    let signers = Signers { keys: vec![secret.public()], are_required: true };
    let first = version("gamma", "1.0.0");
    put(dir, "c.wasm", &first);
    let sandbox = sandbox(options());
    let plugins = Plugins::open_signed(sandbox, Some(dir.to_owned()), signers).await.unwrap();
    let refused = status(&plugins, "c.wasm").unwrap();
    assert_eq!(refused.state, PluginState::Failed);
    let error = refused.error.unwrap();
    assert!(error.starts_with("it has no signature"), "{error}");

    let signature = secret.sign(&first, "gamma 1.0.0");
    put(dir, "c.wasm.minisig", signature.as_bytes());
    once_compiled(&plugins, "gamma 1 runs", || plugins.get("gamma")).await;
    assert!(status(&plugins, "c.wasm").unwrap().signed_by.is_some());

    // That signature is worth nothing for another version.
    put(dir, "c.wasm", &version("gamma", "2.0.0"));
    let outdated = eventually("gamma 2 is refused", || {
        status(&plugins, "c.wasm").filter(|status| status.state == PluginState::Outdated)
    })
    .await;
    let error = outdated.error.unwrap();
    assert!(error.starts_with("it is not what the key"), "{error}");
    assert_eq!(plugins.get("gamma").unwrap().manifest().version, "1.0.0");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_directory_means_no_plugins_and_a_missing_one_is_an_error() {
    let plugins = Plugins::open(sandbox(options()), None).await.unwrap();
    assert!(plugins.list().is_empty());
    let error =
        Plugins::open(sandbox(options()), Some("/nowhere/at/all".into())).await.err().unwrap();
    assert!(error.to_string().contains("/nowhere/at/all"), "{error}");
}
