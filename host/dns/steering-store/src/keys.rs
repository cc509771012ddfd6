//! Where DNS steering stores its documents: JSON with a version, in the store's space `steering`.
//!
//! | key | document | written by |
//! |---|---|---|
//! | `provider/<name>` | `Binding` | operators |
//! | `serves/<zone>` | `Serves`: the bindings that serve the zone | with the binding |
//! | `zone/<zone>` | `ZoneRecords`: that the zone has desired records, and how many | operators |
//! | `watched/<zone>` | `WatchedZone`: that Portolan only watches the zone | operators |
//! | `restored/<zone>` | `RestoredZone`: that Portolan yields the zone to another writer | `portolan restore` |
//! | `wanted/<zone>/<name>` | `DesiredSets`: the desired record sets at a name | operators |
//! | `ours/<copy>/<name>` | `OwnedSets`: the owned record sets at a name | the leader |
//! | `attributes/<copy>/<name>` | `AttributesAt`: the attributes that records have or had | the leader |
//! | `client-ttl/<zone>/<name>` | `ClientTtls`: how long the clients of a service keep an answer | the leader |
//! | `history/<zone>` | `History`: the last changes at the providers | the leader, and the members of sites in survivor mode |
//! | `change/<zone>/<time>-<random>`, `change-part/…`, `change-start/<zone>` | what people changed; kept by steering's `changes` | with each change; the leader deletes them |
//! | `status/<copy>` | `ZoneStatus`: the state of the zone at one provider | the leader |
//! | `findings/<copy>` | `Findings`: the names that are not answered as desired | the leader |
//! | `site/<code in lower case>` | `Site` | operators |
//! | `service/<name>` | `Service` | operators |
//! | `zone-services/<zone>` | `ZoneServices`: that a service has, or had, records there | with the service |
//! | `services-at/<zone>/<name>` | `ServicesAt`: the services that have records at a name | with the service |
//! | `owners/<service>` | `Owners`: who serves its lines | the leader |
//! | `figures/<service>` | `Figures`: the demand of its lines and the load of its sites | operators |
//! | `policy/<service>` | `PolicyStatus`: the failure or the warnings of its policy | the leader |
//! | `evacuation` | `EvacuatedSite`: the site that is or was out of service | the leader |
//! | `masters/<namespace>/<cluster>` | `MasterSites`: where the masters of a followed cluster are | the leader |
//! | `delay/<provider>` | `ProviderDelay`: how long a change took until it was answered | the leader |
//! | `verdict/<target>` | `Verdict`: whether a target is up | the leader |
//! | `line-verdicts/<target>` | `LineVerdicts`: which lines reach a target, and how fast | the leader |
//! | `line-history/<line>/<site>` | `LineHistory`: a day of latencies and outages | the leader |
//! | `presence/<code in lower case>` | `DetectedAddresses`: the detected or resolved addresses of a site | the leader for a host name, otherwise its member or its router |
//! | `survivor/<zone>` | `MergedActions`: what sites did without a quorum | those sites' members |
//! | `apply/<zone>`, `apply/` | `ApplyRequest`: start a round now, of one zone or of all | operators |
//! | `webhook/<name>`, `alarms/<webhook>` | webhooks, and what was reported to them; kept by `portolan-troubles` | operators, the leader |
//! | `line-source/<name>`, `line-chunk/…` | imported line data; kept by steering's `line_data` | operators, the leader |
//! | `contract` | what a `/v1` node has and a site lacks; kept by `portolan-cocoa` | pushes over `/v1` |
//! | `events` | the journal of sites and lines | the leader, operators |
//!
//! In a key, `<copy>` identifies a zone at one of its providers ([`ZoneCopy`]): the zone's name, followed by the copy's
//! number unless that is 0.

use std::fmt::Display;

use portolan_dns::{
    BindingName, DomainName, LineCode, ServiceName, SiteCode, ZoneName, from_key_part, to_key_part,
};

use crate::copies::ZoneCopy;
use crate::error::SteeringError;

/// Declares the key prefix of each kind of document, and a function that builds the key of such a document.
macro_rules! prefixes {
    ($($prefix:ident = $text:literal, $key:ident($name:ty);)*) => {$(
        /// The common prefix of the store keys of one kind of document.
        pub const $prefix: &str = $text;

        /// The key of one document of a kind.
        pub fn $key(name: &$name) -> String {
            format!("{}{name}", $prefix)
        }
    )*};
}

prefixes! {
    BINDINGS = "provider/", binding(BindingName);
    SERVES = "serves/", serves(ZoneName);
    ZONES = "zone/", zone(ZoneName);
    HISTORIES = "history/", history(ZoneName);
    CHANGE_STARTS = "change-start/", change_start(ZoneName);
    STATUSES = "status/", status(ZoneCopy);
    FINDINGS = "findings/", findings(ZoneCopy);
    SERVICES = "service/", service(ServiceName);
    ZONE_SERVICES = "zone-services/", zone_services(ZoneName);
    OWNERS = "owners/", owners(ServiceName);
    FIGURES = "figures/", figures(ServiceName);
    POLICY_STATUSES = "policy/", policy_status(ServiceName);
    MASTERS = "masters/", masters(str);
    DELAYS = "delay/", delay(BindingName);
    VERDICTS = "verdict/", verdict(str);
    LINE_VERDICTS = "line-verdicts/", line_verdicts(str);
    SURVIVORS = "survivor/", survivor(ZoneName);
    APPLY = "apply/", apply(ZoneName);
    WATCHED = "watched/", watched(ZoneName);
    RESTORED = "restored/", restored(ZoneName);
}

/// The key prefix of the site documents in the store.
pub const SITES: &str = "site/";
/// The key prefix of the `DetectedAddresses` documents.
pub const DETECTED_ADDRESSES: &str = "presence/";
/// The key prefix of the `LineHistory` documents, each with one site's past health on one ISP line.
pub const LINE_HISTORIES: &str = "line-history/";
/// The key prefix of the entries in the history of operators' changes.
pub const CHANGES: &str = "change/";
/// The key prefix of the chunks in which the change history stores the details of each entry.
pub const CHANGE_PARTS: &str = "change-part/";
/// The key of the document that says which site is evacuated.
pub const EVACUATION: &str = "evacuation";
/// The key of the log of events of sites and ISP lines.
pub const EVENTS: &str = "events";

/// The key of a site. It is in lower case, because two site codes may not differ only in case.
pub fn site(code: &SiteCode) -> String {
    format!("{SITES}{}", code.as_str().to_ascii_lowercase())
}

/// The key of a site's `DetectedAddresses`.
pub fn detected_addresses(code: &SiteCode) -> String {
    format!("{DETECTED_ADDRESSES}{}", code.as_str().to_ascii_lowercase())
}

/// The key of the document with one site's past health on one ISP line.
pub fn line_history(line: &LineCode, site: &SiteCode) -> String {
    format!("{LINE_HISTORIES}{}/{site}", to_key_part(line.as_str()))
}

/// Parses what follows the prefix in the key of a `LineHistory`.
pub fn parse_line_and_site(rest: &str) -> Option<(LineCode, SiteCode)> {
    let (line, site) = rest.split_once('/')?;
    let line = LineCode::parse(&from_key_part(line)).ok()?;
    Some((line, SiteCode::parse(site).ok()?))
}

/// The key prefix of one zone's per-name documents. `prefix` selects the kind of document.
pub fn names_in(prefix: &str, zone: &impl Display) -> String {
    format!("{prefix}{}/", to_key_part(&zone.to_string()))
}

/// The key of the document of one kind that is stored for one domain name in a zone.
pub fn at_name(prefix: &str, zone: &impl Display, name: &DomainName) -> String {
    [prefix, &to_key_part(&zone.to_string()), "/", &to_key_part(name.as_str())].concat()
}

/// Parses the domain name at the end of a per-name document's key.
pub fn parse_name(rest: &str) -> Option<DomainName> {
    DomainName::parse(&from_key_part(rest)).ok()
}

/// Parses the zone and the name in the key of a per-name document. `prefix` is the key prefix of the document's kind.
pub fn parse_zone_and_name(prefix: &str, key: &str) -> Option<(ZoneName, DomainName)> {
    let (zone, name) = key.strip_prefix(prefix)?.split_once('/')?;
    Some((ZoneName::parse(&from_key_part(zone)).ok()?, parse_name(name)?))
}

/// Parses the name of a zone in a request or a key.
pub fn zone_name(text: &str) -> Result<ZoneName, SteeringError> {
    ZoneName::parse(text).map_err(|message| SteeringError::invalid("zone", message))
}

/// Parses the query parameter `provider`. An empty or missing value selects all providers.
pub fn provider_filter(text: Option<&str>) -> Result<Option<BindingName>, SteeringError> {
    let name = text.filter(|it| !it.is_empty()).map(BindingName::parse);
    name.transpose().map_err(|message| SteeringError::invalid("provider", message))
}

/// Parses the name of a provider binding (a configured DNS account) in a request or a key.
pub fn binding_name(text: &str) -> Result<BindingName, SteeringError> {
    BindingName::parse(text).map_err(|message| SteeringError::invalid("name", message))
}
