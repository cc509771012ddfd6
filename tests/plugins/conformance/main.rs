//! One suite for all providers, run on the components as they ship, through the sandbox: against real
//! servers where they run, against stand-ins of the vendors elsewhere.
//!
//! `make conformance PROVIDER=alidns` runs one provider's.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "helpers of tests fail like tests"
)]

/// The first statement of a provider's test: returns if the provider [is missing](account::is_missing).
macro_rules! needs_plugin {
    ($provider:ident) => {
        if crate::account::is_missing(stringify!($provider)) {
            return;
        }
    };
}

mod account;
mod azure_details;
mod contract;
mod digitalocean_details;
mod google_details;
mod nested_lines;
mod peculiarities;
mod record_services;
mod trouble;
mod westcn_details;

use portolan_tests::{FrontedPowerDns, NameServer};
use portolan_vendors::{
    AliStub, Azure, CloudflareStub, DigitalOcean, DnspodStub, Front, Google, Hetzner, Huawei, Moto,
    RecordService, WestCn,
};

/// The tests of one provider: its name, how its service is started, and what it says that it cannot hold.
macro_rules! conformance {
    ($($provider:ident: $vendor:expr, refuses $refused:expr;)*) => {$(
        mod $provider {
            use crate::*;

            #[tokio::test(flavor = "multi_thread")]
            async fn keeps_the_contract() {
                needs_plugin!($provider);
                contract::keeps_the_contract(&$vendor, &$refused).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            async fn reads_a_zone_of_more_than_a_thousand_sets() {
                needs_plugin!($provider);
                contract::reads_a_large_zone(&$vendor).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            async fn leaves_unmanaged_records_and_changes_by_others_alone() {
                needs_plugin!($provider);
                contract::leaves_others_alone(&$vendor).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            async fn says_that_a_credential_is_wrong() {
                needs_plugin!($provider);
                trouble::wrong_credential(&$vendor).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            async fn tells_trouble_in_reading_from_trouble_in_writing() {
                needs_plugin!($provider);
                trouble::reading(&$vendor).await;
                trouble::writing(&$vendor).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            async fn passes_on_the_retry_delay_of_a_throttling_service() {
                needs_plugin!($provider);
                trouble::throttling(&$vendor).await;
            }
        }
    )*};
}

const NOTHING: [&str; 0] = [];
/// Refused where the service does not reliably keep quotation marks, backslashes and octets beyond ASCII.
const ODD_TEXTS: [&str; 2] =
    [r#"TXT "a \"quotation\" and a \\ backslash""#, r#"TXT "\195\169\228\184\173""#];

/// Refused where the service changes quotation marks, backslashes and spaces at the end.
const TRIMMED_TEXTS: [&str; 2] = [ODD_TEXTS[0], r#"TXT " spaces at both ends ""#];

/// The free plan holds 1,000 records.
async fn paid_cloudflare() -> CloudflareStub {
    let stub = CloudflareStub::start("cf-token", &["example.com"]).await;
    stub.set_plan("example.com", "pro");
    stub
}

conformance! {
    powerdns: FrontedPowerDns::start().await, refuses NOTHING;
    powerdns_lines: FrontedPowerDns::with_lines().await, refuses NOTHING;
    alidns: AliStub::start("LTAI-test", "secret", &["example.com"]).await, refuses TRIMMED_TEXTS;
    cloudflare: paid_cloudflare().await, refuses NOTHING;
    digitalocean: Front::start(DigitalOcean::new()).await, refuses ODD_TEXTS;
    hetzner: Front::start(Hetzner::new()).await, refuses NOTHING;
    dnspod: DnspodStub::start("AKIDz8krbsJ5yKBZQpn74WFkmLPx3", "secret", &["example.com"]).await, refuses NOTHING;
    huaweicloud: Front::start(Huawei::new()).await, refuses ODD_TEXTS;
    volcengine: Front::start(RecordService::volcengine()).await, refuses NOTHING;
    baidu: Front::start(RecordService::baidu()).await, refuses NOTHING;
    jdcloud: Front::start(RecordService::jdcloud()).await, refuses [record_services::long_text().as_str()];
    route53: Moto::start().await, refuses NOTHING;
    google: Front::start(Google::new()).await, refuses NOTHING;
    azure: Front::start(Azure::default()).await, refuses [ODD_TEXTS[1]];
    westcn: Front::start(WestCn::default()).await, refuses [ODD_TEXTS[0], ODD_TEXTS[1], TRIMMED_TEXTS[1]];
    rfc2136_bind: NameServer::bind().await, refuses NOTHING;
    rfc2136_knot: NameServer::knot().await, refuses NOTHING;
    rfc2136_powerdns: NameServer::powerdns().await, refuses NOTHING;
    rfc2136_signed_bind: NameServer::signed_bind().await, refuses NOTHING;
    rfc2136_signed_knot: NameServer::signed_knot().await, refuses NOTHING;
    rfc2136_signed_powerdns: NameServer::signed_powerdns().await, refuses NOTHING;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_id_of_a_zone_is_looked_up_only_once() {
    contract::looks_up_a_zone_once(&paid_cloudflare().await).await;
    contract::looks_up_a_zone_once(&Front::start(Huawei::new()).await).await;
    contract::looks_up_a_zone_once(&Moto::start().await).await;
}
