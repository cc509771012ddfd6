//! The demand and load figures that operators report for steering policies. They are stored apart from the DNS
//! service's document, so a report is one small write. It does not revalidate the service, call a provider, or enter
//! the change history.

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::Space;
use portolan_consensus::documents::until_settled;
use portolan_dns::ServiceName;
use portolan_lines::{FigureReport, Figures, Service, service_lines};
use portolan_steering_store::{
    SteeringError, SteeringSnapshot, delete_if, keys, put_if, revision_of,
};
use portolan_types::{Revision, message, now_ms};

use crate::policies::lookup::Policies;

/// The reported demand and load figures of a service that have not expired at `now_ms`.
pub fn figures(stored: &SteeringSnapshot, service: &Service, now_ms: u64) -> Figures {
    let all = stored.figures.get(service.name.as_str());
    all.map(|it| it.document.at(now_ms)).unwrap_or_default()
}

impl Policies {
    /// Stores reported demand and load figures for a steering policy, and returns all figures of the service that are
    /// in effect. `revision` is the revision that the service must have.
    ///
    /// # Errors
    /// If there is no such service, or it lacks a line or a site of the report.
    pub async fn report(
        &self,
        name: &str,
        report: &FigureReport,
        revision: Option<Revision>,
    ) -> Result<Figures, SteeringError> {
        let name = ServiceName::parse(name).map_err(|why| SteeringError::invalid("name", why))?;
        let store = &self.store;
        until_settled(|| async {
            let service = store.load_service(&name, Linearizable).await?;
            let stored = service.ok_or_else(|| SteeringError::no_service(&name))?;
            if revision.is_some_and(|it| it != stored.modified) {
                let text = message!(
                    "dns-service-changed-meanwhile",
                    "the service {name} was changed meanwhile; try again"
                );
                return Err(SteeringError::Precondition(text));
            }
            let (service, key) = (&stored.document, keys::figures(&name));
            let sites = store.load_sites_of(service, Stale).await?;
            let codes = sites.iter().map(|it| it.code.clone());
            let codes = Vec::from_iter(codes.filter(|code| service.is_regular(code)));
            let current = store.load::<Figures>(&key, Stale).await?;
            let read = revision_of(&current);
            let before = current.map(|it| it.document).unwrap_or_default();
            let after = before.with(report, &service_lines(service, &sites), &codes, now_ms())?;
            if after != before {
                let txn = match after.is_empty() {
                    true => delete_if(key, read),
                    false => put_if(key, read, &after),
                };
                // Require the service to be unchanged, so that a concurrent delete of the service cannot leave its
                // reported figures behind.
                let txn = txn.guard(Space::Steering, keys::service(&name), stored.modified);
                store.commit(txn).await?;
            }
            Ok(after)
        })
        .await
    }
}
