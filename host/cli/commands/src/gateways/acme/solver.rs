//! Adds and removes the TXT values of ACME DNS-01 challenges. Challenges at one name share a record set, and each
//! changes only its own value.

use std::time::Duration;

use clap::Args;
use humantime::parse_duration;
use portolan_api_types::dns::{ActionView, PlanView, is_settled};
use portolan_api_types::record_sets::SetPatch;
use portolan_dns::{LineCode, RecordKey, Ttl, ZoneName};
use tokio::time::{sleep, timeout};

use super::challenge::Challenge;
use crate::gateways::backoff::Backoff;
use crate::gateways::daemon::Daemon;
use crate::gateways::editor::{Editor, within};
use crate::gateways::error::GatewayError;
use crate::gateways::log::log;
use crate::gateways::records::{parse_ttl, zone_of};

#[derive(Debug, Args)]
pub(super) struct SolverOptions {
    /// An ISP line to publish the challenge on; can be repeated
    #[arg(long = "line", value_name = "LINE", value_parser = LineCode::parse, default_value = "default")]
    lines: Vec<LineCode>,
    /// The TTL of a new TXT set
    #[arg(long, value_name = "SECONDS", value_parser = parse_ttl, default_value = "60")]
    ttl: Ttl,
    /// How long to wait for the provider to have the value
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "2m")]
    timeout: Duration,
    /// How long to wait once the provider has the value, so that it reaches all of the zone's name servers
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "0s")]
    delay: Duration,
}

pub(super) struct Solver<D> {
    editor: Editor<D>,
    zones: Vec<ZoneName>,
    options: SolverOptions,
}

/// The state of a challenge's TXT value on its way to the provider.
enum Progress {
    Pending,
    Arrived,
    Refused(String),
    /// Another writer has removed the challenge's TXT value from the desired records.
    Removed,
}

impl<D: Daemon> Solver<D> {
    pub(super) fn new(daemon: D, zones: Vec<ZoneName>, options: SolverOptions) -> Self {
        Self { editor: Editor::new(daemon), zones, options }
    }

    /// Adds the challenge's TXT value, and returns when the provider has it. If the value does not arrive, it is
    /// removed again.
    pub(super) async fn present(&self, challenge: &Challenge) -> Result<(), GatewayError> {
        let zone = zone_of(&challenge.name, &self.zones)?;
        let keys = self.keys(challenge);
        let patch = SetPatch {
            add: vec![challenge.content.clone().into()],
            initial_ttl: Some(self.options.ttl),
            ..SetPatch::default()
        };
        let add = self.editor.patch(zone, &keys, &patch);
        let arrived = match within(self.options.timeout, add).await {
            Ok(()) => self.wait_for_provider(zone, challenge).await,
            // The ACME challenge's TXT value is added to several ISP lines in turn. After a failure, the earlier lines
            // may already have it. So continue to the cleanup.
            Err(error) if keys.len() > 1 => Err(error),
            Err(error) => return Err(error),
        };
        if let Err(error) = arrived {
            if let Err(error) = self.cleanup(challenge).await {
                log(&format!("the value stays desired at {}: {error}", challenge.name));
            }
            return Err(error);
        }
        sleep(self.options.delay).await;
        Ok(())
    }

    /// Removes the challenge's TXT value from the desired records. Does not wait for the leader to remove it from the
    /// provider.
    pub(super) async fn cleanup(&self, challenge: &Challenge) -> Result<(), GatewayError> {
        let zone = zone_of(&challenge.name, &self.zones)?;
        let keys = self.keys(challenge);
        let patch = SetPatch { remove: vec![challenge.content.clone()], ..SetPatch::default() };
        let remove = self.editor.patch(zone, &keys, &patch);
        within(self.options.timeout, remove).await
    }

    fn keys(&self, challenge: &Challenge) -> Vec<RecordKey> {
        let lines = self.options.lines.iter();
        lines.map(|line| challenge.key(line)).collect()
    }

    async fn wait_for_provider(
        &self,
        zone: &ZoneName,
        challenge: &Challenge,
    ) -> Result<(), GatewayError> {
        let name = &challenge.name;
        let mut last_error = None;
        let poll = async {
            let mut backoff = Backoff::new();
            let mut was_refused = false;
            loop {
                backoff.pause().await;
                match self.progress(zone, challenge).await {
                    Ok(Progress::Arrived) => return Ok(()),
                    Ok(Progress::Pending) => (was_refused, last_error) = (false, None),
                    // Ignore the first report that the challenge's TXT record was refused. While the leader is creating
                    // the record set at the provider, the daemon can briefly mistake it for a set that Portolan does
                    // not manage.
                    Ok(Progress::Refused(_)) if !was_refused => was_refused = true,
                    Ok(Progress::Refused(reason)) => return Err(GatewayError::NotWritten(reason)),
                    Ok(Progress::Removed) => {
                        let reason = format!("another writer has removed the value at {name}");
                        return Err(GatewayError::NotWritten(reason));
                    }
                    Err(error) if error.is_transient() => last_error = Some(error.to_string()),
                    Err(error) => return Err(error),
                }
            }
        };
        let after = self.options.timeout;
        timeout(after, poll).await.unwrap_or_else(|_| {
            let cause = last_error.as_deref().unwrap_or("see the daemon's log");
            let reason = format!("the provider does not have the value at {name}: {cause}");
            Err(GatewayError::TimedOut { after, reason })
        })
    }

    async fn progress(
        &self,
        zone: &ZoneName,
        challenge: &Challenge,
    ) -> Result<Progress, GatewayError> {
        let plans = self.editor.daemon.plan(zone).await?.zones;
        let mut progress = Progress::Arrived;
        for key in self.keys(challenge) {
            // Check that the ACME challenge's TXT value is still among the desired records. This must come after the
            // pending changes are read. If another writer has removed the value, the record set can be in sync without
            // it.
            if !self.editor.daemon.has_value(zone, &key, &challenge.content).await? {
                return Ok(Progress::Removed);
            }
            let mut refused = plans.iter().flat_map(|plan| &plan.refused);
            if let Some(refusal) = refused.find(|it| it.key == key) {
                return Ok(Progress::Refused(format!("{key}: {}", refusal.reason)));
            }
            // Every DNS provider of the zone must have the challenge's TXT value, because the certificate authority may
            // query any of them.
            let has_it = |plan: &PlanView| {
                let action = plan.actions.iter().find(|it| it.key == key);
                action.is_some_and(|action| is_at_provider(action, &challenge.content))
            };
            if plans.is_empty() || !plans.iter().all(has_it) {
                progress = Progress::Pending;
            }
        }
        Ok(progress)
    }
}

/// Whether the DNS provider already has the value `content`, judging by the pending change of its record set. `content`
/// must be a desired value of that set.
fn is_at_provider(action: &ActionView, content: &str) -> bool {
    match &action.before {
        Some(existing) => existing.contents().contains(content),
        None => is_settled(action),
    }
}
