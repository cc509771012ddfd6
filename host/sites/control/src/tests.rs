//! Tests with the real store and the leader's real work, but with fakes of DNS steering and the clusters.
//! `tests/blackbox/sites.rs` uses the real ones.

mod checks;
mod fixture;
mod hooks;
mod plans;
mod quorum;
mod twin;
mod windows;

use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::testing::start_ready;
use portolan_site_model::*;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio_util::task::AbortOnDropHandle;

use self::twin::Twin;
use crate::{HookCaller, Ports, Sites};

struct Stage {
    sites: Arc<Sites>,
    twin: Arc<Twin>,
    leader: Option<AbortOnDropHandle<()>>,
    _data: tempfile::TempDir,
}

fn parsed<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

async fn eventually<T>(look: impl AsyncFn() -> Option<T>) -> T {
    let found = async {
        loop {
            match look().await {
                Some(found) => return found,
                None => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(90), found).await.unwrap()
}

#[track_caller]
fn assert_refused<T>(result: Result<T, SitesError>, part: &str) {
    let message = result.err().unwrap().to_string();
    assert!(message.contains(part), "{message}");
}

impl Stage {
    async fn new() -> Self {
        let (data, twin) = (tempfile::tempdir().unwrap(), Arc::new(Twin::default()));
        let ports = Ports {
            traffic: twin.clone(),
            data: twin.clone(),
            caller: HookCaller::new(None, Default::default()).unwrap(),
            sentinel_port: None,
            dns_port: None,
            plugins: None,
            adopter: Default::default(),
        };
        let sites = Sites::new(start_ready(data.path()).await, ports, &Default::default()).unwrap();
        let mut stage = Self { sites, twin, leader: None, _data: data };
        stage.lead_anew();
        stage
    }

    /// Simulates a change of leader. Aborts the leader's task wherever it is, and starts a new one that has only the
    /// stored state.
    fn lead_anew(&mut self) {
        self.leader =
            Some(AbortOnDropHandle::new(tokio::spawn(self.sites.clone().run(Default::default()))));
    }

    async fn create(
        &self,
        site: &str,
        direction: Direction,
        request: Value,
    ) -> Result<u64, SitesError> {
        Ok(self.sites.plans.create(site, direction, &parsed(request)).await?.plan.id)
    }

    async fn start(&self, direction: Direction) -> u64 {
        self.create("east", direction, json!({"apply": true})).await.unwrap()
    }

    async fn act(&self, id: u64, action: PlanAction) -> Result<u64, SitesError> {
        Ok(self.sites.plans.act(id, action, None).await?.plan.id)
    }

    async fn until(&self, id: u64, is_so: impl Fn(&Plan) -> bool) -> Plan {
        eventually(async || self.sites.store.plan(id).await.ok().filter(&is_so)).await
    }

    /// Waits until the site's move plan has stopped running, asserts that it is in this state, and returns it.
    async fn ends(&self, id: u64, state: PlanState) -> Plan {
        let plan = self.until(id, |it| it.state != PlanState::Running).await;
        assert_eq!(plan.state, state, "{plan:#?}");
        plan
    }

    async fn evacuation(&self) -> Option<Evacuation> {
        self.sites.status().await.unwrap().evacuation
    }
}
