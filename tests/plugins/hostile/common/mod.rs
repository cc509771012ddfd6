//! Shared by the sandbox's tests: the test plugin, a stub server with and without TLS, and a
//! resolver with any answers.

pub(crate) mod dns;
mod stub;

use std::{
    collections::HashMap,
    io,
    net::IpAddr,
    path::{Path, PathBuf},
    pin::Pin,
    sync::Arc,
};

use portolan_sandbox::{
    CallError, DnsPlugin, Grants, Lookup, Plugin, Plugins, ProviderError, Sandbox, SandboxOptions,
};
use serde_json::{Value, json};

pub(crate) use self::stub::Stub;

/// The value of a credential. No plugin may ever see it.
pub(crate) const SECRET: &str = "s3cret+value/42";

/// What the stub hands out at `/login`. No plugin may see that either.
pub(crate) const TOKEN: &str = "t0ken-of-the-service";

/// Limits that tests can reach quickly.
pub(crate) fn options() -> SandboxOptions {
    SandboxOptions {
        deadline_ms: 3_000,
        compute_ms: 300,
        memory_bytes: 32 << 20,
        host_calls: 20_000,
        requests: 5,
        sent_bytes: 100_000,
        received_bytes: 1 << 20,
        request_ms: 1_000,
        connect_ms: 500,
        breaker_failures: 1_000,
        cache_dir: Some(target_tmp().join("sandbox-code")),
        ..SandboxOptions::default()
    }
}

pub(crate) fn sandbox(options: SandboxOptions) -> Arc<Sandbox> {
    Sandbox::new(options, &prometheus::Registry::new()).unwrap()
}

/// The plugins of a directory, once none of them is being compiled.
pub(crate) async fn opened(sandbox: Arc<Sandbox>, dir: &Path) -> Plugins {
    let plugins = Plugins::open(sandbox, Some(dir.to_owned())).await.unwrap();
    let mut changes = plugins.changes();
    while plugins.list().iter().any(|it| it.compiling_ms.is_some()) {
        changes.changed().await.unwrap();
    }
    plugins
}

fn target_tmp() -> PathBuf {
    portolan_tests::target().join("tmp")
}

/// The misbehaving provider.
pub(crate) fn guest() -> Vec<u8> {
    built("sandbox-guest")
}

/// The misbehaving migration policy.
pub(crate) fn guest_policy() -> Vec<u8> {
    built("sandbox-guest-policy")
}

/// A component with its manifest, if it has one.
pub(crate) fn built(name: &str) -> Vec<u8> {
    std::fs::read(portolan_tests::built_component(name))
        .unwrap_or_else(|error| panic!("cannot read {name}: {error}; run `make guests`"))
}

pub(crate) fn manifest(name: &str) -> Value {
    json!({
        "manifest": 1,
        "name": name,
        "version": "0.1.0",
        "description": "for tests",
        "world": "portolan:dns/dns-provider@0.3.0",
        "hosts": ["api.example.com"],
        "credentials": [
            { "name": "key", "description": "the API key", "required": false },
            { "name": "spare", "required": false },
        ],
        "settings": {
            "type": "object",
            "properties": { "server": { "type": "string" } },
            "additionalProperties": false,
        },
    })
}

/// The test plugin with this manifest.
pub(crate) fn component(manifest: &Value) -> Vec<u8> {
    with_manifest(&guest(), manifest)
}

/// Appends the manifest as a custom section.
pub(crate) fn with_manifest(component: &[u8], manifest: &Value) -> Vec<u8> {
    fn leb(mut value: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        while value >= 0x80 {
            bytes.push((value & 0x7f) as u8 | 0x80);
            value >>= 7;
        }
        bytes.push(value as u8);
        bytes
    }
    let name = "portolan:manifest";
    let mut content = leb(name.len());
    content.extend(name.as_bytes());
    content.extend(manifest.to_string().as_bytes());
    let mut whole = component.to_vec();
    whole.push(0);
    whole.extend(leb(content.len()));
    whole.extend(content);
    whole
}

/// The test plugin under a name. Each name is compiled once, so tests that do not mind share `hostile`.
pub(crate) async fn load(sandbox: &Arc<Sandbox>, name: &str) -> Plugin {
    sandbox.load(component(&manifest(name))).await.unwrap()
}

/// Grants for these hosts, with the credential `key`.
pub(crate) fn grants(hosts: Value) -> Arc<Grants> {
    let grants = json!({ "binding": "lab", "hosts": hosts, "credentials": { "key": SECRET } });
    Arc::new(serde_json::from_value(grants).unwrap())
}

/// Sends a command to the test plugin.
pub(crate) async fn tell(plugin: &DnsPlugin, command: &str) -> Result<(String, String), CallError> {
    let mut lines = plugin.lines(command).await?;
    let line = lines.remove(0);
    Ok((line.code, line.label))
}

/// The text of the error that a command ends with.
pub(crate) async fn refusal(plugin: &DnsPlugin, command: &str) -> String {
    tell(plugin, command).await.expect_err(command).to_string()
}

/// The provider's error; panics on any other result.
pub(crate) fn provider_error(result: Result<(String, String), CallError>) -> ProviderError {
    match result {
        Err(CallError::Provider { error, .. }) => error,
        other => panic!("not a provider's error: {other:?}"),
    }
}

/// A resolver with fixed answers.
pub(crate) struct FixedLookup(pub(crate) HashMap<&'static str, Vec<IpAddr>>);

impl Lookup for FixedLookup {
    fn lookup(
        &self,
        host: String,
    ) -> Pin<Box<dyn Future<Output = io::Result<Vec<IpAddr>>> + Send>> {
        let answer = self.0.get(host.as_str()).cloned();
        Box::pin(async move { answer.ok_or_else(|| io::Error::other("no such name")) })
    }
}

/// A sandbox whose host names resolve as the test specifies.
pub(crate) fn sandbox_resolving(
    options: SandboxOptions,
    names: &[(&'static str, &[&str])],
) -> Arc<Sandbox> {
    let names = names
        .iter()
        .map(|(name, ips)| (*name, ips.iter().map(|ip| ip.parse().unwrap()).collect()))
        .collect();
    let lookup = Arc::new(FixedLookup(names));
    Sandbox::with_lookup(options, &prometheus::Registry::new(), lookup).unwrap()
}

/// Waits until `condition` returns a value; panics after a while.
pub(crate) async fn eventually<T>(what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
    for _ in 0..200 {
        if let Some(value) = condition() {
            return value;
        }
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    panic!("it never came true: {what}");
}

/// Replaces a file atomically, as a careful installer does.
pub(crate) fn put(dir: &Path, name: &str, bytes: &[u8]) {
    let temporary = dir.join(".partial");
    std::fs::write(&temporary, bytes).unwrap();
    std::fs::rename(temporary, dir.join(name)).unwrap();
}
