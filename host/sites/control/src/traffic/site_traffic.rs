//! The implementation of the interface `Traffic`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use portolan_consensus::Member;
use portolan_consensus::documents::DocumentError;
use portolan_site_model::{
    ClusterName, DataForecast, DataSites, Effort, Finding, Followers, Layout, LineMove, Need,
    QuorumForecast, Scenario, Services, SitesError, Traffic, TrafficForecast, TrafficSite, Trial,
    address_in,
};
use portolan_steering::{Steering, SteeringError};
use portolan_types::{ErrorKind, Message, ToMessage as _};

use crate::listeners;
use crate::traffic::followers::FollowerCache;
use crate::traffic::forecast::TrafficForecaster;
use crate::traffic::layout::LayoutCache;
use crate::traffic::visits::Visits;
use crate::traffic::{differences, evacuation, followers, provider_trial, sites, spares, verify};

/// DNS steering, as evacuations and forecasts use it.
#[derive(Clone)]
pub struct SiteTraffic {
    steering: Arc<Steering>,
    forecaster: Arc<TrafficForecaster>,
    followers: Arc<FollowerCache>,
    layout: Arc<LayoutCache>,
    visits: Arc<Visits>,
}

impl SiteTraffic {
    /// Creates the interface through which site moves control DNS traffic. It uses this member's DNS steering, which
    /// must be running for ISP lines to move.
    pub fn new(steering: Arc<Steering>) -> Self {
        Self {
            forecaster: Arc::new(TrafficForecaster::new(Arc::clone(&steering))),
            followers: Arc::default(),
            layout: Arc::default(),
            visits: Arc::default(),
            steering,
        }
    }
}

#[async_trait]
impl Traffic for SiteTraffic {
    fn through(self: Arc<Self>, member: &Member) -> Arc<dyn Traffic> {
        Arc::new(Self { steering: Arc::new(self.steering.through(member)), ..Self::clone(&self) })
    }

    async fn sites(&self) -> Result<Vec<TrafficSite>, SitesError> {
        let snapshot = self.steering.store.current_snapshot().await.map_err(sites_error)?;
        Ok(sites::all(&snapshot))
    }

    async fn layout(&self) -> Result<Arc<Layout>, SitesError> {
        let snapshot = self.steering.store.current_snapshot().await.map_err(sites_error)?;
        Ok(self.layout.of(&snapshot, self.steering.member().addresses()))
    }

    async fn try_out(&self, trials: &[&Trial], effort: Effort) -> Vec<Finding> {
        match trials {
            [] => Vec::new(),
            [Trial::Provider { binding, zone, name, .. }] => {
                vec![
                    Box::pin(provider_trial::run(
                        &self.steering,
                        [binding, zone, name].map(String::as_str),
                        effort,
                    ))
                    .await,
                ]
            }
            [Trial::Port { address, zone, .. }] => {
                let is_allowed = self
                    .steering
                    .health
                    .visitor()
                    .zip(address_in(address))
                    .is_some_and(|(visitor, it)| visitor.may_reach(it));
                let is_hidden = listeners::is_loopback(address)
                    && !listeners::is_loopback(self.steering.member().advertise());
                vec![match is_allowed && !is_hidden {
                    true => listeners::try_port(address, zone.as_deref()).await,
                    false => listeners::untriable(address),
                }]
            }
            [Trial::Visit(_), ..] => self.visits.try_out(&self.steering, trials, effort).await,
            checks => {
                let snapshot = self.steering.store.current_snapshot().await;
                spares::try_out(&self.steering, &snapshot.unwrap_or_default(), checks, effort).await
            }
        }
    }

    async fn spares(&self, moves: &[LineMove]) -> Result<Vec<Need>, SitesError> {
        let snapshot = self.steering.store.current_snapshot().await;
        let snapshot = snapshot.map_err(sites_error)?;
        let values = sites::PlaceValues::of(&snapshot, "");
        self.forecaster.spares(&snapshot, &values, moves).await.map_err(sites_error)
    }

    async fn lingering(&self, site: &str) -> Result<Duration, SitesError> {
        verify::lingering(&self.steering, site).await.map_err(sites_error)
    }

    async fn forecast(
        &self,
        scenario: &Scenario,
        quorum: &QuorumForecast,
        data: &DataForecast,
        effort: Effort,
    ) -> Result<TrafficForecast, SitesError> {
        let layout = self.layout().await?;
        let forecast = self.forecaster.forecast(scenario, quorum, data, &layout.book, effort);
        forecast.await.map_err(sites_error)
    }

    async fn move_lines(&self, scenario: &Scenario) -> Result<(), SitesError> {
        evacuation::move_lines(&self.steering, scenario).await.map_err(sites_error)
    }

    async fn verify(
        &self,
        scenario: &Scenario,
        services: Services,
        force: bool,
    ) -> Result<Duration, SitesError> {
        verify::verify(&self.steering, scenario, services, force).await.map_err(sites_error)
    }

    async fn differences(&self, expected: &[LineMove]) -> Result<Vec<Message>, SitesError> {
        differences::find(&self.steering, expected).await.map_err(sites_error)
    }

    async fn followers(&self) -> Result<BTreeMap<ClusterName, Followers>, SitesError> {
        self.followers.get(&self.steering.store).await.map_err(sites_error)
    }

    async fn follow(&self, sites: &DataSites) -> Result<(), SitesError> {
        followers::store_masters(&self.steering, sites).await.map_err(sites_error)
    }
}

fn sites_error(error: SteeringError) -> SitesError {
    match error {
        SteeringError::Store(error) => error.into(),
        SteeringError::Document { key, message } => {
            DocumentError::Unreadable { key, message }.into()
        }
        _ if error.kind() == ErrorKind::Unavailable => SitesError::Unavailable(error.to_message()),
        _ => SitesError::Conflict(error.to_message()),
    }
}
