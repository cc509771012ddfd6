//! Calls that adopt a DNS provider's existing zones and record sets, and convert record sets into services (names whose
//! records follow health checks).

use http::Method;
pub use portolan_adoption::{
    AccountFilter, AccountListing, AdoptionReport, AdoptionSpec, CheckedServer, ExistingFilter,
    ExistingSet, ExistingSets, FailoverServer, NameFailover, NameFailoverSpec, ProposalFilter,
    Proposals, ReleaseReport, ReleaseSpec, ServiceChoices, ServiceConversion, SetState,
};
use portolan_dns::{BindingName, ZoneName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Call;
use crate::dns::{ProviderResource, ROOT, zone_path};
use crate::resource::{Resource as _, segment, with_query};

/// The URL query parameters for adopting a provider's existing record sets, releasing record sets from management, or
/// converting them to a DNS failover service.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AdoptionOptions {
    /// `?dry_run=true` says what the request would do, and changes nothing.
    pub dry_run: bool,
}

/// Lists the zones of an account.
pub fn account(provider: &BindingName, filter: &AccountFilter) -> Call<AccountListing> {
    let path = ProviderResource::path(provider.as_str()) + "/zones";
    Call::new(Method::GET, with_query(&path, filter))
}

/// Lists the record sets of a zone at its provider.
pub fn existing(zone: &ZoneName, filter: &ExistingFilter) -> Call<ExistingSets> {
    Call::new(Method::GET, with_query(&(zone_path(zone) + "/existing"), filter))
}

/// Adopts record sets: stores them as desired records, exactly as the provider has them.
pub fn adopt(zone: &ZoneName, spec: &AdoptionSpec, dry_run: bool) -> Call<AdoptionReport> {
    post(zone, "/adopt", dry_run).with(spec)
}

/// Stops managing record sets, and leaves them at the provider.
pub fn release(zone: &ZoneName, spec: &ReleaseSpec, dry_run: bool) -> Call<ReleaseReport> {
    post(zone, "/release", dry_run).with(spec)
}

/// Lists the DNS names in a zone that have different addresses per ISP line, as candidates for becoming services.
pub fn proposals(zone: &ZoneName, filter: &ProposalFilter) -> Call<Proposals> {
    Call::new(Method::GET, with_query(&(zone_path(zone) + "/proposals"), filter))
}

/// Says what turning a DNS name into a service (a name whose records follow health checks) would do. Unlike a dry run
/// of [`convert`], it needs no right to write.
pub fn preview(zone: &ZoneName, name: &str) -> Call<ServiceConversion> {
    Call::new(Method::GET, format!("{}/proposals/{}", zone_path(zone), segment(name)))
}

/// Turns a DNS name into a service, whose records then follow health checks. `choices` is a [`ServiceChoices`], or JSON
/// of that shape.
pub fn convert(
    zone: &ZoneName,
    name: &str,
    choices: &impl Serialize,
    dry_run: bool,
) -> Call<ServiceConversion> {
    post(zone, &format!("/proposals/{}", segment(name)), dry_run).with(choices)
}

/// Makes a name fail over between servers. `spec` is a [`NameFailoverSpec`], or JSON that is meant to be one.
pub fn fail_over(spec: &impl Serialize) -> Call<NameFailover> {
    Call::new(Method::POST, format!("{ROOT}/failover")).with(spec)
}

fn post<A>(zone: &ZoneName, below: &str, dry_run: bool) -> Call<A> {
    let path = zone_path(zone) + below;
    Call::new(Method::POST, with_query(&path, &AdoptionOptions { dry_run }))
}
