//! Builds the components as they ship, and inspects them without running them.

#![allow(clippy::unwrap_used, clippy::panic, reason = "helpers of tests, in which it is allowed")]

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;
use wasmparser::{ComponentExternalKind, Parser, Payload};

/// The size limit for a shipped component, in bytes.
const MAX_BYTES: usize = 385_000;
/// The size limit in bytes for providers that handle all record types.
const MAX_BYTES_ALL_TYPES: usize = 490_000;
const ALL_TYPES: [&str; 6] = ["powerdns", "cloudflare", "google", "hetzner", "rfc2136", "route53"];
/// The size limit in bytes for the providers that need more code, for signing requests, record weights and the limits
/// of paid plans.
const MAX_BYTES_WEIGHTS: usize = 410_000;
const WEIGHTS: [&str; 3] = ["alidns", "volcengine", "jdcloud"];
/// The extra size, in bytes, allowed for a plugin component that includes the code for provider-specific record
/// attributes and read-only facts about record sets.
const BYTES_FOR_ATTRIBUTES: usize = 35_000;
/// The extra bytes allowed for each code in a manifest's `lines`. A component holds its manifest twice, as a section
/// and as data.
const BYTES_PER_LINE: usize = 64;
/// What every plugin may import: the parts of WASI that Rust's standard library links.
const STANDARD_LIBRARY: [&str; 3] = ["wasi:cli/", "wasi:clocks/", "wasi:io/"];

/// The world, exported interface and allowed imports of one kind of plugin.
struct Kind {
    world: &'static str,
    interface: &'static str,
    imports: &'static [&'static str],
}

const PROVIDER: Kind = Kind {
    world: "portolan:dns/dns-provider@0.3.0",
    interface: "portolan:dns/provider@0.3.0",
    imports: &["portolan:plugin/"],
};

const RECORDS: Kind = Kind {
    world: "portolan:records/records-provider@0.4.0",
    interface: "portolan:records/records@0.4.0",
    ..PROVIDER
};

const POLICY: Kind = Kind {
    world: "portolan:migration/migration-policy@0.3.0",
    interface: "portolan:migration/policy@0.3.0",
    imports: &["portolan:plugin/log@"],
};

const NOTIFIER: Kind = Kind {
    world: "portolan:notify/notifier@0.1.0",
    interface: "portolan:notify/notify@0.1.0",
    ..PROVIDER
};

const STEERING: Kind = Kind {
    world: "portolan:steering/steering-policy@0.1.0",
    interface: "portolan:steering/policy@0.1.0",
    ..POLICY
};

const RESOURCE: Kind = Kind {
    world: "portolan:site/site-resource@0.1.0",
    interface: "portolan:site/control@0.1.0",
    ..PROVIDER
};

/// The components that ship, with the hosts that they request.
const SHIPPED: &[(&str, &Kind, &[&str])] = &[
    ("powerdns", &PROVIDER, &[]),
    ("patroni", &RESOURCE, &[]),
    ("http", &RESOURCE, &[]),
    ("alidns", &PROVIDER, &["alidns.aliyuncs.com"]),
    ("cloudflare", &PROVIDER, &["api.cloudflare.com"]),
    ("digitalocean", &RECORDS, &["api.digitalocean.com"]),
    ("dnspod", &PROVIDER, &["dnspod.tencentcloudapi.com"]),
    ("hetzner", &PROVIDER, &["api.hetzner.cloud"]),
    ("huaweicloud", &PROVIDER, &["dns.cn-north-4.myhuaweicloud.com"]),
    ("volcengine", &PROVIDER, &["dns.volcengineapi.com"]),
    ("baidu", &PROVIDER, &["dns.baidubce.com"]),
    ("jdcloud", &PROVIDER, &["domainservice.jdcloud-api.com"]),
    ("rfc2136", &PROVIDER, &[]),
    ("route53", &PROVIDER, &["route53.amazonaws.com"]),
    ("google", &PROVIDER, &["dns.googleapis.com", "oauth2.googleapis.com"]),
    ("azure", &PROVIDER, &["management.azure.com", "login.microsoftonline.com"]),
    ("telegram", &NOTIFIER, &["api.telegram.org"]),
    ("wecom", &NOTIFIER, &["qyapi.weixin.qq.com"]),
    ("even-slots", &POLICY, &[]),
    ("drain", &POLICY, &[]),
    ("hot-slots", &POLICY, &[]),
    ("spread", &POLICY, &[]),
    ("shed-load", &STEERING, &[]),
];

/// The size, imports, exports and manifests of a built component.
struct Component {
    bytes: usize,
    imports: Vec<String>,
    exports: Vec<String>,
    manifests: Vec<Value>,
}

#[test]
fn every_component_keeps_its_size_and_import_limits_and_has_a_manifest() {
    let directory = build();
    for &(name, kind, hosts) in SHIPPED {
        let file = format!("portolan_{}.wasm", name.replace('-', "_"));
        let component = inspect(&directory.join(file));

        let lines = component.manifests.iter();
        let lines = lines.filter_map(|it| it["lines"].as_object());
        let lines: usize = lines.map(|lines| lines.len()).sum();
        let most = match ALL_TYPES.contains(&name) {
            true => MAX_BYTES_ALL_TYPES,
            false if WEIGHTS.contains(&name) => MAX_BYTES_WEIGHTS,
            false => MAX_BYTES,
        };
        let most = most + usize::from(kind.world == PROVIDER.world) * BYTES_FOR_ATTRIBUTES;
        assert!(
            component.bytes < most + lines * BYTES_PER_LINE,
            "{name} has {} bytes",
            component.bytes
        );
        assert_eq!(component.exports, [kind.interface], "{name}");
        for import in &component.imports {
            let mut packages = STANDARD_LIBRARY.iter().chain(kind.imports);
            let allowed = packages.any(|package| import.starts_with(package));
            assert!(allowed, "{name} imports {import}");
        }
        let [manifest] = component.manifests.as_slice() else {
            panic!("{name} has {} manifests", component.manifests.len());
        };
        assert_eq!(manifest["manifest"], 1);
        assert_eq!(manifest["name"], name);
        assert_eq!(manifest["version"], env!("CARGO_PKG_VERSION"));
        assert_eq!(manifest["world"], kind.world);
        let asked = manifest["hosts"].as_array().cloned().unwrap_or_default();
        assert_eq!(asked, hosts, "{name}");
    }
}

/// Builds the components, unless they are up to date.
fn build() -> PathBuf {
    let packages = SHIPPED.iter().map(|(name, ..)| format!("--package=portolan-{name}"));
    let output = Command::new(env!("CARGO"))
        .args(["build", "--quiet", "--target=wasm32-wasip2", "--profile=plugin"])
        .args(packages)
        // Use the same environment as the `Makefile`, so that both share one build.
        .env("CARGO_BUILD_BUILD_DIR", env!("PORTOLAN_TARGET_DIR"))
        .env("RUSTC_WORKSPACE_WRAPPER", "")
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Path::new(env!("PORTOLAN_TARGET_DIR")).join("wasm32-wasip2/plugin")
}

fn inspect(file: &Path) -> Component {
    let wasm = fs::read(file).unwrap();
    let mut component = Component {
        bytes: wasm.len(),
        imports: Vec::new(),
        exports: Vec::new(),
        manifests: Vec::new(),
    };
    // The component itself is at depth 1. Nested components have imports and exports of their own.
    let mut depth = 0;
    for payload in Parser::new(0).parse_all(&wasm) {
        match payload.unwrap() {
            Payload::Version { .. } => depth += 1,
            Payload::End(_) => depth -= 1,
            Payload::ComponentImportSection(section) if depth == 1 => {
                let names = section.into_iter().map(|import| import.unwrap().name.name.to_owned());
                component.imports.extend(names);
            }
            Payload::ComponentExportSection(section) if depth == 1 => {
                let exports = section.into_iter().map(Result::unwrap);
                let instances =
                    exports.filter(|export| export.kind == ComponentExternalKind::Instance);
                component.exports.extend(instances.map(|export| export.name.name.to_owned()));
            }
            Payload::CustomSection(section) if section.name() == "portolan:manifest" => {
                component.manifests.push(serde_json::from_slice(section.data()).unwrap());
            }
            _ => {}
        }
    }
    component
}
