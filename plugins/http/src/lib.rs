//! Portolan site resource for anything whose instances have three URLs: status, readiness and activate.

use portolan_plugin::Host;
use portolan_plugin::http::{Method, Request, Response};
use portolan_plugin::resource::{
    Assessment, Failure, Finding, Instance, Order, Outcome, Role, Scenario, SiteResource, host_of,
    silence,
};
use serde::Deserialize;
use serde_json::json;

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_resource!(ThreeUrls);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ThreeUrls {
    instances: Vec<String>,
    status: String,
    readiness: String,
    activate: String,
    lossless: bool,
    fences: bool,
    recovery_ms: Option<u32>,
}

/// The optional fields of a JSON response from an instance's status URL.
#[derive(Default, Deserialize)]
struct Details {
    active: Option<bool>,
    healthy: Option<bool>,
    site: Option<String>,
    lag: Option<u64>,
}

fn name_of(base: &str) -> &str {
    base.split_once("://").map_or(base, |it| it.1).trim_end_matches('/')
}

fn request(host: &dyn Host, method: Method, base: &str, path: &str) -> Request {
    let request = Request::new(method, format!("{}{path}", base.trim_end_matches('/')));
    match host.holds("authorization") {
        true => request.header("authorization", "{{authorization}}"),
        false => request,
    }
}

/// Sends a GET request to an instance. The inner error says why the instance did not answer.
fn get(host: &dyn Host, base: &str, path: &str) -> Result<Result<Response, String>, Failure> {
    let answer = request(host, Method::Get, base, path).exchange(host);
    answer.map(Ok).or_else(|error| silence(error).map(Err))
}

fn complaint(path: &str, response: &Response) -> String {
    response.error(path, &response.text()).text().to_owned()
}

impl ThreeUrls {
    fn base(&self, name: &str) -> Result<&str, Failure> {
        let found = self.instances.iter().find(|it| name_of(it) == name);
        found
            .map(String::as_str)
            .ok_or_else(|| Failure::Permanent(format!("{name} is not in the setting `instances`")))
    }

    fn instance(&self, host: &dyn Host, base: &str) -> Result<Instance, Failure> {
        let unknown = |note| Instance::unknown(name_of(base), Some(host_of(base)), note);
        let response = match get(host, base, &self.status)? {
            Ok(it) if it.is_success() || matches!(it.status(), 429 | 503) => it,
            Ok(it) => return Ok(unknown(complaint(&self.status, &it))),
            Err(reason) => return Ok(unknown(reason)),
        };
        // Report a field of the wrong type as an unknown state. Ignoring it could make a standby look active.
        let details = match response.json::<serde_json::Map<_, _>>(&self.status) {
            Ok(fields) => match serde_json::from_value::<Details>(fields.into()) {
                Ok(details) => details,
                Err(error) => return Ok(unknown(format!("{}: {error}", self.status))),
            },
            Err(_) => Details::default(),
        };
        let is_active = response.is_success() && details.active != Some(false);
        let healthy = details.healthy != Some(false);
        Ok(Instance {
            site: details.site.filter(|it| !it.is_empty()),
            role: if is_active { Role::Active } else { Role::Standby },
            healthy,
            lag: details.lag,
            ..unknown(if healthy {
                String::new()
            } else {
                "it says that it is not healthy".to_owned()
            })
        })
    }
}

impl SiteResource for ThreeUrls {
    fn observe(&self, host: &dyn Host) -> Result<Vec<Instance>, Failure> {
        self.instances.iter().map(|base| self.instance(host, base)).collect()
    }

    fn readiness(&self, host: &dyn Host, scenario: &Scenario) -> Result<Assessment, Failure> {
        let (name, base) = (&scenario.target, self.base(&scenario.target)?);
        let is_active = self.instance(host, base)?.role == Role::Active;
        let checked = match is_active {
            true => Ok(format!("{name} is active")),
            false => {
                get(host, base, &self.readiness)?.and_then(|response| match response.is_success() {
                    true => Ok(format!("{name} says that it can take over")),
                    false => Err(format!(
                        "{name} cannot take over: {}",
                        complaint(&self.readiness, &response)
                    )),
                })
            }
        };
        let is_loss = scenario.lost_site.is_some() || !scenario.lost.is_empty();
        Ok(Assessment {
            findings: vec![Finding::of("readiness", checked)],
            may_lose_data: !is_active && (is_loss || !self.lossless),
            fences: self.fences,
            recovery_ms: self.recovery_ms,
        })
    }

    fn move_to(&self, host: &dyn Host, order: &Order) -> Result<Outcome, Failure> {
        let (base, all) = (self.base(&order.target)?, self.observe(host)?);
        let active =
            Vec::from_iter(all.iter().filter(|it| it.role == Role::Active).map(|it| &it.name));
        if active == [&order.target] {
            return Ok(Outcome { may_lose_data: false });
        }
        let may_lose_data = !self.lossless || active.len() != 1;
        if may_lose_data && !order.may_lose_data {
            return Err(match self.lossless {
                true => Failure::Transient(format!(
                    "{} instances are active, so none can hand over",
                    active.len()
                )),
                false => Failure::Permanent(
                    "the setting `lossless` is false, so a move may lose data".to_owned(),
                ),
            });
        }
        let body = json!({"target": order.target, "from": active.first(), "fence": order.fence, "may_lose_data": order.may_lose_data});
        let request = request(host, Method::Post, base, &self.activate)
            .header("portolan-fence", order.fence.to_string());
        let response = request.json(&body).send(host)?;
        match response.is_success() {
            true => Ok(Outcome { may_lose_data }),
            false => Err(response.error(&self.activate, &response.text()).into()),
        }
    }
}
