//! Confirms that clients get the currently desired records: the provider has them, and its name servers answer with
//! them.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_consensus::Consistency::Stale;
use portolan_dns::{ActionKind, DnsProvider as _, DomainName, RecordKey};
use portolan_steering_store::{Scope, SteeringError, ZoneCopy};
use portolan_types::{Message, message};
use portolan_verify::Verdict;
use tokio::time::{Instant, sleep};

use super::ZoneVerifier;
use super::inbox::{ZoneExpectations, expected};
use crate::planner::Survey;

/// How often to check whether the zone's reconcile round has ended.
const ROUND_POLL: Duration = Duration::from_millis(20);
/// The delay before the DNS provider or a name server is queried again, while waiting for changed records to be served.
const RETRY: Duration = Duration::from_millis(500);

/// Whether a record set has one of the types that Portolan writes for services: A, AAAA or CNAME.
pub fn holds_addresses(key: &RecordKey) -> bool {
    ["A", "AAAA", "CNAME"].iter().any(|it| key.rtype.is(it))
}

impl ZoneVerifier {
    /// Waits until one DNS provider of a zone serves the desired records for `names`. Returns how long clients may
    /// still get older answers from caches. If no name server can be queried, the provider's API is checked instead.
    /// One attempt is made even if `deadline` has passed. With `force`, record sets whose change was refused may stay
    /// as they are.
    ///
    /// # Errors
    /// [`SteeringError::Unavailable`], which says what is still unconfirmed, or any error of the provider.
    pub async fn confirm(
        &self,
        copy: &ZoneCopy,
        names: &BTreeSet<DomainName>,
        force: bool,
        deadline: Instant,
    ) -> Result<Duration, SteeringError> {
        let survey = self.read_back(copy, names, force, deadline).await?;
        let sets = survey.observed.sets.values();
        let served = sets.filter(|it| names.contains(&it.key.name) && holds_addresses(&it.key));
        let ttl = Duration::from_secs(served.map(|it| it.client_ttl()).max().unwrap_or(0).into());
        let is_answered =
            survey.is_verified && self.until_answered(&survey, names, deadline).await?;
        Ok(if is_answered { ttl } else { ttl + survey.caps.served_within() })
    }

    /// Waits until the provider has the desired records at `names`. Each attempt reads the store and the provider
    /// afresh, so that no result of an earlier round is taken as current.
    async fn read_back(
        &self,
        copy: &ZoneCopy,
        names: &BTreeSet<DomainName>,
        force: bool,
        deadline: Instant,
    ) -> Result<Survey, SteeringError> {
        // Read several names as a whole zone: each name costs a request, and the whole zone often costs only one.
        let scope = if names.len() == 1 { Scope::Names(names.clone()) } else { Scope::Zone };
        let is_in_work =
            |known: &ZoneExpectations| known.unread.keys().any(|it| names.contains(it));
        loop {
            sleep(ROUND_POLL).await;
            if self.inboxes.peek(copy, is_in_work) && Instant::now() < deadline {
                continue;
            }
            let survey = Box::pin(self.planner.survey(copy, scope.clone(), Stale)).await?;
            match missing(&survey, names, force) {
                Some(why) => pause(why, deadline).await?,
                None => return Ok(survey),
            }
        }
    }

    /// Queries the name servers until no answer is wrong. Returns whether all answers could be verified.
    async fn until_answered(
        &self,
        survey: &Survey,
        names: &BTreeSet<DomainName>,
        deadline: Instant,
    ) -> Result<bool, SteeringError> {
        let (copy, mut all) = (&survey.copy, expected(survey, std::iter::empty()));
        let mut asked = Vec::from_iter(names.iter().filter_map(|name| all.remove(name)));
        let held = self.connections.binding_at(copy, Stale).await?;
        let servers =
            self.find_servers(&copy.zone, &held, !survey.provider.is_remote(), true).await;
        if servers.servers.is_empty() {
            return Ok(false);
        }
        if held.is_mirrored {
            self.accept_unheld(copy, &servers, &mut asked).await?;
        }
        let mut is_verified = true;
        loop {
            let mut reports = self.verifier.verify_now(&servers, &asked).await;
            is_verified &= reports
                .iter()
                .flat_map(|it| &it.lines)
                .all(|it| it.verdict != Verdict::NotVerified);
            reports.retain(|it| it.verdict == Verdict::Wrong);
            let Some(first) = reports.first() else {
                return Ok(is_verified);
            };
            let (name, reason) = (&first.name, first.reason.clone().unwrap_or_default());
            pause(
                message!(
                    "dns-not-answered-desired-yet",
                    "{name} is not answered as desired yet: {reason}"
                ),
                deadline,
            )
            .await?;
            asked.retain(|it| reports.binary_search_by_key(&&it.name, |wrong| &wrong.name).is_ok());
        }
    }
}

/// Describes the first record set at these names that the provider does not have as desired.
fn missing(survey: &Survey, names: &BTreeSet<DomainName>, force: bool) -> Option<Message> {
    let (plan, binding) = (&survey.plan, &survey.origin.binding);
    let open = plan.actions.iter().filter(|it| it.kind != ActionKind::None || it.is_waiting());
    let refused =
        plan.refused.iter().filter(|it| !force && survey.observed.sets.contains_key(&it.key));
    let (key, why) = refused
        .map(|it| (&it.key, it.reason.clone()))
        .chain(survey.permit.pinned.iter().map(|(key, why)| (key, why.clone())))
        .chain(open.map(|it| {
            (
                &it.key,
                message!(
                    "dns-portolan-plan-shows-change",
                    "`portolan dns preview` shows the change"
                ),
            )
        }))
        .find(|(key, _)| names.contains(&key.name) && holds_addresses(key))?;
    Some(message!(
        "dns-provider-not-desired-yet",
        "the provider {binding} does not have {key} as desired yet: {why}"
    ))
}

/// Waits before the next attempt, or fails with `reason` if that attempt would start after `deadline`.
async fn pause(reason: Message, deadline: Instant) -> Result<(), SteeringError> {
    if Instant::now() + RETRY > deadline {
        return Err(SteeringError::Unavailable(reason));
    }
    sleep(RETRY).await;
    Ok(())
}
