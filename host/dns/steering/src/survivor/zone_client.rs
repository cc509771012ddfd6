//! Reads and writes a zone while the group has no quorum. It touches only the sites' heartbeat TXT records and the
//! address records of the lines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::Consistency::Stale;
use portolan_dns::{
    Change, DnsProvider as _, DomainName, LineCode, Outcome, ProviderError, RecordData, RecordKey,
    RecordSet, RecordType, RecordValue, SetId, ZoneName, canonical, observe,
};
use portolan_quota::Priority;
use portolan_steering_store::{Scope, SteeringError};
use portolan_survivor::{
    CallResult, LineKey, ProtocolPlan, Quorum, RecordOwner, SiteName, ZoneReading,
};
use portolan_types::message;
use tokio::sync::watch;
use tokio::time::timeout;

use super::SurvivorSupervisor;
use super::local_state::monotonic_ms;
use super::own_checks::OwnChecks;
use super::plans::SurvivorPlan;
use crate::connections::{ProviderCalls, Ticket};

/// The TTL of the sites' heartbeat TXT records. They are read through the provider's API, so it only has to be a TTL
/// that every provider accepts. Seconds.
const VALUE_TTL: u32 = 600;
/// Up to this many names are read one by one. With more names, the whole zone is read.
const NAMES_ONE_BY_ONE: usize = 6;

/// Reads and writes one zone at its provider, for failover without a quorum.
pub(super) struct ZoneClient {
    supervisor: Arc<SurvivorSupervisor>,
    zone: ZoneName,
    me: SiteName,
    /// How long one call of the provider may take.
    deadline: Duration,
    /// The record sets of the last read, without those that were written since.
    sets: Mutex<BTreeMap<RecordKey, RecordSet>>,
}

/// A zone's configuration for failover without a quorum, which says which records to read and how to interpret them.
pub(super) struct CurrentPlans {
    pub(super) zone_plan: Arc<SurvivorPlan>,
    pub(super) plan: Arc<ProtocolPlan>,
}

impl ZoneClient {
    pub(super) fn new(
        supervisor: Arc<SurvivorSupervisor>,
        zone: ZoneName,
        me: SiteName,
        deadline: Duration,
    ) -> Self {
        Self { supervisor, zone, me, deadline, sets: Mutex::default() }
    }

    /// Reads the sites' heartbeat TXT records and the lines' address records. Nothing comes from a cache: all are
    /// requested after this call begins.
    pub(super) async fn read(&self, reading: &CurrentPlans) -> Result<ZoneReading, SteeringError> {
        let calls = self.connect().await?;
        let mut names: BTreeSet<DomainName> =
            reading.plan.sites().map(|site| reading.plan.value_name(site)).collect();
        let records = reading.zone_plan.records.values();
        names.extend(records.map(|record| record.name.clone()));
        // Clear the cached record sets first, so that a write during the read does not use a stale set.
        self.sets.lock().clear();
        let read = self.read_names(&calls, &names).await;
        let mut sets = read.map_err(|error| calls.failed("read", error))?;
        calls.line_map().add_aliases(&mut sets);
        let zone = zone_of(reading, &sets);
        *self.sets.lock() = sets;
        Ok(zone)
    }

    async fn read_names(
        &self,
        calls: &ProviderCalls,
        names: &BTreeSet<DomainName>,
    ) -> Result<BTreeMap<RecordKey, RecordSet>, ProviderError> {
        if names.len() > NAMES_ONE_BY_ONE {
            let whole = calls.observe(&self.zone, &Scope::Zone).await?;
            return Ok(whole.sets);
        }
        let mut sets = BTreeMap::new();
        for name in names {
            sets.extend(self.read_name(calls, name).await?);
        }
        Ok(sets)
    }

    async fn read_name(
        &self,
        calls: &ProviderCalls,
        name: &DomainName,
    ) -> Result<BTreeMap<RecordKey, RecordSet>, ProviderError> {
        let read = observe(calls, &self.zone, Some(name), calls.max_pages);
        let read = timeout(self.deadline, read).await;
        let read = read.map_err(|_| {
            ProviderError::Transient(message!("dns-no-answer-on", "no answer on {name}"))
        })?;
        Ok(read?.sets)
    }

    /// Sets the heartbeat TXT record of this member's site to `text`, replacing all other texts at that name. `None`
    /// removes the record.
    pub(super) async fn set_value(
        &self,
        name: &DomainName,
        text: Option<&str>,
        not_after_ms: u64,
    ) -> CallResult {
        let Ok(calls) = self.connect().await else {
            return CallResult::NotDone;
        };
        let key = value_key(name);
        let before = self.sets.lock().remove(&key);
        let before = match before {
            Some(before) => Some(before),
            // The record set was written since it was last read, so read it again: a change must name the set's current
            // state at the provider.
            None => match self.read_name(&calls, name).await {
                Ok(mut sets) => sets.remove(&key),
                Err(error) => return self.not_done("read", &error),
            },
        };
        let after =
            text.map(|text| with_values(&key, before.as_ref(), VALUE_TTL, vec![quoted(text)]));
        if before.is_none() && after.is_none() {
            return CallResult::Done;
        }
        let change = Change { key, before, after };
        self.send(&calls, &[change], not_after_ms, || true).await
    }

    /// Points the DNS records of these ISP lines to this member's site. `lines` gives the site that each line's record
    /// is expected to point to now. A record is changed only if it still does.
    pub(super) async fn point(
        &self,
        reading: &CurrentPlans,
        lines: &BTreeMap<LineKey, SiteName>,
        not_after_ms: u64,
        quorum: &watch::Receiver<Quorum>,
    ) -> CallResult {
        let Ok(calls) = self.connect().await else {
            return CallResult::NotDone;
        };
        let plan = &reading.zone_plan;
        let changes: Vec<Change> = {
            let mut sets = self.sets.lock();
            let due = lines.iter().filter_map(|(line, from)| {
                let key = plan.records.get(line)?;
                let before = sets.remove(key)?;
                let stands = owner(plan, line, Some(&before)) == RecordOwner::Site(from.clone());
                let after = stands.then(|| self.pointed(plan, line, &before))??;
                Some(Change { key: before.key.clone(), before: Some(before), after: Some(after) })
            });
            due.collect()
        };
        if changes.is_empty() {
            return CallResult::NotDone;
        }
        for change in &changes {
            tracing::warn!(zone = %self.zone, key = %change.key, site = %self.me,
                "the group has no quorum: this site takes the line");
        }
        let alone = || *quorum.borrow() == Quorum::Lost;
        self.send(&calls, &changes, not_after_ms, alone).await
    }

    /// Builds an ISP line's record set with the addresses of this site. Dead addresses are left out, unless all are
    /// dead.
    fn pointed(
        &self,
        plan: &SurvivorPlan,
        line: &LineKey,
        before: &RecordSet,
    ) -> Option<RecordSet> {
        let mine = plan.addresses.get(&(self.me.clone(), line.family))?;
        let down = OwnChecks::of(&self.supervisor).down(&self.me, line);
        let values = match mine.is_subset(&down) {
            true => mine.iter().cloned().collect(),
            false => mine.difference(&down).cloned().collect(),
        };
        let ttl = plan.ttls.get(line).map(|ttl| ttl.seconds());
        let ttl = ttl.unwrap_or(before.data.ttl).max(before.data.ttl);
        Some(with_values(&before.key, Some(before), ttl, values))
    }

    /// Waits for the rate limit, then sends the record changes to the DNS provider. Sends nothing if the deadline
    /// `not_after_ms` has passed by then, or if `still` returns false. `still` is the caller's precondition, such as
    /// "the quorum is still lost".
    async fn send(
        &self,
        calls: &ProviderCalls,
        changes: &[Change],
        not_after_ms: u64,
        still: impl Fn() -> bool,
    ) -> CallResult {
        if let Err(error) = calls.queue.turn().await {
            return self.not_done("apply", &error);
        }
        if monotonic_ms() > not_after_ms || !still() {
            return CallResult::NotDone;
        }
        let sent = calls.apply_at_once(&self.zone, changes);
        match timeout(self.deadline, sent).await {
            Err(_) | Ok(Err(ProviderError::UnknownOutcome(_))) => CallResult::Unknown,
            Ok(Err(error)) => self.not_done("apply", &error),
            Ok(Ok(results)) => together(results.iter().map(|result| match result {
                Ok(Outcome::Applied | Outcome::Already) => CallResult::Done,
                Ok(Outcome::Stale) => CallResult::NotDone,
                Err(ProviderError::UnknownOutcome(_)) => CallResult::Unknown,
                Err(error) => self.not_done("apply", error),
            })),
        }
    }

    fn not_done(&self, call: &str, error: &ProviderError) -> CallResult {
        tracing::warn!(zone = %self.zone, call, %error, "survivor mode: the provider refuses");
        CallResult::NotDone
    }

    /// How long a change may take to become visible at the provider.
    pub(super) async fn settle(&self) -> Result<Duration, SteeringError> {
        let calls = self.connect().await?;
        let caps = calls.describe().await;
        let caps = caps.map_err(|error| calls.failed("describe", error))?;
        Ok(caps.settle)
    }

    async fn connect(&self) -> Result<ProviderCalls, SteeringError> {
        let connections = &self.supervisor.connections;
        let (name, binding) = connections.binding_of(&self.zone, Stale).await?;
        let calls = connections.connect(&name, &binding)?;
        match calls.is_remote() {
            true => Ok(calls.with_ticket(Ticket::of(Priority::Failover))),
            false => Err(SteeringError::needs_the_group(&self.zone)),
        }
    }
}

/// Combines the results of several changes into one. If they differ, the result is `Unknown`.
fn together(answers: impl Iterator<Item = CallResult>) -> CallResult {
    let answers: Vec<CallResult> = answers.collect();
    match answers.first() {
        Some(first) if answers.iter().all(|answer| answer == first) => *first,
        Some(_) => CallResult::Unknown,
        None => CallResult::NotDone,
    }
}

fn value_key(name: &DomainName) -> RecordKey {
    RecordKey {
        name: name.clone(),
        rtype: RecordType::txt(),
        line: LineCode::default_line(),
        set_id: SetId::none(),
    }
}

/// Quotes the text of a site's heartbeat as the content of a TXT record. The text never has a character that needs
/// escaping.
fn quoted(text: &str) -> String {
    let quoted = format!("\"{text}\"");
    canonical(&RecordType::txt(), &quoted).unwrap_or(quoted)
}

fn unquoted(content: &str) -> Option<String> {
    let text = content.strip_prefix('"')?.strip_suffix('"')?;
    (!text.contains('"')).then(|| text.to_owned())
}

fn with_values(
    key: &RecordKey,
    before: Option<&RecordSet>,
    ttl: u32,
    contents: Vec<String>,
) -> RecordSet {
    let data = RecordData { ttl, values: contents.into_iter().map(RecordValue::plain).collect() };
    match before {
        Some(before) => RecordSet { data, ..before.clone() },
        None => RecordSet::desired(key.clone(), data),
    }
}

/// Converts record sets read from the provider into the input for failover without a quorum: each site's heartbeat
/// texts, and the site that each ISP line points to.
fn zone_of(reading: &CurrentPlans, sets: &BTreeMap<RecordKey, RecordSet>) -> ZoneReading {
    let values = reading.plan.sites().map(|site| {
        let set = sets.get(&value_key(&reading.plan.value_name(site)));
        let values = set.into_iter().flat_map(|set| &set.data.values);
        let texts = values.filter_map(|value| unquoted(&value.content));
        (site.clone(), texts.collect())
    });
    let plan = &reading.zone_plan;
    let owners = reading.plan.lines().map(|rule| {
        let set = plan.records.get(&rule.key).and_then(|key| sets.get(key));
        (rule.key.clone(), owner(plan, &rule.key, set))
    });
    ZoneReading { values: values.collect(), owners: owners.collect(), provider_time: None }
}

fn owner(plan: &SurvivorPlan, line: &LineKey, set: Option<&RecordSet>) -> RecordOwner {
    let Some(set) = set else {
        return RecordOwner::Other;
    };
    let values = &set.data.values;
    if values.iter().any(|value| !value.enabled) {
        return RecordOwner::Other;
    }
    let contents = values.iter().map(|value| value.content.clone()).collect();
    let site = plan.site_at(line.family, &contents);
    site.map_or(RecordOwner::Other, |site| RecordOwner::Site(site.clone()))
}
