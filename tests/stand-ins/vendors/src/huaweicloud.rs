//! A stand-in for Huawei Cloud DNS, its public zones and their record sets with lines (API version 2.1).
//!
//! A write is answered while the set is still in one of its pending states, in which it can be read but not
//! written again. There is no clock: each incoming request, whatever it is, moves the sets on.

mod api;
mod rules;
mod signature;
mod state;

use std::sync::{Mutex, MutexGuard};

use async_trait::async_trait;
use serde_json::json;

use crate::front::{Answer, Call, Front, Service};
use crate::text::sorted;
use crate::trouble::{AnyFront, lock};
use crate::vendor::{Binding, Vendor};

pub use state::HuaweiSet;
use state::{Refusal, State};

/// The zone of [`Vendor::zone`].
const ZONE: &str = "example.com";
/// The account's keys.
const ACCESS_KEY: &str = "HPUATESTACCESSKEY";
const SECRET_KEY: &str = "huawei-test-secret";

/// An account of Huawei Cloud.
pub struct Huawei {
    state: Mutex<State>,
}

impl Huawei {
    /// An account with the public zones `example.com` and `example.net`, and the private `example.org`.
    pub fn new() -> Self {
        let mut state = State::new();
        state.add_zone(ZONE, "public");
        state.add_zone("example.net", "public");
        state.add_zone("example.org", "private");
        Self { state: Mutex::new(state) }
    }

    /// Adds a public zone.
    pub fn add_zone(&self, name: &str) {
        self.state().add_zone(name, "public");
    }

    /// Sets the status of `example.com`: `ACTIVE`, `DISABLE`, `FREEZE`, …, as the vendor's SDK lists them.
    pub fn set_status(&self, status: &'static str) {
        self.state().zones[0].status = status;
    }

    /// Moves `example.com` to an enterprise project.
    pub fn move_to_project(&self, id: &'static str) {
        self.state().zones[0].enterprise_project = id;
    }

    /// From now on it refuses `all_granted_eps`, which the vendor documents only for its other services.
    pub fn refuse_all_granted(&self) {
        self.state().knows_all_granted = false;
    }

    /// After how many requests more a set has left its pending state; 1 at first.
    pub fn changes_take(&self, requests: u64) {
        self.state().lag = requests;
    }

    /// Whether the account's user may see its own lines; so it is at first.
    pub fn show_own_lines(&self, show: bool) {
        self.state().shows_own_lines = show;
    }

    /// The record sets of all zones in the order in which they were added, without those that the
    /// service made itself.
    pub fn sets(&self) -> Vec<HuaweiSet> {
        let state = self.state();
        let sets = state.sets.iter().filter(|set| !set.system);
        sets.cloned().collect()
    }

    /// Adds a record set, without the API, and returns its id.
    pub fn insert(&self, set: HuaweiSet) -> String {
        self.state().add(set)
    }

    /// Changes a record set, without the API.
    pub fn edit(&self, id: &str, edit: impl FnOnce(&mut HuaweiSet)) {
        edit(self.state().set(id).expect("a record set with this id"));
    }

    /// Removes a record set, without the API.
    pub fn remove(&self, id: &str) {
        self.state().sets.retain(|set| set.id != id);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

impl Default for Huawei {
    fn default() -> Self {
        Self::new()
    }
}

#[async_trait]
impl Service for Huawei {
    async fn answer(&self, authority: &str, call: &Call) -> Answer {
        let mut state = self.state();
        state.move_on();
        let request = format!("req-{}", state.requests);
        let answered = match signature::check(call, authority, ACCESS_KEY, SECRET_KEY) {
            Ok(()) => api::answer(&mut state, call),
            Err(reason) => {
                let message = format!("Incorrect IAM authentication information: {reason}");
                let body = json!({
                    "error_code": "APIGW.0301", "error_msg": message, "request_id": request,
                });
                return Answer::json(401, &body);
            }
        };
        let answer = match answered {
            Ok((status, body)) => Answer::json(status, &body),
            Err(Refusal { status, code, message }) => {
                Answer::json(status, &json!({ "code": code, "message": message }))
            }
        };
        answer.header("x-request-id", &request)
    }

    fn name(&self, call: &Call) -> String {
        let path = state::shorten(&call.path);
        format!("{} {path}", call.method)
    }

    /// The answer of the gateway, which can say for how long, or of the service.
    fn throttled(&self, seconds: Option<u32>) -> Answer {
        match seconds {
            Some(seconds) => {
                let body = json!({
                    "error_code": "APIGW.0308", "request_id": "req-throttled",
                    "error_msg": "The throttling threshold has been reached: policy user over ratelimit",
                });
                Answer::json(429, &body).header("retry-after", &seconds.to_string())
            }
            None => {
                let message = "Request forbidden by flow control.";
                Answer::json(403, &json!({ "code": "DNS.0014", "message": message }))
            }
        }
    }
}

#[async_trait]
impl Vendor for Front<Huawei> {
    fn binding(&self) -> Binding {
        let credentials = [("access-key", ACCESS_KEY), ("secret-key", SECRET_KEY)];
        Binding::at(&self.url(), "huaweicloud", &credentials)
    }

    fn wrong_binding(&self) -> Binding {
        self.binding().with_credential("secret-key", "wrong")
    }

    fn zone(&self) -> &str {
        ZONE
    }

    fn front(&self) -> &dyn AnyFront {
        self
    }

    async fn insert_with_extras(&self, name: &str, address: &str) -> bool {
        let set = HuaweiSet {
            description: "rack 7".to_owned(),
            weight: Some(7),
            tags: vec![("team".to_owned(), "web".to_owned())],
            ..HuaweiSet::new(name, "A", &[address])
        };
        self.insert(set);
        true
    }

    async fn extras(&self, name: &str) -> String {
        let sets = self.sets();
        let of_name = sets.iter().filter(|set| set.name == format!("{name}."));
        of_name
            .map(|set| format!("{} {:?} {:?}\n", set.description, set.weight, set.tags))
            .collect()
    }

    fn line(&self) -> Option<&'static str> {
        Some("CT")
    }

    async fn addresses(&self, name: &str, line: &str) -> Vec<String> {
        let (name, line) = match line {
            "CT" => (format!("{name}."), "Dianxin"),
            "default" => (format!("{name}."), "default_view"),
            own => (format!("{name}."), own),
        };
        let sets = self.sets().into_iter();
        let of_line = sets.filter(|set| set.name == name && set.rtype == "A" && set.line == line);
        sorted(of_line.flat_map(|set| set.records))
    }

    async fn meddle(&self, name: &str, rtype: &str, content: &str) {
        let sets = self.sets();
        let set = sets.iter().find(|set| {
            set.name == format!("{name}.") && set.rtype == rtype && set.line == "default_view"
        });
        let id = &set.expect("a record set to meddle with").id;
        let content = content.to_owned();
        self.edit(id, |set| set.records = vec![content]);
    }
}
