//! A DNS provider for the service in service.py. wit/records.wit says what each function does.

use exports::portolan::records::records::{
    DnsRecord, Facts, Failure, Guest, Objection, Page, Refusal, Service, WeightRange, ZoneRef,
};
use portolan::plugin::http::{self, Method, Request, Response};
use portolan::plugin::settings;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

wit_bindgen::generate!({ world: "records-provider", generate_all });
export!(Provider);

struct Provider;

impl Guest for Provider {
    fn describe() -> Result<Service, Failure> {
        Ok(Service {
            record_types: ["A", "AAAA", "CNAME", "MX", "TXT"].map(String::from).into(),
            min_ttl: 60,
            max_ttl: 86_400,
            lines: Vec::new(),
            needs_default_line: false,
            settle_ms: 0,
            plain_txt: false,
            can_pause: true,
            weights: Some(WeightRange {
                min: 1,
                max: 100,
                implicit: None,
            }),
        })
    }

    fn list_zones() -> Result<Vec<String>, Failure> {
        Ok(get::<ApiZones>("/zones")?.zones)
    }

    /// This becomes `zone.handle`. If your service has ids for zones, look the id up here.
    fn find_zone(name: String) -> Result<String, Failure> {
        Ok(name)
    }

    fn list_records(
        zone: ZoneRef,
        name: Option<String>,
        cursor: Option<String>,
    ) -> Result<Page, Failure> {
        let (name, page) = (name.unwrap_or_default(), cursor.as_deref().unwrap_or("1"));
        let path = format!("/zones/{}/records?name={name}&page={page}", zone.handle);
        let page: ApiPage = get(&path)?;
        Ok(Page {
            records: page.records.into_iter().map(from_api).collect(),
            next: page.next,
            total: None,
        })
    }

    fn check_records(_items: Vec<DnsRecord>) -> Vec<Objection> {
        Vec::new()
    }

    fn add_record(zone: ZoneRef, item: DnsRecord) -> Result<(), Failure> {
        let path = format!("/zones/{}/records", zone.handle);
        call(Method::Post, &path, &to_api(&item)).map(drop)
    }

    fn update_record(zone: ZoneRef, item: DnsRecord) -> Result<(), Failure> {
        let path = format!("/zones/{}/records/{}", zone.handle, item.id);
        call(Method::Put, &path, &to_api(&item)).map(drop)
    }

    fn delete_record(zone: ZoneRef, item: DnsRecord) -> Result<(), Failure> {
        let path = format!("/zones/{}/records/{}", zone.handle, item.id);
        call(Method::Delete, &path, "").map(drop)
    }
}

#[derive(Deserialize)]
struct Settings {
    url: String,
}

#[derive(Deserialize)]
struct ApiZones {
    zones: Vec<String>,
}

#[derive(Deserialize)]
struct ApiPage {
    records: Vec<ApiRecord>,
    next: Option<String>,
}

#[derive(Deserialize)]
struct ApiRecord {
    id: String,
    name: String,
    r#type: String,
    ttl: u32,
    content: String,
    weight: Option<u32>,
    paused: bool,
}

fn from_api(record: ApiRecord) -> DnsRecord {
    DnsRecord {
        id: record.id,
        name: record.name,
        rtype: record.r#type,
        line: "default".into(),
        ttl: record.ttl,
        content: record.content,
        weight: record.weight,
        paused: record.paused,
        attributes: Vec::new(),
        facts: Facts {
            proxied: false,
            resolver_ttl: None,
            restriction: None,
        },
    }
}

fn to_api(item: &DnsRecord) -> String {
    let record = json!({
        "name": item.name, "type": item.rtype, "ttl": item.ttl,
        "content": item.content, "weight": item.weight, "paused": item.paused,
    });
    record.to_string()
}

fn get<T: DeserializeOwned>(path: &str) -> Result<T, Failure> {
    let response = call(Method::Get, path, "")?;
    serde_json::from_slice(&response.body).map_err(|_| refused(response))
}

/// Sends one request, and returns its response if it reports success.
fn call(method: Method, path: &str, body: &str) -> Result<Response, Failure> {
    let settings: Settings = serde_json::from_str(&settings::json())
        .map_err(|error| Failure::Invalid(error.to_string()))?;
    let request = Request {
        method,
        url: settings.url + path,
        headers: vec![
            // The daemon replaces {{token}} with the credential of that name.
            ("authorization".into(), "Bearer {{token}}".into()),
            ("content-type".into(), "application/json".into()),
        ],
        body: body.into(),
    };
    match http::send(&request).map_err(Failure::NoResponse)? {
        response if response.status < 300 => Ok(response),
        response => Err(refused(response)),
    }
}

fn refused(response: Response) -> Failure {
    let mut headers = response.headers.into_iter();
    Failure::Refused(Refusal {
        status: response.status,
        message: String::from_utf8_lossy(&response.body).into(),
        retry_after: headers.find_map(|(name, value)| (name == "retry-after").then_some(value)),
    })
}
