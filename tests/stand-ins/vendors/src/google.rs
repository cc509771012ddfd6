//! A stand-in for Google Cloud DNS (`/dns/v1`) and for the login of a service account.
//!
//! Paths, fields, filters and the rules of a change are from the API's discovery document (revision 20261009) and from
//! the client `google-cloud-dns`. The error 412 is as users of external-dns and certbot report it. The reasons and texts
//! of all other errors, the size of a page, and that a list shows a pending change, are guesses.

mod login;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Mutex;

use async_trait::async_trait;
use hyper::Method;
use serde_json::{Value, json};

use crate::front::{Answer, Call, Front, Service};
use crate::text::{Parameters, parameters, sorted};
use crate::tokens::Tokens;
use crate::trouble::{AnyFront, lock};
use crate::vendor::{Binding, Vendor};

const SETS_PER_PAGE: usize = 500;
/// Small, so that every list of zones has pages.
const ZONES_PER_PAGE: usize = 2;
/// Name, DNS name and visibility. Tests change the first.
const ZONES: [[&str; 3]; 4] = [
    ["outer", "example.com.", "public"],
    ["inner", "example.com.", "private"],
    ["old", "example.net.", "public"],
    ["new", "example.net.", "public"],
];

/// Record sets by name and type.
type Sets = BTreeMap<(String, String), Value>;
/// Status, reason, message.
type Refusal = (u16, &'static str, String);

/// A project with managed zones and a service account.
pub struct Google {
    key: String,
    tokens: Tokens,
    last_assertion: Mutex<String>,
    zones: Mutex<BTreeMap<&'static str, Sets>>,
}

impl Google {
    /// The address of the service account.
    pub const ACCOUNT: &str = "dns@acme-dns.iam.gserviceaccount.com";

    /// A project with a public and a private zone `example.com`, and two public ones `example.net`.
    pub fn new() -> Self {
        let zone = |[name, dns_name, _]: [&'static str; 3]| {
            let soa = "ns-cloud-a1.googledomains.com. cloud-dns-hostmaster.google.com. 1 21600 3600 259200 300";
            let soa = json!({"name": dns_name, "type": "SOA", "ttl": 21600, "rrdatas": [soa]});
            (name, Sets::from([(key_of(&soa), soa)]))
        };
        Self {
            key: login::new_key(),
            tokens: Tokens::default(),
            last_assertion: Mutex::default(),
            zones: Mutex::new(ZONES.map(zone).into()),
        }
    }

    /// The private key of the service account, in PEM.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// The JWT of the last login.
    pub fn last_assertion(&self) -> String {
        lock(&self.last_assertion).clone()
    }

    /// Makes all access tokens so far invalid.
    pub fn revoke_tokens(&self) {
        self.tokens.revoke();
    }

    /// Puts a record set into the public zone `example.com`, without the API and unchecked.
    pub fn put(&self, rrset: Value) {
        let mut zones = lock(&self.zones);
        zones.entry("outer").or_default().insert(key_of(&rrset), rrset);
    }

    fn log_in(&self, call: &Call) -> Answer {
        let is_form = call.header("content-type") == "application/x-www-form-urlencoded";
        let form =
            parameters(str::from_utf8(&call.body).ok().filter(|_| is_form).unwrap_or_default());
        if let Err((code, description)) = login::check(&form, &self.key) {
            return Answer::json(400, &json!({"error": code, "error_description": description}));
        }
        lock(&self.last_assertion).clone_from(&form["assertion"]);
        let token = self.tokens.issue("ya29.c.");
        Answer::json(
            200,
            &json!({"access_token": token, "expires_in": 3599, "token_type": "Bearer"}),
        )
    }

    fn reply(&self, call: &Call) -> Result<Value, Refusal> {
        if !self.tokens.admit(call) {
            return Err((401, "authError", "Invalid Credentials".into()));
        }
        let rest = call.path.strip_prefix("/dns/v1/projects/acme-dns/managedZones");
        let rest = rest.ok_or((403, "forbidden", "Forbidden".to_owned()))?;
        let query = parameters(&call.query);
        let passes = |filter: &str, value: &str| query.get(filter).is_none_or(|it| it == value);
        let Some((managed, resource)) = rest.trim_start_matches('/').split_once('/') else {
            let zones = ZONES.iter().filter(|zone| passes("dnsName", zone[1]));
            let zones = zones.map(|[name, dns_name, visibility]| {
                json!({"kind": "dns#managedZone", "name": name, "dnsName": dns_name, "visibility": visibility})
            });
            return Ok(page(
                "managedZones",
                "managedZones",
                zones.collect(),
                ZONES_PER_PAGE,
                &query,
            ));
        };
        let missing =
            format!("The 'parameters.managedZone' resource named '{managed}' does not exist.");
        let zone = ZONES.iter().find(|zone| zone[0] == managed);
        let zone = zone.ok_or((404, "notFound", missing))?;
        let mut zones = lock(&self.zones);
        let sets = zones.entry(zone[0]).or_default();
        match (&call.method, resource) {
            (&Method::GET, "rrsets") => {
                let found = sets.iter().filter(|((name, _), _)| passes("name", name));
                let found = found.map(|(_, rrset)| rrset.clone()).collect();
                Ok(page("resourceRecordSets", "rrsets", found, SETS_PER_PAGE, &query))
            }
            (&Method::POST, "changes") => {
                let mut change: Value = serde_json::from_slice(&call.body).unwrap();
                *sets = changed(sets.clone(), zone[1], &change)?;
                change["id"] = "1".into();
                change["status"] = "pending".into();
                Ok(change)
            }
            _ => Err((404, "notFound", "Not Found".into())),
        }
    }
}

impl Default for Google {
    fn default() -> Self {
        Self::new()
    }
}

fn key_of(rrset: &Value) -> (String, String) {
    ["name", "type"].map(|it| rrset[it].as_str().unwrap_or_default().to_owned()).into()
}

/// The official client writes it as a string.
fn ttl_of(rrset: &Value) -> Option<i32> {
    rrset["ttl"].to_string().trim_matches('"').parse().ok()
}

fn values_of(rrset: &Value) -> Vec<String> {
    serde_json::from_value(rrset["rrdatas"].clone()).unwrap_or_default()
}

fn page(kind: &str, field: &str, items: Vec<Value>, size: usize, query: &Parameters) -> Value {
    let token = query.get("pageToken");
    let start = token.map_or(0, |it| it.strip_prefix("a+b/=").unwrap().parse().unwrap());
    let mut reply = json!({"kind": format!("dns#{kind}ListResponse")});
    if start + size < items.len() {
        reply["nextPageToken"] = format!("a+b/={}", start + size).into();
    }
    reply[field] = items.into_iter().skip(start).take(size).collect();
    reply
}

/// The sets after all of a change.
fn changed(mut sets: Sets, zone: &str, change: &Value) -> Result<Sets, Refusal> {
    let all = |field: &str| change[field].as_array().into_iter().flatten().enumerate();
    for (index, rrset) in all("deletions") {
        let place = format!("'entity.change.deletions[{index}]'");
        let Some(old) = sets.remove(&key_of(rrset)) else {
            return Err((404, "notFound", format!("The {place} resource does not exist.")));
        };
        if ttl_of(&old) != ttl_of(rrset) || sorted(values_of(&old)) != sorted(values_of(rrset)) {
            return Err((412, "conditionNotMet", format!("Precondition not met for {place}")));
        }
    }
    for (index, rrset) in all("additions") {
        let place = format!("'entity.change.additions[{index}]'");
        let ((name, rtype), values) = (key_of(rrset), values_of(rrset));
        let is_valid = |value: &String| match &*rtype {
            "A" => value.parse::<Ipv4Addr>().is_ok(),
            "CNAME" | "MX" | "NS" | "PTR" | "SRV" => value.ends_with('.'),
            _ => true,
        };
        let is_within = name == zone || name.ends_with(&format!(".{zone}"));
        if !is_within
            || ttl_of(rrset).is_none()
            || values.is_empty()
            || !values.iter().all(is_valid)
        {
            return Err((400, "invalid", format!("Invalid value for {place}")));
        }
        let stored = json!({
            "kind": "dns#resourceRecordSet", "name": name, "type": rtype, "ttl": ttl_of(rrset), "rrdatas": values,
        });
        if sets.insert(key_of(rrset), stored).is_some() {
            return Err((409, "alreadyExists", format!("The resource {place} already exists")));
        }
        let types: Vec<&str> = sets.keys().filter(|key| key.0 == name).map(|key| &*key.1).collect();
        if types.len() > 1 && types.contains(&"CNAME") {
            let message = format!("{place} is invalid: a name has either one CNAME or other types");
            return Err((400, "cnameResourceRecordSetConflict", message));
        }
    }
    Ok(sets)
}

fn refused((status, reason, message): Refusal) -> Answer {
    let errors = json!([{"message": message, "domain": "global", "reason": reason}]);
    Answer::json(status, &json!({"error": {"code": status, "message": message, "errors": errors}}))
}

#[async_trait]
impl Service for Google {
    async fn answer(&self, _: &str, call: &Call) -> Answer {
        if call.path == "/token" {
            return self.log_in(call);
        }
        self.reply(call).map_or_else(refused, |body| Answer::json(200, &body))
    }

    fn is_write(&self, call: &Call) -> bool {
        call.path.ends_with("/changes")
    }

    /// `token`, `managedZones`, `rrsets` or `changes`.
    fn name(&self, call: &Call) -> String {
        call.path.rsplit('/').next().unwrap_or_default().to_owned()
    }

    fn throttled(&self, seconds: Option<u32>) -> Answer {
        refused((403, "rateLimitExceeded", "Rate Limit Exceeded".into())).retry_after(seconds)
    }
}

#[async_trait]
impl Vendor for Front<Google> {
    fn binding(&self) -> Binding {
        let url = self.url();
        Binding {
            settings: json!({"service_account": Google::ACCOUNT, "endpoint": url, "login_endpoint": url}),
            ..Binding::at(&url, "google", &[("key", self.key())])
        }
    }

    fn wrong_binding(&self) -> Binding {
        self.binding().with_credential("key", &login::new_key())
    }

    fn zone(&self) -> &str {
        "example.com"
    }

    fn front(&self) -> &dyn AnyFront {
        self
    }

    async fn insert_with_extras(&self, _: &str, _: &str) -> bool {
        false
    }

    async fn extras(&self, _: &str) -> String {
        String::new()
    }

    async fn addresses(&self, name: &str, _: &str) -> Vec<String> {
        let key = (format!("{name}."), "A".to_owned());
        sorted(lock(&self.zones)["outer"].get(&key).map(values_of).unwrap_or_default())
    }

    async fn meddle(&self, name: &str, rtype: &str, content: &str) {
        self.put(
            json!({"name": format!("{name}."), "type": rtype, "ttl": 300, "rrdatas": [content]}),
        );
    }
}
