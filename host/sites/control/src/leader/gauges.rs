//! The metrics of sites. Only the leader exports them.

use portolan_consensus::Consistency::Stale;
use portolan_site_model::SitesError;
use prometheus::{IntGaugeVec, Opts, Registry};

use crate::store::{READINESS, SiteStore, StoredReadiness};

pub(crate) struct Gauges {
    risks: IntGaugeVec,
    evacuated: IntGaugeVec,
    plan: IntGaugeVec,
}

impl Gauges {
    pub(crate) fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let gauge = |name: &str, help: &str, labels: &[&str]| {
            let gauge = IntGaugeVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(gauge.clone())).map(|()| gauge)
        };
        Ok(Self {
            risks: gauge(
                "portolan_site_risks",
                "What would not recover if the site died now, or is not proven to.",
                &["site"],
            )?,
            evacuated: gauge(
                "portolan_site_evacuated",
                "Whether the site is out of service.",
                &["site"],
            )?,
            plan: gauge(
                "portolan_site_plan",
                "1 for the plan that has begun and not ended.",
                &["site", "state"],
            )?,
        })
    }

    /// Sets the gauges from the stored state. Always returns `None`, because no timed update is needed.
    pub(super) async fn update(&self, store: &SiteStore) -> Result<Option<u64>, SitesError> {
        let (_, state) = store.state(Stale).await?;
        let (_, readiness) = store.load_or_default::<StoredReadiness>(READINESS, Stale).await?;
        let open = store.plan_if(state.open_plan).await?;
        self.clear();
        for site in readiness.sites.iter().filter(|_| state.evacuation.is_none()) {
            self.risks
                .with_label_values(&[&site.site])
                .set(i64::try_from(site.count).unwrap_or(i64::MAX));
            self.evacuated.with_label_values(&[&site.site]).set(0);
        }
        if let Some(out) = &state.evacuation {
            self.evacuated.with_label_values(&[&out.site]).set(1);
        }
        if let Some(plan) = open {
            self.plan.with_label_values(&[plan.scenario.site, plan.state.to_string()]).set(1);
        }
        Ok(None)
    }

    pub(super) fn clear(&self) {
        for gauge in [&self.risks, &self.evacuated, &self.plan] {
            gauge.reset();
        }
    }
}
