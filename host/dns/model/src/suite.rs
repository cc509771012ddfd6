//! The conformance suite that every [`DnsProvider`] must pass. It runs on the in-memory provider and on real plugins.

#[cfg(any(test, feature = "testing"))]
mod bench;
mod contents;
mod live;
mod values;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::names::{DomainName, LineCode, RecordType, SetId, ZoneName};
use crate::observe::{Observation, observe};
use crate::provider::{Caps, Change, DnsProvider, Outcome, PerItem, ProviderError};
use crate::record::{RecordData, RecordKey, RecordSet, RecordValue};

#[cfg(any(test, feature = "testing"))]
pub use self::bench::Bench;
pub use self::live::{Place, SUBTREE, remove_leftovers, run_live};

/// The longest wait for a write to become visible. A real DNS service can take longer, but a mock, or a server on this
/// host, shows a write at once.
const SETTLES: Duration = Duration::from_millis(50);

/// A violation of the provider contract that the conformance suite has found.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{step}: {message}")]
pub struct Broken {
    /// What was being checked.
    pub step: &'static str,
    /// What was expected and what happened.
    pub message: String,
}

/// The record contents that a DNS provider declined to store during the conformance suite. Providers are allowed to
/// decline, so the suite's caller decides whether that is expected.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// The contents that the provider refused to hold, each with its type: `TXT "…"`.
    pub refused: Vec<String>,
}

/// Checks `provider` against its contract, in a zone that it can change. Everything happens under the names
/// `suite-…` of that zone, and at the zone's own name with the type TXT. Such records must not exist
/// before, and do not exist afterwards. The error is the first violation.
pub async fn run(provider: &dyn DnsProvider, zone: &ZoneName) -> Result<Report, Broken> {
    check_all(&Suite::of(provider, zone).await?).await
}

async fn check_all(suite: &Suite<'_>) -> Result<Report, Broken> {
    let mut report = Report::default();
    suite.describes_itself().await?;
    suite.lists_the_zone_and_its_lines().await?;
    suite.creates_as_normalized().await?;
    suite.does_nothing_twice().await?;
    suite.updates_in_place_and_notices_stale().await?;
    suite.touches_the_exact_key().await?;
    suite.answers_change_by_change().await?;
    suite.reads_a_large_zone(7, 7).await?;
    suite.adds_and_removes_values().await?;
    suite.changes_the_ttl_alone().await?;
    suite.switches_values_off_if_it_says_so().await?;
    suite.weighs_values_if_it_says_so().await?;
    suite.writes_the_attributes_that_it_declares().await?;
    suite.holds_contents_as_they_are(&mut report).await?;
    suite.knows_all_kinds_of_names().await?;
    suite.lets_no_cname_stand_beside_others().await?;
    suite.says_what_is_not_there().await?;
    suite.deletes_what_is_asked().await?;
    Ok(report)
}

/// Checks that a zone is read completely after adding `sets` record sets to it. This takes as many writes, so it is not
/// a part of [`run`].
pub async fn run_large(
    provider: &dyn DnsProvider,
    zone: &ZoneName,
    sets: usize,
    at_once: usize,
) -> Result<(), Broken> {
    let suite = Suite::of(provider, zone).await?;
    suite.reads_a_large_zone(sets, at_once).await
}

struct Suite<'a> {
    provider: &'a dyn DnsProvider,
    zone: &'a ZoneName,
    caps: Caps,
    /// The longest wait for a write to become visible.
    settles: Duration,
    place: Place,
    /// Called with the step before each write. The suite stops if it returns false.
    may_write: &'a (dyn Fn(&'static str) -> bool + Sync),
}

type Checked = Result<(), Broken>;

impl<'a> Suite<'a> {
    async fn of(provider: &'a dyn DnsProvider, zone: &'a ZoneName) -> Result<Self, Broken> {
        let caps = provider.describe().await;
        Ok(Self {
            provider,
            zone,
            caps: caps.map_err(|error| broken("describe", error))?,
            settles: SETTLES,
            place: Place::Zone,
            may_write: &|_| true,
        })
    }

    async fn describes_itself(&self) -> Checked {
        const STEP: &str = "describes itself";
        let again = self.provider.describe().await;
        let again = again.map_err(|error| broken(STEP, error))?;
        ensure(STEP, again == self.caps, || "two calls of describe differ".to_owned())?;
        ensure(STEP, self.caps.max_values >= 1, || "max-values is 0".to_owned())?;
        ensure(STEP, self.caps.changes_per_call >= 1, || "changes-per-call is 0".to_owned())?;
        for needed in ["A", "TXT"] {
            let known = self.has(needed);
            ensure(STEP, known, || format!("the suite needs {needed} records"))?;
        }
        Ok(())
    }

    async fn lists_the_zone_and_its_lines(&self) -> Checked {
        const STEP: &str = "lists the zone and its lines";
        let mut cursor = None;
        let mut seen = BTreeSet::new();
        loop {
            let page = self.provider.zones(cursor.as_deref()).await;
            let page = page.map_err(|error| broken(STEP, error))?;
            seen.extend(page.zones.into_iter().map(|zone| zone.name));
            match page.next {
                None => break,
                Some(next) if cursor.as_ref() == Some(&next) => {
                    return Err(broken(STEP, "zones answers the same cursor again"));
                }
                next => cursor = next,
            }
        }
        ensure(STEP, seen.contains(self.zone), || {
            format!(
                "The provider does not list the zone {}. It lists: {}.",
                self.zone,
                Vec::from_iter(seen.iter().map(ZoneName::as_str)).join(", ")
            )
        })?;
        let lines = self.provider.lines(self.zone).await;
        let lines = lines.map_err(|error| broken(STEP, error))?;
        let has_default = lines.iter().any(|line| line.code.is_default());
        ensure(STEP, has_default, || "there is no line `default`".to_owned())?;
        let plausible = self.caps.features.lines || lines.len() == 1;
        ensure(STEP, plausible, || "it has lines, but `features` does not list them".to_owned())
    }

    async fn creates_as_normalized(&self) -> Checked {
        const STEP: &str = "creates as normalized";
        for desired in
            [self.a("suite-a", &["192.0.2.1"])?, self.set("suite-a", "TXT", &["\"one two\""])?]
        {
            let existing = self.create(STEP, &desired).await?;
            let twice = self.normal(STEP, &existing).await?;
            ensure(STEP, twice.data == existing.data, || {
                format!("the zone has {}, which normalizes to {}", existing.data, twice.data)
            })?;
        }
        Ok(())
    }

    async fn does_nothing_twice(&self) -> Checked {
        const STEP: &str = "does nothing twice";
        let normal = self.normal_a(STEP, "suite-a", "192.0.2.1").await?;
        let before = self.existing(STEP, &normal.key).await?;
        for before in [None, Some(&before)] {
            let outcome = self.change(STEP, before, Some(&normal)).await?;
            ensure(STEP, outcome == Ok(Outcome::Already), || {
                format!(
                    "The zone was as desired already, and the provider {}. It must report `already`.",
                    did(&outcome)
                )
            })?;
        }
        Ok(())
    }

    async fn updates_in_place_and_notices_stale(&self) -> Checked {
        const STEP: &str = "updates in place and notices stale";
        let key = self.key("suite-a", "A", "default")?;
        let first = self.existing(STEP, &key).await?;
        let second = self.normal_a(STEP, "suite-a", "192.0.2.2").await?;
        self.write(STEP, Some(&first), &second).await?;
        let third = self.normal_a(STEP, "suite-a", "192.0.2.3").await?;
        let late = [
            ("an update", Some(&first), Some(&third)),
            ("a create", None, Some(&third)),
            ("a delete", Some(&first), None),
        ];
        for (what, before, after) in late {
            let outcome = self.change(STEP, before, after).await?;
            ensure(STEP, outcome == Ok(Outcome::Stale), || {
                format!(
                    "Given {what} that rests on an outdated read, the provider {}. It must report `stale`.",
                    did(&outcome)
                )
            })?;
        }
        let read = self.existing(STEP, &key).await?;
        ensure(STEP, read.data == second.data, || format!("the zone has {}", read.data))
    }

    async fn touches_the_exact_key(&self) -> Checked {
        const STEP: &str = "touches the exact key";
        let key = self.key("suite-a", "A", "default")?;
        let mut neighbours = vec![self.key("suite-a", "TXT", "default")?];
        if self.caps.features.lines {
            let lines = self.provider.lines(self.zone).await;
            let lines = lines.map_err(|error| broken(STEP, error))?;
            if let Some(line) = lines.iter().find(|line| !line.code.is_default()) {
                let mut other = self.a("suite-a", &["192.0.2.9"])?;
                other.key.line = line.code.clone();
                let normal = self.normal(STEP, &other).await?;
                self.write(STEP, None, &normal).await?;
                neighbours.push(other.key);
            }
        }
        let mut before = Vec::new();
        for neighbour in &neighbours {
            before.push(self.existing(STEP, neighbour).await?.data);
        }
        let existing = self.existing(STEP, &key).await?;
        let next = self.normal_a(STEP, "suite-a", "192.0.2.4").await?;
        self.write(STEP, Some(&existing), &next).await?;
        for (neighbour, before) in neighbours.iter().zip(before) {
            let after = self.existing(STEP, neighbour).await?.data;
            ensure(STEP, after == before, || format!("{neighbour} became {after}"))?;
        }
        Ok(())
    }

    async fn answers_change_by_change(&self) -> Checked {
        const STEP: &str = "answers change by change";
        if self.caps.features.atomic_zone {
            return Ok(());
        }
        let good = self.normal_a(STEP, "suite-good", "192.0.2.1").await?;
        let bad = self.a("suite-bad", &["not an address"])?;
        // Send one invalid and one valid change in a batch. The plugin may leave validation to the vendor's server, but
        // only the invalid change may fail.
        let changes = [change(None, Some(&bad)), change(None, Some(&good))];
        let results = self.apply(STEP, &changes).await?;
        let [bad_result, good_result] = results.as_slice() else {
            let message = format!("{} answers to 2 changes", results.len());
            return Err(broken(STEP, message));
        };
        ensure(STEP, *good_result == Ok(Outcome::Applied), || {
            format!(
                "Given a good change beside a bad one, the provider {}. It must apply the good one.",
                did(good_result)
            )
        })?;
        let stands = self.read(STEP, &bad.key).await?;
        let refused = bad_result.is_err() && stands.is_none();
        // A provider may also accept the bad value, as the in-memory one does. It must then report the change as
        // applied.
        let accepted = *bad_result == Ok(Outcome::Applied) && stands.is_some();
        ensure(STEP, refused || accepted, || {
            format!(
                "Given a bad address, the provider {}, but the zone has {}.",
                did(bad_result),
                shown(stands.as_ref())
            )
        })?;
        self.clear(STEP, &bad.key).await?;
        self.clear(STEP, &good.key).await
    }

    async fn reads_a_large_zone(&self, sets: usize, at_once: usize) -> Checked {
        const STEP: &str = "reads each set once";
        let mut desired = Vec::new();
        for index in 0..sets {
            desired.push(self.a(&format!("suite-page-{index}"), &["192.0.2.1"])?);
        }
        let desired = self.all_normal(STEP, &desired).await?;
        for some in desired.chunks(at_once) {
            let changes: Vec<Change> = some.iter().map(|set| change(None, Some(set))).collect();
            self.all_applied(STEP, &changes).await?;
        }
        // No separate check is needed for a set that is listed twice or for pagination that loops, because `observe`
        // fails on both.
        let all = self.observe(STEP).await?;
        let mut deletes = Vec::new();
        for set in &desired {
            let read = all.sets.get(&set.key);
            ensure(STEP, read.map(|read| &read.data) == Some(&set.data), || {
                format!(
                    "{} was written as {}, and the whole zone lists {}.",
                    set.key,
                    set.data,
                    shown(read)
                )
            })?;
            deletes.extend(read.map(|read| change(Some(read), None)));
        }
        for some in deletes.chunks(at_once) {
            self.all_applied(STEP, some).await?;
        }
        Ok(())
    }

    async fn deletes_what_is_asked(&self) -> Checked {
        const STEP: &str = "deletes what is asked";
        let is_ours = |set: &RecordSet| self.is_own(&set.key.name);
        let all = self.observe(STEP).await?.sets.into_values();
        let mut existing: Vec<RecordSet> = all.filter(is_ours).rev().collect();
        // Delete the record set on the line `default` after those on other ISP lines, because some providers insist on
        // that.
        existing.sort_by_key(|set| set.key.line.is_default());
        for set in &existing {
            let outcome = self.change(STEP, Some(set), None).await?;
            ensure(STEP, outcome == Ok(Outcome::Applied), || {
                format!("Asked to delete {}, the provider {}.", set.key, did(&outcome))
            })?;
            let gone = self.read(STEP, &set.key).await?;
            ensure(STEP, gone.is_none(), || format!("{} exists after the delete", set.key))?;
            let again = self.change(STEP, Some(set), None).await?;
            let harmless = matches!(again, Ok(Outcome::Already) | Err(ProviderError::NotFound(_)));
            ensure(STEP, harmless, || {
                format!(
                    "Asked to delete {} again, the provider {}. It must report `already`.",
                    set.key,
                    did(&again)
                )
            })?;
        }
        let left = self.observe(STEP).await?;
        let ours = left.sets.into_values().find(is_ours).map(|set| set.key);
        ours.map_or(Ok(()), |key| Err(broken(STEP, format!("{key} is left in the zone."))))
    }

    fn key(&self, name: &str, rtype: &str, line: &str) -> Result<RecordKey, Broken> {
        let fail = |error| broken("names", error);
        Ok(RecordKey {
            name: DomainName::in_zone(&self.place.name(name), self.zone).map_err(fail)?,
            rtype: RecordType::parse(rtype).map_err(fail)?,
            line: LineCode::parse(line).map_err(fail)?,
            set_id: SetId::none(),
        })
    }

    fn a(&self, name: &str, addresses: &[&str]) -> Result<RecordSet, Broken> {
        self.set(name, "A", addresses)
    }

    /// Builds a record set on the line `default`.
    fn set(&self, name: &str, rtype: &str, contents: &[&str]) -> Result<RecordSet, Broken> {
        let key = self.key(name, rtype, "default")?;
        let value = |content: &&str| RecordValue::plain((*content).to_owned());
        let values = contents.iter().map(value).collect();
        Ok(RecordSet::desired(key, RecordData { ttl: 300, values }))
    }

    fn has(&self, rtype: &str) -> bool {
        self.caps.record_types.iter().any(|known| known.is(rtype))
    }

    async fn normal(&self, step: &'static str, set: &RecordSet) -> Result<RecordSet, Broken> {
        let mut normal = self.all_normal(step, std::slice::from_ref(set)).await?;
        // The list is never empty here, because `all_normal` has already checked that the provider returned one result
        // for the one record set.
        normal.pop().ok_or_else(|| broken(step, "no answer"))
    }

    /// A set with one address, in the form in which the provider will store it.
    async fn normal_a(
        &self,
        step: &'static str,
        name: &str,
        address: &str,
    ) -> Result<RecordSet, Broken> {
        self.normal(step, &self.a(name, &[address])?).await
    }

    /// Creates or updates a set, and checks that the change is applied.
    async fn write(&self, step: &'static str, old: Option<&RecordSet>, new: &RecordSet) -> Checked {
        let outcome = self.change(step, old, Some(new)).await?;
        let is_applied = outcome == Ok(Outcome::Applied);
        ensure(step, is_applied, || {
            format!("Asked to write {}, the provider {}.", new.key, did(&outcome))
        })
    }

    /// Normalizes desired sets, and fails if the provider cannot hold one of them.
    async fn all_normal(
        &self,
        step: &'static str,
        sets: &[RecordSet],
    ) -> Result<Vec<RecordSet>, Broken> {
        let answers = self.try_normal(step, sets).await?;
        let normal = sets.iter().zip(answers).map(|(set, answer)| {
            answer.map_err(|error| broken(step, format!("{} is refused: {error}", set.key)))
        });
        normal.collect()
    }

    async fn try_normal(
        &self,
        step: &'static str,
        sets: &[RecordSet],
    ) -> Result<PerItem<RecordSet>, Broken> {
        let answers = self.provider.normalize(self.zone, sets).await;
        let answers = answers.map_err(|error| broken(step, error))?;
        ensure(step, answers.len() == sets.len(), || {
            format!("{} answers to {} sets", answers.len(), sets.len())
        })?;
        for (set, answer) in sets.iter().zip(&answers) {
            let same_key = answer.as_ref().map_or(true, |normal| normal.key == set.key);
            ensure(step, same_key, || {
                format!(
                    "The provider normalized {} to another name, type or line. It must keep the key.",
                    set.key
                )
            })?;
        }
        Ok(answers)
    }

    /// Creates a set, and checks that it reads back as normalized.
    async fn create(&self, step: &'static str, desired: &RecordSet) -> Result<RecordSet, Broken> {
        let normal = self.normal(step, desired).await?;
        self.all_applied(step, &[change(None, Some(&normal))]).await?;
        self.stands(step, &normal).await
    }

    /// Updates the existing set with the same key to `desired`, and checks that it reads back as normalized.
    async fn replace(&self, step: &'static str, desired: &RecordSet) -> Result<RecordSet, Broken> {
        let before = self.existing(step, &desired.key).await?;
        let normal = self.normal(step, desired).await?;
        self.all_applied(step, &[change(Some(&before), Some(&normal))]).await?;
        self.stands(step, &normal).await
    }

    async fn stands(&self, step: &'static str, normal: &RecordSet) -> Result<RecordSet, Broken> {
        let read = self.existing(step, &normal.key).await?;
        ensure(step, read.data == normal.data, || {
            format!("{} was written to {}, and {} read", normal.data, normal.key, read.data)
        })?;
        Ok(read)
    }

    async fn all_applied(&self, step: &'static str, changes: &[Change]) -> Checked {
        for (change, outcome) in changes.iter().zip(self.apply(step, changes).await?) {
            ensure(step, outcome == Ok(Outcome::Applied), || {
                format!("Asked to change {}, the provider {}.", change.key, did(&outcome))
            })?;
        }
        Ok(())
    }

    async fn observe(&self, step: &'static str) -> Result<Observation, Broken> {
        observe(self.provider, self.zone, None, 1_000).await.map_err(|error| broken(step, error))
    }

    /// Reads the set with this key, by querying only its name.
    async fn read(&self, step: &'static str, key: &RecordKey) -> Result<Option<RecordSet>, Broken> {
        let mut cursor = None;
        let mut found = None;
        for _ in 0..1_000 {
            let page = self
                .provider
                .read(self.zone, Some(&key.name), cursor.as_deref())
                .await
                .map_err(|error| broken(step, error))?;
            for set in page.sets {
                ensure(step, set.key.name == key.name, || {
                    format!("asked for {}, it read {}", key.name, set.key)
                })?;
                if set.key == *key {
                    found = Some(set);
                }
            }
            match page.next {
                None => return Ok(found),
                next => cursor = next,
            }
        }
        let message = format!("the pages of {} do not end", key.name);
        Err(broken(step, message))
    }

    async fn existing(&self, step: &'static str, key: &RecordKey) -> Result<RecordSet, Broken> {
        self.read(step, key).await?.ok_or_else(|| broken(step, format!("{key} does not exist")))
    }

    async fn clear(&self, step: &'static str, key: &RecordKey) -> Checked {
        let Some(existing) = self.read(step, key).await? else {
            return Ok(());
        };
        let outcome = self.change(step, Some(&existing), None).await?;
        ensure(step, outcome == Ok(Outcome::Applied), || {
            format!("Asked to delete {key}, the provider {}.", did(&outcome))
        })
    }

    async fn change(
        &self,
        step: &'static str,
        before: Option<&RecordSet>,
        after: Option<&RecordSet>,
    ) -> Result<Result<Outcome, ProviderError>, Broken> {
        let mut results = self.apply(step, &[change(before, after)]).await?;
        match (results.pop(), results.is_empty()) {
            (Some(result), true) => Ok(result),
            _ => Err(broken(step, "not one answer to one change")),
        }
    }

    async fn apply(
        &self,
        step: &'static str,
        changes: &[Change],
    ) -> Result<PerItem<Outcome>, Broken> {
        ensure(step, (self.may_write)(step), || "it was stopped".to_owned())?;
        let results = self.provider.apply(self.zone, changes).await;
        tokio::time::sleep(self.caps.settle.min(self.settles)).await;
        results.map_err(|error| broken(step, error))
    }
}

/// Builds a change. At least one of `before` and `after` must be given; if both are, their keys must be equal.
fn change(before: Option<&RecordSet>, after: Option<&RecordSet>) -> Change {
    let key = after.or(before).map(|set| set.key.clone());
    Change {
        // Every caller passes at least one of `before` and `after`.
        key: key.unwrap_or_else(|| unreachable!("a change without before and after")),
        before: before.cloned(),
        after: after.cloned(),
    }
}

/// What a provider has done with a change, as the end of a sentence about it.
fn did(result: &Result<Outcome, ProviderError>) -> String {
    match result {
        Ok(Outcome::Applied) => "accepted it".to_owned(),
        Ok(Outcome::Already) => "reported that nothing needs to change".to_owned(),
        Ok(Outcome::Stale) => "reported that the set has changed meanwhile".to_owned(),
        Err(error @ ProviderError::Throttled { retry_after: Some(pause), .. }) => {
            format!("answered \"{error}\", and asked for a pause of {pause:?}")
        }
        Err(error) => format!("answered \"{error}\""),
    }
}

fn shown(set: Option<&RecordSet>) -> String {
    set.map_or("no such set".to_owned(), |it| it.data.to_string())
}

fn broken(step: &'static str, message: impl std::fmt::Display) -> Broken {
    Broken { step, message: message.to_string() }
}

fn ensure(step: &'static str, holds: bool, message: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(broken(step, message())) }
}

#[cfg(test)]
mod tests;
