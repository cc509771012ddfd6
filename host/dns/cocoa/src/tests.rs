//! Tests that send configurations in CocoaSyncer's format, and check their result and the later responses.

mod pushed;
mod refused;

use std::sync::Arc;

use portolan_consensus::{Member, Options, testing};
use portolan_dns::fixtures::zone;
use portolan_dns::twin::{Twin, Twins};
use portolan_health::{DetectOptions, Detector, ProbeOptions, Prober};
use portolan_steering::{
    NoClusters, Ports, Steering, SteeringError, SteeringOptions, Verifier, VerifyOptions,
};
use portolan_types::Message;
use prometheus::Registry;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::wire::ClusterInfo;

/// How a Go program writes a time that was never set.
const ZERO_TIME: &str = "0001-01-01T00:00:00Z";

fn service() -> Value {
    json!({"serviceName": "测试", "domain": "example.com", "record": "www", "platformProvider": "Ali"})
}

fn node(code: &str, isps: Value, network: &str) -> Value {
    json!({
        "nodeName": format!("Node {code}"), "nodeCode": code,
        "nodeAddress": format!("https://{code}.example.net:44443"), "workMode": "follower",
        "cocoaSecret": format!("secret-of-{code}"), "ISPs": isps, "networkType": network,
        "statusCode": 200, "watchDog": "2023-09-18T22:54:22.0765568+08:00",
        "cocoaManagedService": [service()],
    })
}

/// Builds the `cocoaBasic` JSON object as it is pushed by CocoaSyncer, an earlier DNS failover tool. It has the given
/// nodes, services and DNS accounts. All other fields are empty or zero.
fn pushed(nodes: Value, services: Value, platforms: Value) -> Value {
    json!({
        "apiPort": 0, "nodeName": "", "nodeCode": "", "nodeAddress": "", "workMode": "",
        "cocoaSecret": "", "reverseProxy": false, "otherCocoaSyncer": nodes,
        "cocoaManagedService": services, "cloudPlatformInfo": platforms, "timeout": 0,
        "DataBaseType": "", "Dsn": "", "createdAt": ZERO_TIME, "updatedAt": ZERO_TIME,
        "configImported": false,
    })
}

fn keys() -> Value {
    json!([{"platformProvider": "Ali", "accessKey": "LTAI", "accessSecret": "the-secret"}])
}

fn nodes() -> Value {
    json!([
        node("HK", json!(["default", "OverSea"]), "Both"),
        node("SH", json!(["CT"]), "IPV6"),
        node("BJ", json!(["None"]), "IPV4"),
    ])
}

fn read(basic: Value) -> ClusterInfo {
    serde_json::from_value(basic).unwrap()
}

/// A member with its own store, DNS steering on top of it, and an in-memory DNS provider.
struct Rig {
    steering: Arc<Steering>,
    member: Member,
    _data: TempDir,
}

/// A test setup in which the DNS provider `ali` serves the test zone, and the site `SH` has an address.
async fn rig() -> Rig {
    let rig = Rig::start().await;
    let body = json!({"plugin": "twin", "zones": ["example.com"]});
    rig.steering.catalogue.bindings.put("ali", body, None, false).await.unwrap();
    let site = json!({"lines": ["CT"], "addresses": {"ipv6": ["2400:3200::1"]}});
    rig.steering.catalogue.sites.put("SH", site, None).await.unwrap();
    rig
}

impl Rig {
    async fn start() -> Self {
        let data = tempfile::tempdir().unwrap();
        let member = Member::start(Options {
            advertise: "127.0.0.1:8420".to_owned(),
            ..testing::options(data.path())
        })
        .await
        .unwrap();
        let ports = Ports {
            adopter: Default::default(),
            line_data: portolan_steering::LineData::new(member.clone()),
            providers: Arc::new(Twins(Twin::new(&zone()))),
            clusters: Arc::new(NoClusters),
            prober: Box::new(Prober::new(ProbeOptions::default()).unwrap()),
            detector: Detector::new(DetectOptions::default()).unwrap(),
            verifier: Verifier::on_network(
                member.clone(),
                None,
                VerifyOptions::default(),
                Default::default(),
            ),
            data: data.path().to_owned(),
        };
        let options = SteeringOptions::default();
        let steering = Steering::new(member.clone(), ports, options, &Registry::new()).unwrap();
        Self { steering, member, _data: data }
    }

    /// Starts a rig with a provider binding `main` that serves the zone.
    async fn bound() -> Self {
        let rig = Self::start().await;
        let body = json!({"plugin": "twin", "zones": ["example.com"]});
        let bound = rig.steering.catalogue.bindings.put("main", body, None, false);
        bound.await.unwrap();
        rig
    }

    async fn push(&self, basic: Value) -> Result<Vec<String>, SteeringError> {
        let applied = crate::apply_push(&self.steering, &read(basic)).await;
        applied.map(|applied| applied.left_out.iter().map(Message::to_string).collect())
    }

    async fn answer(&self) -> Value {
        serde_json::to_value(crate::cluster_info(&self.steering).await.unwrap()).unwrap()
    }

    async fn site(&self, code: &str) -> Value {
        serde_json::to_value(self.steering.catalogue.sites.get(code).await.unwrap()).unwrap()
    }
}

fn node_of<'a>(answer: &'a Value, code: &str) -> &'a Value {
    let nodes = answer["otherCocoaSyncer"].as_array().unwrap();
    nodes.iter().find(|node| node["nodeCode"] == code).unwrap()
}
