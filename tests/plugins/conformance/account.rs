//! A vendor's provider, bound to its service.

use std::path::Path;
use std::sync::Arc;

use portolan_dns::{DnsProvider, ZoneName};
use portolan_sandbox::SandboxOptions;
use portolan_tests::Plugin;
use portolan_vendors::Vendor;

const GO_PLUGINS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/go-plugins");

/// The plugin of a vendor's provider, under the limits that a daemon sets.
pub(crate) async fn plugin(vendor: &dyn Vendor) -> Plugin {
    if vendor.binding().plugin != "westcn" {
        return Plugin::of(vendor, options()).await;
    }
    Plugin::from_folder(Path::new(GO_PLUGINS), vendor, options()).await
}

/// Whether the tests of a provider have to return at once, because it needs Go and was not built. With
/// `PORTOLAN_TESTS_STRICT` set, as in the gate, they fail instead.
pub(crate) fn is_missing(provider: &str) -> bool {
    if provider != "westcn" || Path::new(GO_PLUGINS).is_dir() {
        return false;
    }
    let is_strict = std::env::var_os("PORTOLAN_TESTS_STRICT").is_some_and(|it| !it.is_empty());
    assert!(!is_strict, "run `make go-plugins`");
    eprintln!("SKIPPED, since `make go-plugins` has not built {provider}");
    true
}

pub(crate) fn options() -> SandboxOptions {
    SandboxOptions {
        // Tests fail on purpose, and often.
        breaker_failures: u32::MAX,
        // Compiled once for all tests, and for their daemons.
        cache_dir: Some(portolan_tests::plugin_cache()),
        ..SandboxOptions::default()
    }
}

/// A vendor's provider with the right credentials, and the zone to work in.
pub(crate) async fn connect(vendor: &dyn Vendor) -> (Arc<dyn DnsProvider>, ZoneName) {
    let provider = plugin(vendor).await.bind(vendor.binding());
    (provider, zone(vendor))
}

pub(crate) fn zone(vendor: &dyn Vendor) -> ZoneName {
    ZoneName::parse(vendor.zone()).unwrap()
}
