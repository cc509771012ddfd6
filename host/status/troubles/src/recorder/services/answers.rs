//! Waits, zone by zone, until the name servers answer with the changed DNS records of services.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::Revision;
use portolan_dns::{DomainName, ZoneName};
use portolan_lines::Service;
use portolan_steering::Steering;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The pause before retrying after the check of a zone's answers failed.
const RETRY: Duration = Duration::from_secs(5);

/// A service whose new DNS answer is awaited: its name, its domain name, and the store revision at which its answer
/// changed.
type Asked = (String, DomainName, Revision);

/// The time in milliseconds at which a zone's name servers began to serve a service's changed records. The flag says
/// whether a DNS query confirmed this.
type When = (u64, bool);

#[derive(Default)]
pub(super) struct Answers {
    waiting: BTreeMap<ZoneName, Vec<Asked>>,
    /// One task for each zone, which waits for the name servers to serve the new DNS answers. It returns the zone, the
    /// time at which they did, the services whose new answers are served, and the services that are still waiting.
    tasks: JoinSet<(ZoneName, When, Vec<Asked>, Vec<Asked>)>,
}

impl Answers {
    pub(super) fn add(&mut self, service: &Service, revision: Revision) {
        let asked = service.domain().map(|it| (service.name.to_string(), it, revision));
        self.waiting.entry(service.zone.clone()).or_default().extend(asked);
    }

    /// For each zone with services whose records have changed, starts a task that waits until the name servers give the
    /// new answers.
    pub(super) fn ask(&mut self, steering: &Arc<Steering>) {
        for (zone, asked) in std::mem::take(&mut self.waiting) {
            let steering = Arc::clone(steering);
            self.tasks.spawn(async move {
                let names = BTreeSet::from_iter(asked.iter().map(|it| it.1.clone()));
                let revision = asked.iter().map(|it| it.2).max().unwrap_or(Revision::ZERO);
                let answered = loop {
                    match steering.until_answered(&zone, &names, revision).await {
                        Ok(answered) => break answered,
                        Err(error) => tracing::debug!(%zone, %error, "answers not known"),
                    }
                    sleep(RETRY).await;
                };
                let (others, right) =
                    asked.into_iter().partition(|it| answered.except.contains(&it.1));
                (zone, (answered.at_ms, answered.is_confirmed), right, others)
            });
        }
    }

    /// Returns the services whose changed DNS answers have gone live since the last call. Each comes with the store
    /// revision of the change, and the time at which it went live.
    pub(super) fn take(&mut self) -> Vec<(String, Revision, When)> {
        let mut answered = Vec::new();
        while let Some(ended) = self.tasks.try_join_next() {
            let Ok((zone, when, right, others)) = ended else { continue };
            answered.extend(right.into_iter().map(|(name, _, revision)| (name, revision, when)));
            if !others.is_empty() {
                self.waiting.entry(zone).or_default().extend(others);
            }
        }
        answered
    }
}
