//! Forecasts and plans, through the API.

use serde_json::{Value, json};

use super::{Site, TwoSites};
use crate::wait::eventually;

impl TwoSites {
    /// Waits until a site can be lost without a risk, and returns that forecast.
    pub async fn can_lose(&self, site: Site) -> Value {
        let path = format!("sites/{}/check", site.code());
        self.until("the site can be lost", &path, |it| it["risks"] == json!([])).await
    }

    /// Waits until the group has noticed that a site is up, or that it is down.
    pub async fn is_healthy(&self, site: Site, is_healthy: bool) {
        let path = format!("sites/{}", site.code());
        self.until("the site's health is known", &path, |it| it["is_healthy"] == is_healthy).await;
    }

    /// Proposes a plan to `evacuate` a site or to `return` it, until that has no risk. Returns its id.
    pub async fn propose(&self, site: Site, direction: &str, request: &Value) -> u64 {
        let path = format!("sites/{}/{direction}", site.code());
        eventually("a plan has no risk", async || {
            let plan = self.request("POST", &path, &request.to_string()).await;
            let risks = &plan["forecast"]["risks"];
            plan["id"].as_u64().filter(|_| *risks == json!([])).ok_or(risks.to_string())
        })
        .await
    }

    /// Acts on a plan: `apply`, `approve` and so on.
    pub async fn act(&self, id: u64, action: &str) {
        self.request("POST", &format!("site-plans/{id}/{action}"), "").await;
    }

    /// A plan. It must not have failed.
    pub async fn plan(&self, id: u64) -> Value {
        let plan = self.get(&format!("site-plans/{id}")).await;
        let has_failed =
            matches!(plan["state"].as_str(), Some("failed" | "refused" | "rolled-back"));
        assert!(!has_failed, "{}\n{:#}", plan["reason"], plan["report"]);
        plan
    }

    /// Waits until a plan is in a state, and returns it.
    pub async fn plan_is(&self, id: u64, state: &str) -> Value {
        eventually(&format!("plan {id} is {state}"), async || match self.plan(id).await {
            plan if plan["state"] == state => Ok(plan),
            plan => Err(plan["steps"].to_string()),
        })
        .await
    }
}
