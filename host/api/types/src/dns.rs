//! DNS steering: providers, sites and services, and the zones that hold their records.

use http::Method;
use portolan_dns::{Action, ActionKind, BindingName, LineCode, SiteCode, ZoneName};
pub use portolan_steering::{
    AccountZones, ActionView, BindingSpec, BindingView, ChangeError, CheckView, FigureReport,
    Figures, HistoryEntry, LineBasis, LineHealthView, LineOutage, LineSiteView, OwnerView,
    PlanView, ProviderTest, RecordSpec, RecordsSpec, RecordsView, RefusalView, ReleasedLines,
    ServiceSpec, ServiceView, SiteSpec, SiteView, SteeringEvent, SurvivorView, ValueSpec,
    Verification, ZoneChange, ZoneState, ZoneStatus, ZoneView,
};
use portolan_types::mode::{Mode, ModeChange};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Call;
use crate::resource::{Force, NoOptions, Resource as _, list, resource, segment, with_query};

/// The base path of the DNS steering routes.
pub const ROOT: &str = "/api/v1/dns";

resource! {
    /// The accounts at DNS providers.
    ProviderResource: "provider" at "/api/v1/dns/providers" by "name",
    list: ProviderList as "ProviderList" { providers: [BindingView] },
    put: BindingSpec, Force,
    delete: Force,
}

resource! {
    /// The sites.
    SiteResource: "site" at "/api/v1/dns/sites" by "code",
    list: SiteList as "Sites" { sites: [SiteView] },
    put: SiteSpec, NoOptions,
    delete: Force,
}

resource! {
    /// The services.
    ServiceResource: "service" at "/api/v1/dns/services" by "name",
    list: ServiceList as "Services" { services: [ServiceView] },
    put: ServiceSpec, NoOptions,
    delete: KeepRecords,
}

list! {
    /// The zones with desired records.
    ZoneList as "Zones" { zones: [ZoneView] }
}

list! {
    /// The state of each zone.
    ZoneStatuses as "Statuses" { zones: [ZoneStatus] }
}

list! {
    /// The pending record changes of each zone, at each of its providers.
    ZonePlans as "Plans" { zones: [PlanView] }
}

list! {
    /// The last changes in one zone, newest first.
    ZoneHistory as "Changes" { changes: [HistoryEntry] }
}

list! {
    /// The last changes in all zones, newest first.
    AllChanges as "AllChanges" { changes: [ZoneChange] }
}

list! {
    /// What the name servers of each zone answer.
    Verifications as "Verifications" { zones: [Verification] }
}

list! {
    /// For each zone, the state of survivor mode, which keeps DNS failover working while the group has no quorum.
    SurvivorZones as "SurvivorZones" { zones: [SurvivorView] }
}

list! {
    /// The events of sites and ISP lines, oldest first.
    DnsEventList as "Events" { events: [SteeringEvent] }
}

list! {
    /// The health of every site as seen from each ISP line. Lists the lines that have records or from which health
    /// checks are run.
    LineMatrix as "LineMatrix" { lines: [LineHealthView] }
}

/// The health checks.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Checks")]
pub struct CheckList {
    /// The health checks, each with its current result at every Raft voter, and at every member that checks from within
    /// an ISP line.
    pub checks: Vec<CheckView>,
    /// The number of matching checks. Present only if the request has a `limit`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total: Option<usize>,
}

/// The query of a request that deletes a service.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct KeepRecords {
    /// `?keep_records=true` leaves the service's records at the provider, unmanaged. Otherwise they are deleted,
    /// including records that existed before the service took them over.
    pub keep_records: bool,
}

/// The query of a request that replaces the desired records of a zone.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RecordsOptions {
    /// `?allow_empty=true` accepts an empty list, which deletes all of the zone's previously desired records.
    pub allow_empty: bool,
    /// `?dry_run=true` validates the request and returns its result, but changes nothing.
    pub dry_run: bool,
}

/// The query of a request about one zone, or about all.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct OneZone {
    /// `?zone=example.com` selects one zone.
    pub zone: Option<String>,
    /// `?provider=ali` selects one provider.
    pub provider: Option<String>,
}

/// The query of a request about one provider, or about all. Other parameters are ignored.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct OneProvider {
    /// `?provider=ali` selects one provider.
    pub provider: Option<String>,
}

/// The query parameters of a request that applies either to one ISP line of a service or to all of its lines.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct OneLine {
    /// `?line=CT` selects one ISP line.
    pub line: Option<LineCode>,
}

/// Which services to verify; all by default.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ServiceFilter {
    /// Verifies only the services of this zone.
    pub zone: Option<String>,
    /// Verifies only the services with this name, domain name or zone.
    pub name: Option<String>,
    /// Verifies only at this provider.
    pub provider: Option<String>,
}

/// The query of a request that forces a site up or down.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ForceOptions {
    /// `?to=up` or `?to=down`: the state that a site is forced to.
    pub to: ForcedTo,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "Way")]
pub enum ForcedTo {
    Up,
    Down,
}

/// Asks the provider which zones an account has.
pub fn check_provider(name: &BindingName) -> Call<AccountZones> {
    let path = ProviderResource::path(name.as_str());
    Call::new(Method::POST, path + "/check")
}

/// The query that begins the test of a provider.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TestOptions {
    /// The zone in which to run the test. It must be one of the provider's zones; the default is the first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<ZoneName>,
}

fn test_path(name: &BindingName) -> String {
    ProviderResource::path(name.as_str()) + "/test"
}

/// Starts the conformance test of a provider, unless it is already running.
pub fn start_provider_test(name: &BindingName, options: &TestOptions) -> Call<ProviderTest> {
    Call::new(Method::POST, with_query(&test_path(name), options))
}

/// Reads the result of a provider's latest conformance test.
pub fn provider_test(name: &BindingName) -> Call<ProviderTest> {
    Call::new(Method::GET, test_path(name))
}

/// Stops a provider's conformance test, which then deletes its test records.
pub fn stop_provider_test(name: &BindingName) -> Call<ProviderTest> {
    Call::new(Method::DELETE, test_path(name))
}

/// Moves the ISP lines that a site serves to other sites, if any can serve them.
pub fn drain_site(code: &SiteCode) -> Call<SiteView> {
    Call::new(Method::POST, SiteResource::path(code.as_str()) + "/drain")
}

/// Ends a site's drain or its forced up or down state, so that health checks decide its state again.
pub fn resume_site(code: &SiteCode) -> Call<SiteView> {
    Call::new(Method::POST, SiteResource::path(code.as_str()) + "/resume")
}

/// Lets a site count as up or as down, whatever its checks say.
pub fn force_site(code: &SiteCode, to: ForcedTo) -> Call<SiteView> {
    let path = SiteResource::path(code.as_str()) + "/force";
    Call::new(Method::POST, with_query(&path, &ForceOptions { to }))
}

/// Moves a service's ISP lines back to their preferred sites at once, instead of letting them wait for fail-back.
pub fn fail_back(service: &str, only: &OneLine) -> Call<ReleasedLines> {
    let path = ServiceResource::path(service) + "/fail-back";
    Call::new(Method::POST, with_query(&path, only))
}

/// Reports the demand on a service's ISP lines and the load of its sites, as input for its steering policy.
pub fn report_figures(service: &str, report: &FigureReport) -> Call<Figures> {
    Call::new(Method::PATCH, ServiceResource::path(service) + "/figures").with(report)
}

/// Lists the zones with desired records.
pub fn zones() -> Call<ZoneList> {
    Call::new(Method::GET, format!("{ROOT}/zones"))
}

/// Makes Portolan manage a zone, or only watch it.
pub fn put_mode(zone: &ZoneName, mode: Mode) -> Call<()> {
    Call::new(Method::PUT, zone_path(zone) + "/mode").with(&ModeChange { mode })
}

/// Stops the embedded DNS server from answering for a zone.
pub fn remove_zone(zone: &ZoneName) -> Call<()> {
    Call::new(Method::DELETE, zone_path(zone))
}

/// Reads the desired records of a zone, with their `ETag`.
pub fn records(zone: &ZoneName) -> Call<RecordsView> {
    Call::new(Method::GET, zone_path(zone) + "/records")
}

/// Replaces the desired records of a zone. `records` is a [`RecordsSpec`], or JSON that is meant to be one.
pub fn put_records(
    zone: &ZoneName,
    records: &impl Serialize,
    options: RecordsOptions,
) -> Call<RecordsView> {
    let path = zone_path(zone) + "/records";
    Call::new(Method::PUT, with_query(&path, &options)).with(records)
}

/// Reads the last changes in one zone.
pub fn zone_history(zone: &ZoneName, at: &OneProvider) -> Call<ZoneHistory> {
    Call::new(Method::GET, with_query(&(zone_path(zone) + "/history"), at))
}

/// Reads the last changes in all zones.
pub fn history(at: &OneProvider) -> Call<AllChanges> {
    Call::new(Method::GET, with_query(&format!("{ROOT}/history"), at))
}

/// Reads the state of all zones.
pub fn status(at: &OneProvider) -> Call<ZoneStatuses> {
    Call::new(Method::GET, with_query(&format!("{ROOT}/status"), at))
}

/// Lists the pending record changes of one zone or of all, by reading the zones at their providers. Changes nothing.
pub fn plan(which: &OneZone) -> Call<ZonePlans> {
    Call::new(Method::GET, with_query(&format!("{ROOT}/plan"), which))
}

/// Sends the pending record changes of one zone, or of all, to the providers without waiting for the next retry.
pub fn apply(which: &OneZone) -> Call<ZonePlans> {
    Call::new(Method::POST, with_query(&format!("{ROOT}/apply"), which))
}

/// Compares what the name servers answer with the desired records.
pub fn verify(filter: &ServiceFilter) -> Call<Verifications> {
    Call::new(Method::GET, with_query(&format!("{ROOT}/verify"), filter))
}

/// Reads each member's results for the health checks whose target or purposes contain `find`.
pub fn checks(find: &str) -> Call<CheckList> {
    Call::new(
        Method::GET,
        with_query(&format!("{ROOT}/checks"), &serde_json::json!({"find": find})),
    )
}

/// Reads the health of each site as seen from each ISP line, now and over the last day.
pub fn health() -> Call<LineMatrix> {
    Call::new(Method::GET, format!("{ROOT}/health"))
}

/// Reads the answering member's state of survivor mode, which keeps DNS failover working while the group has no quorum.
pub fn survivor() -> Call<SurvivorZones> {
    Call::new(Method::GET, format!("{ROOT}/survivor"))
}

/// Reads the stored events of sites and ISP lines.
pub fn events() -> Call<DnsEventList> {
    Call::new(Method::GET, format!("{ROOT}/events"))
}

/// Whether a record set is in its desired state at the provider: no change to it is pending, and its last change is not
/// still waiting to become visible.
pub fn is_settled(action: &ActionView) -> bool {
    action.action == ActionKind::None && action.reason != Action::waiting()
}

pub(crate) fn zone_path(zone: &ZoneName) -> String {
    format!("{ROOT}/zones/{}", segment(zone.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_request_names_one_zone_or_none() {
        let zone = Some("example.com".to_owned());
        let one = plan(&OneZone { zone, provider: None });
        assert_eq!(one.path, "/api/v1/dns/plan?zone=example.com");
        assert_eq!(plan(&OneZone::default()).path, "/api/v1/dns/plan");
    }

    #[test]
    fn a_non_ascii_name_is_percent_encoded_in_its_path() {
        let path = ServiceResource::path("测?");
        assert_eq!(path, "/api/v1/dns/services/%E6%B5%8B%3F");
    }
}
