//! A fake of DNS steering and the clusters, with three sites. The site `east` has a line and a master.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use portolan_consensus::Member;
use portolan_types::Message;
use tokio::sync::Barrier;
use tokio_util::sync::CancellationToken;

use super::*;

#[derive(Default)]
pub(super) struct Twin {
    moves: Mutex<Vec<String>>,
    pub(super) down: Mutex<Vec<&'static str>>,
    /// The number of sites beside the three.
    pub(super) more_sites: Mutex<usize>,
    /// If set, each forecast that a user has asked for waits here.
    pub(super) meeting: Mutex<Option<Arc<Barrier>>>,
    pub(super) risks: Mutex<Vec<Risk>>,
    pub(super) ttl: Mutex<Duration>,
    /// If set, the fake cluster fails with this error when asked to move its master to another site.
    pub(super) obstacle: Mutex<Option<fn() -> SitesError>>,
}

impl Twin {
    /// The moves that the fake DNS steering and clusters have made since the last call.
    pub(super) fn moves(&self) -> Vec<String> {
        std::mem::take(&mut self.moves.lock())
    }
}

#[async_trait]
impl Traffic for Twin {
    fn through(self: Arc<Self>, _: &Member) -> Arc<dyn Traffic> {
        self
    }

    async fn sites(&self) -> Result<Vec<TrafficSite>, SitesError> {
        let site = |name: &str| TrafficSite {
            name: name.into(),
            is_healthy: !self.down.lock().contains(&name),
            ..Default::default()
        };
        let more = (0..*self.more_sites.lock()).map(|it| site(&format!("x{it:04}")));
        Ok(["east", "north", "west"].map(site).into_iter().chain(more).collect())
    }

    async fn forecast(
        &self,
        scenario: &Scenario,
        _: &QuorumForecast,
        _: &DataForecast,
        effort: Effort,
    ) -> Result<TrafficForecast, SitesError> {
        let meeting = self.meeting.lock().clone().filter(|_| effort > Effort::Routine);
        if let Some(meeting) = meeting {
            meeting.wait().await;
        }
        let risks = if scenario.site == "east" { self.risks.lock().clone() } else { vec![] };
        Ok(TrafficForecast {
            lines: vec![LineMove { line: "CT".into(), ..Default::default() }],
            risks,
            ..Default::default()
        })
    }

    async fn layout(&self) -> Result<Arc<Layout>, SitesError> {
        Ok(Arc::default())
    }

    async fn try_out(&self, _: &[&Trial], _: Effort) -> Vec<Finding> {
        vec![]
    }

    async fn spares(&self, _: &[LineMove]) -> Result<Vec<Need>, SitesError> {
        Ok(vec![])
    }

    async fn lingering(&self, _: &str) -> Result<Duration, SitesError> {
        Ok(Duration::ZERO)
    }

    async fn move_lines(&self, scenario: &Scenario) -> Result<(), SitesError> {
        self.moves.lock().push(format!("lines: {}", scenario.change));
        Ok(())
    }

    async fn verify(&self, _: &Scenario, _: Services, _: bool) -> Result<Duration, SitesError> {
        Ok(std::mem::take(&mut self.ttl.lock()))
    }

    async fn differences(&self, expected: &[LineMove]) -> Result<Vec<Message>, SitesError> {
        Ok(expected.iter().map(|it| Message::verbatim(format!("{} differs", it.line))).collect())
    }

    async fn followers(&self) -> Result<BTreeMap<ClusterName, Followers>, SitesError> {
        Ok(BTreeMap::new())
    }

    async fn follow(&self, _: &DataSites) -> Result<(), SitesError> {
        Ok(())
    }
}

#[async_trait]
impl Data for Twin {
    fn through(self: Arc<Self>, _: &Member) -> Arc<dyn Data> {
        self
    }

    async fn nodes(&self) -> Result<BTreeMap<String, Vec<SiteNode>>, SitesError> {
        Ok(BTreeMap::new())
    }

    async fn locate(&self, _: &AddressBook) -> Result<(), SitesError> {
        Ok(())
    }

    async fn try_out(&self, _: &[&Trial], _: Effort) -> Vec<Finding> {
        vec![]
    }

    async fn watch_writes(&self, _: &Scenario, _: &(dyn Fn(Stall) + Send + Sync)) {}

    async fn forecast(
        &self,
        _: &Scenario,
        _: &QuorumForecast,
        _: &AddressBook,
        _: Effort,
    ) -> Result<DataForecast, SitesError> {
        Ok(DataForecast::default())
    }

    async fn move_masters(&self, scenario: &Scenario, _: bool, _: &CancellationToken) -> Handovers {
        if let Some(obstacle) =
            self.obstacle.lock().filter(|_| scenario.change != SiteChange::Return)
        {
            return Handovers { stalls: vec![], errors: vec![obstacle()] };
        }
        self.moves.lock().push(format!("masters: {}", scenario.change));
        let stalls = [(0, 40), (1, 70), (2, 10)].map(|(shard, duration_ms)| Stall {
            cluster: "ns/c".into(),
            shard,
            duration_ms,
        });
        Handovers { stalls: stalls.into(), errors: vec![] }
    }

    async fn verify(&self, _: &Scenario, _: bool) -> Result<(), SitesError> {
        Ok(())
    }

    async fn differences(&self, _: &[MasterMove], _: u64) -> Result<Vec<Message>, SitesError> {
        Ok(vec![])
    }

    async fn follow(&self, _: &BTreeMap<ClusterName, Followers>) -> Result<DataSites, SitesError> {
        Ok(DataSites::new())
    }

    async fn join_followers(&self, _: &str, _: &Followers) -> Handovers {
        Handovers::default()
    }
}
