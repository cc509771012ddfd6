//! A stand-in for a node of CocoaSyncer, the daemon that the contract `/v1` comes from. It shows its
//! deployment to clients that know its secret, and every answer has HTTP status 200.

use async_trait::async_trait;
use hyper::Method;
use portolan_vendors::{Answer, Call, Front, Service};
use serde_json::{Value, json};

/// A running stand-in on loopback. Dropping it stops it.
pub struct CocoaStub(Front<Deployment>);

struct Deployment {
    secret: String,
    basic: Value,
}

impl CocoaStub {
    /// Starts a node with this secret. It returns `basic` as its `cocoaBasic`.
    pub async fn start(secret: &str, basic: Value) -> Self {
        let secret = secret.to_owned();
        Self(Front::start(Deployment { secret, basic }).await)
    }

    /// `http://127.0.0.1:<port>`.
    pub fn url(&self) -> String {
        self.0.url()
    }
}

#[async_trait]
impl Service for Deployment {
    async fn answer(&self, _: &str, call: &Call) -> Answer {
        let asks = call.method == Method::POST && call.path == "/v1/getClusterInfo";
        let body: Value = serde_json::from_slice(&call.body).unwrap_or_default();
        let answer = if !asks {
            json!({"statusCode": 405, "statusString": "Not Allowed!"})
        } else if body["cocoaSecret"] == self.secret.as_str() {
            json!({"statusCode": 200, "statusString": "MafuMafu~", "cocoaBasic": self.basic})
        } else {
            json!({"statusCode": 401, "statusString": "Unauthorized! You are not Cocoa!"})
        };
        Answer { status: 200, headers: Vec::new(), body: answer.to_string().into() }
    }
}
