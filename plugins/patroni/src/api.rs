//! Patroni's REST API.

use portolan_plugin::Host;
use portolan_plugin::credentials::{Part, Word};
use portolan_plugin::http::{Method, PartsRequest, Request, SendError};
use portolan_plugin::resource::{Failure, authority, silence};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

const DAY_SECONDS: u64 = 86_400;

/// A Patroni member from the setting `nodes`, with its answer to `GET /patroni` or the reason why it did not answer.
pub(crate) struct Node<'a> {
    pub(crate) url: &'a str,
    pub(crate) status: Result<Status, String>,
}

/// The live state of one Patroni member, from `GET /patroni`.
#[derive(Deserialize)]
pub(crate) struct Status {
    pub(crate) state: String,
    #[serde(default)]
    pub(crate) role: String,
    pub(crate) patroni: Identity,
    #[serde(default)]
    pub(crate) xlog: Xlog,
    #[serde(default)]
    pub(crate) replication_state: String,
    #[serde(default)]
    pub(crate) replication: Vec<Sender>,
    #[serde(default)]
    pub(crate) tags: Map<String, Value>,
    #[serde(default)]
    pub(crate) pause: bool,
    /// Whether no Patroni member holds the leader lock.
    #[serde(default)]
    pub(crate) cluster_unlocked: bool,
    #[serde(default)]
    pub(crate) sync_standby: bool,
    #[serde(default)]
    pub(crate) quorum_standby: bool,
    pub(crate) database_system_identifier: Option<String>,
    #[serde(default)]
    pub(crate) watchdog_failed: bool,
    pub(crate) timeline: Option<u64>,
    /// When the Patroni member last reached its DCS, in seconds since 1970 by its own clock.
    dcs_last_seen: Option<u64>,
    /// When the Patroni member answered, in seconds since midnight by its own clock.
    #[serde(skip)]
    time_of_day: Option<u64>,
    /// All other fields of the status.
    #[serde(flatten)]
    pub(crate) rest: Map<String, Value>,
}

#[derive(Deserialize)]
pub(crate) struct Identity {
    /// The Patroni member's name. Patroni reports it from 3.2 on; for older releases it is taken from `/cluster`.
    #[serde(default)]
    pub(crate) name: String,
    pub(crate) scope: Option<String>,
}

#[derive(Default, Deserialize)]
pub(crate) struct Xlog {
    location: Option<u64>,
    received_location: Option<u64>,
    pub(crate) replayed_location: Option<u64>,
    pub(crate) paused: Option<bool>,
}

/// A replica, as its primary sees it.
#[derive(Deserialize)]
pub(crate) struct Sender {
    pub(crate) application_name: String,
    pub(crate) state: Option<String>,
    pub(crate) sync_state: Option<String>,
}

/// The answer to `GET /cluster`. It can be out of date, so no position is taken from it.
#[derive(Deserialize)]
pub(crate) struct Cluster {
    pub(crate) members: Vec<Member>,
}

#[derive(Deserialize)]
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) host: Option<String>,
    #[serde(default)]
    pub(crate) api_url: String,
    #[serde(default)]
    pub(crate) role: String,
}

/// The answer to `GET /config`.
#[derive(Deserialize)]
pub(crate) struct Config(pub(crate) Map<String, Value>);

impl Config {
    /// Reads a numeric setting, or returns `default`. Patroni also accepts numbers written as strings.
    pub(crate) fn number(&self, name: &str, default: u64) -> u64 {
        self.0.get(name).and_then(number).unwrap_or(default)
    }

    /// For how many seconds Patroni may count on a member that has gone silent.
    pub(crate) fn lease_s(&self) -> u64 {
        self.number("ttl", 30).saturating_add(self.number("loop_wait", 10))
    }

    pub(crate) fn is_on(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(is_on)
    }
}

/// Whether a tag's value is true as Patroni reads it, with Python's `bool`. The string "false" is therefore true.
pub(crate) fn is_truthy(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(it) => *it,
        Value::Number(it) => it.as_f64() != Some(0.0),
        Value::String(it) => !it.is_empty(),
        Value::Array(it) => !it.is_empty(),
        Value::Object(it) => !it.is_empty(),
    }
}

pub(crate) fn integer(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.trim().parse().ok())
}

fn number(value: &Value) -> Option<u64> {
    integer(value)?.try_into().ok()
}

fn is_on(value: &Value) -> bool {
    let is_off =
        |text: &str| ["", "off", "false", "no", "0"].iter().any(|it| it.eq_ignore_ascii_case(text));
    match value {
        Value::Bool(it) => *it,
        Value::String(text) => !is_off(text),
        other => other.as_u64().is_some_and(|it| it > 0),
    }
}

impl Status {
    pub(crate) fn is_primary(&self) -> bool {
        // Patroni before 4.0 calls the role `master`.
        self.state == "running" && matches!(self.role.as_str(), "primary" | "master")
    }

    pub(crate) fn is_replica(&self) -> bool {
        self.state == "running" && matches!(self.role.as_str(), "replica" | "standby_leader")
    }

    pub(crate) fn is_streaming(&self) -> bool {
        self.replication_state == "streaming"
    }

    /// Whether this Patroni member streams its WAL to the named replica.
    pub(crate) fn streams_to(&self, name: &str) -> bool {
        self.replication
            .iter()
            .any(|it| it.application_name == name && it.state.as_deref() == Some("streaming"))
    }

    /// The member's WAL position: written on a primary, and received or replayed on a replica.
    pub(crate) fn position(&self) -> Option<u64> {
        self.xlog.location.or(self.xlog.received_location.max(self.xlog.replayed_location))
    }

    /// The tag that keeps Patroni from promoting this member, if it has one.
    pub(crate) fn barring_tag(&self) -> Option<String> {
        self.refusal("nofailover", "failover_priority")
    }

    /// Whether Patroni could make this member a synchronous standby.
    pub(crate) fn may_be_synchronous(&self) -> bool {
        self.is_replica()
            && self.is_streaming()
            && self.refusal("nosync", "sync_priority").is_none()
    }

    /// Returns the Patroni tag that disqualifies this member, if any. `switch` names a boolean tag, which disqualifies
    /// if true. If that tag is absent, the tag named by `priority` disqualifies if it is 0 or less.
    fn refusal(&self, switch: &str, priority: &str) -> Option<String> {
        match self.tags.get(switch).filter(|it| !it.is_null()) {
            Some(Value::Bool(true)) => Some(switch.to_owned()),
            Some(value) => is_truthy(value).then(|| format!("{switch}: {value}")),
            None => self
                .tags
                .get(priority)
                .and_then(integer)
                .filter(|it| *it <= 0)
                .map(|it| format!("{priority}: {it}")),
        }
    }

    /// How many seconds ago this Patroni member last reached its DCS.
    pub(crate) fn store_age(&self) -> Option<u64> {
        let age =
            (self.time_of_day? + DAY_SECONDS - self.dcs_last_seen? % DAY_SECONDS) % DAY_SECONDS;
        // The age is computed modulo one day, so a slightly negative age looks like almost a day. Count that as 0. It
        // happens when Patroni contacts its configuration store (DCS) just after writing the response's `Date` header.
        Some(if age + 2 >= DAY_SECONDS { 0 } else { age })
    }
}

impl<'a> Node<'a> {
    pub(crate) fn ask(host: &dyn Host, url: &'a str) -> Result<Self, Failure> {
        let answer = get::<Status>(host, url, "patroni")?;
        let status = answer.map(|(status, time_of_day)| Status { time_of_day, ..status });
        Ok(Self { url, status })
    }

    /// The member's instance name for Portolan: the host and port of its URL. Patroni's own name for it is unknown
    /// while it does not answer.
    pub(crate) fn name(&self) -> &'a str {
        authority(self.url)
    }

    pub(crate) fn get<T: DeserializeOwned>(
        &self,
        host: &dyn Host,
        path: &str,
    ) -> Result<Result<T, String>, Failure> {
        Ok(get(host, self.url, path)?.map(|it| it.0))
    }

    /// Sends a POST request to the Patroni member. Returns the response's status and text.
    pub(crate) fn post(
        &self,
        host: &dyn Host,
        user: &str,
        path: &str,
        body: &Value,
    ) -> Result<(u16, String), SendError> {
        let mut headers = vec![("content-type".to_owned(), vec!["application/json".into()])];
        if host.holds("password") {
            let pair = (Word::Text(user.to_owned()), Word::Credential("password".to_owned()));
            headers
                .push(("authorization".to_owned(), vec!["Basic ".into(), Part::BasicPair(pair)]));
        }
        let (url, body) =
            (vec![Part::Text(at(self.url, path))], vec![Part::Text(body.to_string())]);
        let response =
            host.send_parts(&PartsRequest { method: Method::Post, url, headers, body })?;
        Ok((response.status, String::from_utf8_lossy(&response.body).trim().to_owned()))
    }
}

fn at(url: &str, path: &str) -> String {
    format!("{}/{path}", url.trim_end_matches('/'))
}

/// A parsed response, and the time of day from its `Date` header in seconds since midnight.
type Dated<T> = (T, Option<u64>);

fn get<T: DeserializeOwned>(
    host: &dyn Host,
    url: &str,
    path: &str,
) -> Result<Result<Dated<T>, String>, Failure> {
    let response = match Request::new(Method::Get, at(url, path)).exchange(host) {
        Ok(response) => response,
        Err(error) => return silence(error).map(Err),
    };
    let time_of_day = response.header("date").and_then(|date| {
        let mut parts = date.split(' ').find(|it| it.contains(':'))?.split(':');
        parts.try_fold(0_u64, |sum, part| {
            sum.checked_mul(60)?.checked_add(part.parse::<u8>().ok()?.into())
        })
    });
    Ok(match response.json::<T>(&format!("GET /{path}")) {
        Ok(document) => Ok((document, time_of_day.map(|it| it % DAY_SECONDS))),
        Err(error) if response.is_success() => Err(error.text().to_owned()),
        Err(_) => Err(format!("it answers GET /{path} with the status {}", response.status())),
    })
}
