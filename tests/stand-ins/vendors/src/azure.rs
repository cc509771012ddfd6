//! A stand-in for Azure DNS (version 2018-05-01) and for the login of an application.
//!
//! Paths, fields, conditions, statuses of success and the size of a page are from the client `azure-mgmt-dns`; the form
//! of the login is from `azure-identity`. The errors `Conflict`, `BadRequest` and `ParentResourceNotFound` are as users
//! of external-dns, DNSControl and Terraform report them. All other errors and the form of `nextLink` are guesses.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use hyper::Method;
use serde_json::{Value, json};

use crate::front::{Answer, Call, Front, Service};
use crate::text::{escape, parameters, relative, sorted, unescape};
use crate::tokens::Tokens;
use crate::trouble::{AnyFront, lock};
use crate::vendor::{Binding, Vendor};

const TENANT: &str = "11111111-1111-4111-8111-111111111111";
const CLIENT: &str = "22222222-2222-4222-8222-222222222222";
const SUBSCRIPTION: &str = "33333333-3333-4333-8333-333333333333";
/// With characters that a form must escape.
const SECRET: &str = "Ab8Q~not+a&real=secret%41";
const SETS_PER_PAGE: usize = 100;
/// Small, so that every list of zones has pages.
const ZONES_PER_PAGE: usize = 2;
/// Resource group and name. Tests change the last.
const ZONES: [(&str, &str); 3] =
    [("old", "example.net"), ("new", "example.net"), ("dns", "example.com")];

/// The zone's place in [`ZONES`], the relative name, the type.
type Key = (usize, String, String);

/// A subscription with zones, and an application.
#[derive(Default)]
pub struct Azure {
    tokens: Tokens,
    revision: AtomicU64,
    sets: Mutex<BTreeMap<Key, Value>>,
    /// What somebody else writes right before the next write arrives.
    rival: Mutex<Option<(Key, Value)>>,
    /// What lists show in place of `sets`.
    listed: Mutex<Option<BTreeMap<Key, Value>>>,
}

impl Azure {
    /// Makes all access tokens so far invalid.
    pub fn revoke_tokens(&self) {
        self.tokens.revoke();
    }

    /// Has lists show no later write. The service documents that they lag.
    pub fn freeze_lists(&self) {
        *lock(&self.listed) = Some(lock(&self.sets).clone());
    }

    /// Puts a record set into `example.com`, without the API and unchecked.
    pub fn put(&self, name: &str, rtype: &str, properties: Value) {
        self.store(key_of(name, rtype), properties);
    }

    /// The same, but right before the next write.
    pub fn put_before_next_write(&self, name: &str, rtype: &str, properties: Value) {
        *lock(&self.rival) = Some((key_of(name, rtype), properties));
    }

    fn properties(&self, name: &str, rtype: &str) -> Value {
        let sets = lock(&self.sets);
        let set = sets.get(&key_of(name, rtype));
        set.map(|set| set["properties"].clone()).unwrap_or_default()
    }

    fn store(&self, key: Key, mut properties: Value) -> Value {
        let (zone, name, rtype) = &key;
        properties["provisioningState"] = "Succeeded".into();
        if properties["targetResource"].is_null() {
            properties["targetResource"] = json!({});
        }
        let set = json!({
            "id": format!("{}/{rtype}/{name}", id_of(*zone)),
            "name": name,
            "type": format!("Microsoft.Network/dnszones/{rtype}"),
            "etag": format!("00000000-0000-4000-8000-{:012x}", self.revision.fetch_add(1, Ordering::Relaxed)),
            "properties": properties,
        });
        lock(&self.sets).insert(key, set.clone());
        set
    }

    fn log_in(&self, call: &Call) -> Answer {
        let form = parameters(str::from_utf8(&call.body).unwrap());
        let field = |name: &str| form.get(name).map_or("", String::as_str);
        let is_form = call.header("content-type") == "application/x-www-form-urlencoded";
        let (status, code, description) = if call.path != format!("/{TENANT}/oauth2/v2.0/token") {
            (400, "invalid_request", "AADSTS90002: Tenant not found.")
        } else if !is_form || field("grant_type") != "client_credentials" {
            (400, "unsupported_grant_type", "AADSTS70003: Unsupported grant type.")
        } else if (field("client_id"), field("client_secret")) != (CLIENT, SECRET) {
            (401, "invalid_client", "AADSTS7000215: Invalid client secret provided.")
        } else if field("scope") != "https://management.azure.com/.default" {
            (400, "invalid_resource", "AADSTS500011: The resource principal was not found.")
        } else {
            let token = self.tokens.issue("eyJ0eXAi.");
            return Answer::json(
                200,
                &json!({"token_type": "Bearer", "expires_in": 3599, "access_token": token}),
            );
        };
        Answer::json(status, &json!({"error": code, "error_description": description}))
    }

    fn manage(&self, authority: &str, call: &Call) -> Answer {
        if !self.tokens.admit(call) {
            return of_manager(401, "InvalidAuthenticationToken", "The access token is invalid.");
        }
        if parameters(&call.query).get("api-version").is_none_or(|it| it != "2018-05-01") {
            return of_manager(400, "InvalidApiVersionParameter", "The api-version is invalid.");
        }
        let segments: Vec<String> = call.path.split('/').skip(1).map(unescape).collect();
        let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
        let (group, rest) = match segments.as_slice() {
            ["subscriptions", SUBSCRIPTION, "providers", "Microsoft.Network", "dnszones"] => {
                (None, &[][..])
            }
            [
                "subscriptions",
                SUBSCRIPTION,
                "resourceGroups",
                group,
                "providers",
                "Microsoft.Network",
                "dnsZones",
                rest @ ..,
            ] => (Some(*group), rest),
            _ => {
                return of_manager(
                    404,
                    "SubscriptionNotFound",
                    "The subscription could not be found.",
                );
            }
        };
        let mut zones = (0..ZONES.len()).filter(|&zone| group.is_none_or(|it| it == ZONES[zone].0));
        let [name, rest @ ..] = rest else {
            let shown = |zone: usize| json!({"id": id_of(zone), "name": ZONES[zone].1, "location": "global", "properties": {"zoneType": "Public"}});
            return page(authority, call, zones.map(shown), ZONES_PER_PAGE);
        };
        match (zones.find(|&zone| ZONES[zone].1 == *name), rest) {
            (Some(zone), ["recordsets"]) => {
                let (sets, listed) = (lock(&self.sets), lock(&self.listed));
                let sets = listed.as_ref().unwrap_or(&sets).iter().filter(|(key, _)| key.0 == zone);
                page(authority, call, sets.map(|(_, set)| set.clone()), SETS_PER_PAGE)
            }
            (Some(zone), [rtype, name]) => {
                self.record_set(call, (zone, (*name).into(), (*rtype).into()))
            }
            _ => {
                of_manager(404, "ParentResourceNotFound", "The parent resource could not be found.")
            }
        }
    }

    fn record_set(&self, call: &Call, key: Key) -> Answer {
        if let Some((key, properties)) = lock(&self.rival).take_if(|_| self.is_write(call)) {
            self.store(key, properties);
        }
        let existing = lock(&self.sets).get(&key).cloned();
        let etag = existing.as_ref().and_then(|set| set["etag"].as_str());
        let expected = call.header("if-match");
        if (!expected.is_empty() && Some(expected) != etag)
            || (call.header("if-none-match") == "*" && etag.is_some())
        {
            return of_service(412, "PreconditionFailed", "The record set has been modified.");
        }
        match (&call.method, existing) {
            (&Method::GET, Some(set)) => Answer::json(200, &set),
            (&Method::GET, None) => {
                of_service(404, "NotFound", "The resource record does not exist.")
            }
            (&Method::DELETE, existing) => {
                lock(&self.sets).remove(&key);
                Answer::new(existing.map_or(204, |_| 200), "application/json", "")
            }
            (&Method::PUT, existing) => {
                let body: Value = serde_json::from_slice(&call.body).unwrap();
                if !is_valid(&key.2, &body["properties"]) {
                    return of_service(400, "BadRequest", "The record set is invalid.");
                }
                let clashes = |other: &Key| {
                    (other.0, &other.1) == (key.0, &key.1)
                        && (other.2 == "CNAME") != (key.2 == "CNAME")
                };
                if lock(&self.sets).keys().any(clashes) {
                    let message = "The CNAME record could not be created because another record with the same name already exists in this zone.";
                    return of_service(409, "Conflict", message);
                }
                Answer::json(
                    existing.map_or(201, |_| 200),
                    &self.store(key, body["properties"].clone()),
                )
            }
            _ => of_service(405, "MethodNotAllowed", "The method is not allowed."),
        }
    }
}

fn key_of(name: &str, rtype: &str) -> Key {
    (2, relative(name, ZONES[2].1).into(), rtype.into())
}

fn id_of(zone: usize) -> String {
    let (group, name) = ZONES[zone];
    format!(
        "/subscriptions/{SUBSCRIPTION}/resourceGroups/{group}/providers/Microsoft.Network/dnszones/{name}"
    )
}

fn is_valid(rtype: &str, properties: &Value) -> bool {
    let records = match rtype {
        "CNAME" => vec![properties["CNAMERecord"].clone()],
        "CAA" => Vec::from_iter(properties["caaRecords"].as_array().into_iter().flatten().cloned()),
        _ => properties[format!("{rtype}Records")].as_array().cloned().unwrap_or_default(),
    };
    let fits = |record: &Value| {
        let has = |numbers: &[&str], texts: &[&str]| {
            numbers.iter().all(|it| record[it].is_u64())
                && texts.iter().all(|it| record[it].is_string())
        };
        match rtype {
            "A" => record["ipv4Address"].as_str().is_some_and(|it| it.parse::<Ipv4Addr>().is_ok()),
            "AAAA" => has(&[], &["ipv6Address"]),
            "CAA" => has(&["flags"], &["tag", "value"]),
            "CNAME" => has(&[], &["cname"]),
            "MX" => has(&["preference"], &["exchange"]),
            "NS" => has(&[], &["nsdname"]),
            "PTR" => has(&[], &["ptrdname"]),
            "SRV" => has(&["priority", "weight", "port"], &["target"]),
            "TXT" => record["value"].is_array(),
            _ => false,
        }
    };
    properties["TTL"].as_u64().is_some_and(|ttl| ttl > 0) && records.iter().all(fits)
}

fn page(authority: &str, call: &Call, items: impl Iterator<Item = Value>, size: usize) -> Answer {
    let query = parameters(&call.query);
    let start = query.get("$skipToken").map_or(0, |it| it.trim_end_matches('=').parse().unwrap());
    let mut items = items.skip(start);
    let mut reply = json!({"value": Vec::from_iter(items.by_ref().take(size))});
    if items.next().is_some() {
        let token = escape(&format!("{}==", start + size));
        reply["nextLink"] =
            format!("http://{authority}{}?api-version=2018-05-01&$skipToken={token}", call.path)
                .into();
    }
    Answer::json(200, &reply)
}

/// An error of the Resource Manager.
fn of_manager(status: u16, code: &str, message: &str) -> Answer {
    Answer::json(status, &json!({"error": {"code": code, "message": message}}))
}

/// An error of the DNS service behind it.
fn of_service(status: u16, code: &str, message: &str) -> Answer {
    Answer::json(status, &json!({"code": code, "message": message}))
}

fn is_login(call: &Call) -> bool {
    call.method == Method::POST
}

#[async_trait]
impl Service for Azure {
    async fn answer(&self, authority: &str, call: &Call) -> Answer {
        match is_login(call) {
            true => self.log_in(call),
            false => self.manage(authority, call),
        }
    }

    fn is_write(&self, call: &Call) -> bool {
        call.method != Method::GET && !is_login(call)
    }

    /// `token`, or the method.
    fn name(&self, call: &Call) -> String {
        match is_login(call) {
            true => "token".to_owned(),
            false => call.method.to_string(),
        }
    }

    fn throttled(&self, seconds: Option<u32>) -> Answer {
        of_manager(429, "TooManyRequests", "The request is being throttled.").retry_after(seconds)
    }
}

#[async_trait]
impl Vendor for Front<Azure> {
    fn binding(&self) -> Binding {
        let url = self.url();
        Binding {
            settings: json!({
                "tenant_id": TENANT, "client_id": CLIENT, "subscription_id": SUBSCRIPTION,
                "endpoint": url, "login_endpoint": url,
            }),
            ..Binding::at(&url, "azure", &[("client-secret", SECRET)])
        }
    }

    fn wrong_binding(&self) -> Binding {
        self.binding().with_credential("client-secret", "Ab8Q~another-secret")
    }

    fn zone(&self) -> &str {
        ZONES[2].1
    }

    fn front(&self) -> &dyn AnyFront {
        self
    }

    async fn insert_with_extras(&self, name: &str, address: &str) -> bool {
        let records = json!([{"ipv4Address": address}]);
        self.put(name, "A", json!({"TTL": 300, "ARecords": records, "metadata": {"owner": "web"}}));
        true
    }

    async fn extras(&self, name: &str) -> String {
        self.properties(name, "A")["metadata"].to_string()
    }

    async fn addresses(&self, name: &str, _: &str) -> Vec<String> {
        let properties = self.properties(name, "A");
        let records = properties["ARecords"].as_array().into_iter().flatten();
        sorted(records.map(|it| it["ipv4Address"].as_str().unwrap().to_owned()))
    }

    async fn meddle(&self, name: &str, rtype: &str, content: &str) {
        assert_eq!(rtype, "A", "only addresses can be meddled with here");
        self.put(name, rtype, json!({"TTL": 300, "ARecords": [{"ipv4Address": content}]}));
    }
}
