//! DNSSEC for the zones of the embedded DNS server.

use http::Method;
use portolan_dns::ZoneName;
pub use portolan_dnssec::SigningView;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Call;
use crate::dns::{ROOT, zone_path};
use crate::resource::list;

list! {
    /// The signed zones.
    SignedZones as "SignedZones" { zones: [SigningView] }
}

/// How a zone is signed.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SigningSpec {
    /// The parent zone's name servers, each as `HOST` or `HOST:PORT`; at most 16. With an empty list they are looked up
    /// in the public DNS. Without the field, a signed zone keeps its list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent_servers: Option<Vec<String>>,
}

/// Lists the signed zones.
pub fn list() -> Call<SignedZones> {
    Call::new(Method::GET, format!("{ROOT}/dnssec"))
}

/// Reads the DNSSEC keys of a zone, and the DS records that its parent zone should have.
pub fn get(zone: &ZoneName) -> Call<SigningView> {
    Call::new(Method::GET, path(zone))
}

/// Enables DNSSEC signing for a zone.
pub fn enable(zone: &ZoneName, spec: &SigningSpec) -> Call<SigningView> {
    Call::new(Method::PUT, path(zone)).with(spec)
}

/// Starts a rollover of a zone's DNSSEC key.
pub fn roll(zone: &ZoneName) -> Call<SigningView> {
    Call::new(Method::POST, path(zone) + "/roll")
}

/// Confirms by hand that the parent zone's DS record is up to date, for a parent that Portolan cannot query.
pub fn confirm(zone: &ZoneName) -> Call<SigningView> {
    Call::new(Method::POST, path(zone) + "/confirm")
}

/// Starts turning off DNSSEC signing for a zone.
pub fn disable(zone: &ZoneName) -> Call<SigningView> {
    Call::new(Method::DELETE, path(zone))
}

fn path(zone: &ZoneName) -> String {
    zone_path(zone) + "/dnssec"
}
