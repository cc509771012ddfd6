//! Components for version 0.1.0 of the interfaces go on working.
//!
//! `frozen-0.1.0` has them as the last commit with that version built them, and is never built again. Together they use
//! all three worlds and all imports. `example` takes the suite in `blackbox/plugin_authors.rs`, and `even-slots` plans
//! in `hostile/policies.rs`.

use std::path::Path;

use portolan_dns::{ProviderError, suite};
use portolan_tests::{NameServer, Plugin};
use portolan_vendors::{AliStub, Binding, Vendor};

use crate::account::{options, zone};

async fn conforms_behind_the_guard(vendor: &dyn Vendor) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("plugins/conformance/frozen-0.1.0");
    let (plugin, zone) = (Plugin::from_folder(&folder, vendor, options()).await, zone(vendor));
    let report = suite::run(&*plugin.bind(vendor.binding()), &zone).await;
    assert_eq!(report.unwrap(), suite::Report::default());

    let wrong = plugin.bind(vendor.wrong_binding()).read(&zone, None, None).await;
    assert!(matches!(wrong, Err(ProviderError::Auth(_))), "{wrong:?}");
    let ungranted = plugin.bind(Binding { hosts: Vec::new(), ..vendor.binding() });
    let denied = ungranted.read(&zone, None, None).await;
    assert!(matches!(denied, Err(ProviderError::Denied(_))), "{denied:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_provider_over_http_conforms_behind_the_guard() {
    let vendor = AliStub::start("LTAI-test", "secret", &["example.com"]).await;
    // That version does not know what the service does to texts and names.
    vendor.keep_verbatim();
    conforms_behind_the_guard(&vendor).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_provider_over_dns_conforms_behind_the_guard() {
    conforms_behind_the_guard(&NameServer::knot().await).await;
}
