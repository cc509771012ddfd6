//! Amazon Route 53 as moto simulates it: a server of AWS's API that checks signatures and permissions.
//! `moto/strict.py` adds the checks of record sets that it lacks.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};

use async_trait::async_trait;
use hyper::{HeaderMap, Method};
use serde_json::{Value, json};

use crate::front::{Answer, Call, Front, Relay, Service};
use crate::python::python;
use crate::text::sorted;
use crate::trouble::AnyFront;
use crate::vendor::{Binding, Vendor};

/// The zone to be changed.
const ZONE: &str = "example.com";
/// The identifier of a set that somebody else made.
const FOREIGN_IDENTIFIER: &str = "everyone, by hand";

/// A running moto with the zones `example.com` and `example.net`, and a front before it. Dropping it
/// ends it.
pub struct Moto {
    /// The front before the server. It ends first: until then it may pass requests on.
    pub front: Front<Relay>,
    control: Relay,
    server: Server,
    access_key_id: String,
    secret: String,
    reader: (String, String),
}

/// The server's process.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        // Both fail only where it has been reaped already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Moto {
    /// Starts it on a free port of loopback; the first time ever, moto is fetched.
    pub async fn start() -> Self {
        let home = Path::new(env!("CARGO_MANIFEST_DIR")).join("moto");
        let mut server = python(&home, &["--no-deps"])
            .arg(home.join("serve.py"))
            .args([ZONE, "example.net"])
            // The server ends when this pipe closes, even if the test is killed.
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // It logs each request to stderr.
            .stderr(Stdio::null())
            .spawn()
            .expect("start moto");
        let said = server.stdout.take().expect("its output is piped");
        let server = Server(server);
        let mut line = String::new();
        BufReader::new(said).read_line(&mut line).expect("read what moto says");
        let said: Value = serde_json::from_str(&line).expect("moto says where it listens");
        let text = |value: &Value| value.as_str().expect("text").to_owned();
        let upstream = format!("127.0.0.1:{}", said["port"]);
        Self {
            front: Front::start(Relay::to(upstream.clone()).throttling(throttled())).await,
            control: Relay::to(upstream),
            server,
            access_key_id: text(&said["access_key_id"]),
            secret: text(&said["secret"]),
            reader: (text(&said["reader"]["access_key_id"]), text(&said["reader"]["secret"])),
        }
    }

    /// A binding with a key that may only read.
    pub fn reading_binding(&self) -> Binding {
        let (id, secret) = &self.reader;
        let binding = self.binding().with_credential("access-key-id", id);
        binding.with_credential("secret-access-key", secret)
    }

    /// Puts a record set in a zone, in place of one of its name, type and identifier. `set` has the
    /// fields of the API's `ResourceRecordSet`, with `ResourceRecords` as a list of texts.
    pub async fn insert(&self, zone: &str, set: Value) {
        self.insert_all(zone, vec![set]).await;
    }

    /// The same for many.
    pub async fn insert_all(&self, zone: &str, sets: Vec<Value>) {
        self.order(&json!({ "zone": zone, "put": sets })).await;
    }

    /// Removes the sets of this name and type.
    pub async fn remove(&self, zone: &str, name: &str, rtype: &str) {
        self.order(&json!({ "zone": zone, "remove": [name, rtype] })).await;
    }

    /// Makes more hosted zones and returns the ids of all.
    pub async fn create_zones(&self, names: &[&str], private: bool) -> Vec<String> {
        let ids = self.order(&json!({ "zones": names, "private": private })).await;
        let text = |id: &Value| id.as_str().expect("an id").to_owned();
        ids.iter().map(text).collect()
    }

    /// The zone's record sets but those of NS and SOA at its own name, in the service's order.
    pub async fn sets(&self, zone: &str) -> Vec<Value> {
        let mut sets = self.order(&json!({ "zone": zone })).await;
        let apex = format!("{zone}.");
        sets.retain(|set| {
            set["Name"] != apex.as_str() || (set["Type"] != "NS" && set["Type"] != "SOA")
        });
        sets
    }

    /// The sets of one name, as the service spells it: `\052.example.com.`
    pub async fn sets_of(&self, name: &str) -> Vec<Value> {
        let mut sets = self.sets(ZONE).await;
        sets.retain(|set| set["Name"] == name);
        sets
    }

    /// Past the API and the front.
    async fn order(&self, order: &Value) -> Vec<Value> {
        let mut headers = HeaderMap::new();
        headers.insert("host", "localhost".parse().expect("a header's value"));
        let call = Call {
            method: Method::POST,
            path: "/test-control".to_owned(),
            query: String::new(),
            headers,
            body: order.to_string().into(),
        };
        let answer = self.control.answer("", &call).await;
        assert_eq!(answer.status, 200, "moto refused {order}");
        serde_json::from_slice(&answer.body).expect("a list")
    }

    /// The process id of the server.
    pub fn id(&self) -> u32 {
        self.server.0.id()
    }
}

/// The answer when there are too many requests. Amazon's documentation has no `retry-after`, but a proxy in
/// between may add one.
fn throttled() -> Answer {
    let body = "<?xml version=\"1.0\"?>\n<ErrorResponse xmlns=\"https://route53.amazonaws.com/doc/2013-04-01/\">\
        <Error><Type>Sender</Type><Code>Throttling</Code><Message>Rate exceeded</Message></Error>\
        <RequestId>00000000-0000-0000-0000-000000000000</RequestId></ErrorResponse>";
    Answer::new(400, "text/xml", body)
}

#[async_trait]
impl Vendor for Moto {
    fn binding(&self) -> Binding {
        let credentials =
            [("access-key-id", &*self.access_key_id), ("secret-access-key", &*self.secret)];
        Binding::at(&self.front.url(), "route53", &credentials)
    }

    fn wrong_binding(&self) -> Binding {
        self.binding().with_credential("secret-access-key", "not-the-secret")
    }

    fn zone(&self) -> &str {
        ZONE
    }

    fn front(&self) -> &dyn AnyFront {
        &self.front
    }

    /// A set keeps the identifier that its creator gave it.
    async fn insert_with_extras(&self, name: &str, address: &str) -> bool {
        let set = json!({
            "Name": name, "Type": "A", "TTL": 600, "ResourceRecords": [address],
            "SetIdentifier": FOREIGN_IDENTIFIER, "GeoLocation": { "CountryCode": "*" },
        });
        self.insert(ZONE, set).await;
        true
    }

    async fn extras(&self, name: &str) -> String {
        let sets = self.sets_of(&format!("{name}.")).await;
        let kept = |set: &Value| format!("{} {};", set["SetIdentifier"], set["GeoLocation"]);
        sets.iter().map(kept).collect()
    }

    fn line(&self) -> Option<&'static str> {
        Some("country-CN")
    }

    async fn addresses(&self, name: &str, line: &str) -> Vec<String> {
        let country = if line == "country-CN" { "CN" } else { "*" };
        let sets = self.sets_of(&format!("{name}.")).await.into_iter();
        let of_line = sets.filter(|set| {
            let place = &set["GeoLocation"];
            let is_there = place["CountryCode"] == country || place.is_null() && country == "*";
            set["Type"] == "A" && is_there
        });
        let values = of_line.flat_map(|set| set["ResourceRecords"].as_array().cloned());
        let text = |value: Value| value.as_str().unwrap_or_default().to_owned();
        sorted(values.flatten().map(text))
    }

    async fn meddle(&self, name: &str, rtype: &str, content: &str) {
        let sets = self.sets_of(&format!("{name}.")).await;
        let standing = sets.into_iter().find(|set| {
            let place = &set["GeoLocation"];
            set["Type"] == rtype && (place.is_null() || place["CountryCode"] == "*")
        });
        let fresh = json!({ "Name": name, "Type": rtype, "TTL": 600 });
        let mut set = standing.unwrap_or(fresh);
        set["ResourceRecords"] = json!([content]);
        self.insert(ZONE, set).await;
    }
}
