//! A site resource for the manager in manager.py. wit/resource.wit says what each function does.

use exports::portolan::site::control::{
    Assessment, Failure, Finding, Guest, Instance, Order, Outcome, Proof, Role, Scenario,
};
use portolan::plugin::http::{self, Method, Request};
use portolan::plugin::settings;
use serde::Deserialize;

wit_bindgen::generate!({ world: "site-resource", generate_all });
export!(Database);

struct Database;

#[derive(Deserialize)]
struct Settings {
    url: String,
}

#[derive(Deserialize)]
struct Node {
    name: String,
    site: String,
    address: String,
    primary: bool,
    linked: bool,
}

impl Guest for Database {
    fn observe() -> Result<Vec<Instance>, Failure> {
        let nodes: Vec<Node> = serde_json::from_slice(&call(Method::Get, "/nodes")?)
            .map_err(|error| Failure::Transient(format!("the list of nodes: {error}")))?;
        Ok(nodes.into_iter().map(instance).collect())
    }

    fn readiness(scenario: Scenario) -> Result<Assessment, Failure> {
        let target = find(&scenario.target)?;
        let (state, reason) = match target.healthy {
            true => (Proof::Proven, "has the primary's writes"),
            false => (Proof::Failed, "has no link to the primary"),
        };
        Ok(Assessment {
            findings: vec![Finding {
                topic: "replication".to_owned(),
                state,
                reason: format!("{} {reason}", target.name),
            }],
            // The manager hands over without a loss only from a primary that is alive. It replaces
            // no lost one by itself.
            may_lose_data: target.role != Role::Active && !scenario.lost.is_empty(),
            fences: false,
            recovery_ms: None,
        })
    }

    fn move_to(order: Order) -> Result<Outcome, Failure> {
        let (name, may_lose_data) = (find(&order.target)?.name, order.may_lose_data);
        let query = if may_lose_data { "?force" } else { "" };
        call(Method::Post, &format!("/nodes/{name}/promote{query}"))?;
        Ok(Outcome { may_lose_data })
    }
}

fn instance(node: Node) -> Instance {
    let role = match node.primary {
        true => Role::Active,
        false => Role::Standby,
    };
    let note = match node.linked {
        true => "",
        false => "it has no link to the primary",
    };
    Instance {
        name: node.name,
        address: Some(node.address),
        site: Some(node.site),
        role,
        healthy: node.linked,
        lag: None,
        note: note.to_owned(),
    }
}

fn find(name: &str) -> Result<Instance, Failure> {
    let found = Database::observe()?.into_iter().find(|it| it.name == name);
    found.ok_or_else(|| Failure::Permanent(format!("there is no node {name}")))
}

fn call(method: Method, path: &str) -> Result<Vec<u8>, Failure> {
    let settings: Settings = serde_json::from_str(&settings::json())
        .map_err(|error| Failure::Permanent(error.to_string()))?;
    let request = Request {
        method,
        url: settings.url + path,
        // The daemon replaces {{token}} with the credential of that name.
        headers: vec![("authorization".into(), "Bearer {{token}}".into())],
        body: Vec::new(),
    };
    let response = http::send(&request).map_err(Failure::NoResponse)?;
    let text = String::from_utf8_lossy(&response.body);
    let message = format!("the manager answers {}: {text}", response.status);
    match response.status {
        200..300 => Ok(response.body),
        409 | 500.. => Err(Failure::Transient(message)),
        _ => Err(Failure::Permanent(message)),
    }
}
