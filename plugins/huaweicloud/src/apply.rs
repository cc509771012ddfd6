//! Applies changes: updates in one batch call, and creations and deletions one call at a time.

use std::time::Duration;

use portolan_plugin::{
    Each, Host, Level, Provider,
    dns::{Change, Error, Outcome, RecordSet},
    names::without_dot,
    sets::{RANKS, Standing, concerned, rank, show, standing},
};

use crate::{
    account::{Account, Zone},
    client::Failure,
    huaweicloud::HuaweiCloud,
    plan::{Plan, plan},
    set::{Place, Set, State, place},
};

/// Up to this many names are read one by one. For more, the whole zone is read.
const NAMES_READ_SINGLY: usize = 8;
/// The maximum number of sets in one batch update.
const MAX_TOGETHER: usize = 50;

/// A record set can be created only once its deleted predecessor is gone. These are the pauses before each check for
/// that, in milliseconds. The first check needs no pause, because a round trip has already passed.
const PAUSES_MS: [u64; 8] = [0, 100, 200, 400, 800, 1_000, 1_000, 1_000];

/// The results of the changes so far.
struct Progress {
    results: Vec<Result<Outcome, Error>>,
    /// The throttling error, once one has occurred. No more calls are made then.
    throttled: Option<Error>,
}

impl Progress {
    fn note(&mut self, index: usize, result: Result<Outcome, Error>) {
        if let Err(error @ Error::Throttled(_)) = &result {
            self.throttled = Some(error.clone());
        }
        self.results[index] = result;
    }
}

/// An update of one set: the index of the change, the existing set, and the desired one.
type Update<'a> = (usize, &'a Set, &'a RecordSet);

/// Makes the changes. The outer error means that nothing was changed.
pub(crate) fn apply(
    provider: &HuaweiCloud,
    host: &dyn Host,
    zone: &str,
    changes: Vec<Change>,
) -> Each<Outcome> {
    let account = provider.account(host);
    let zone = account.zone(zone)?;
    let sets = read(account, &zone, &changes)?;
    let ranks: Vec<u8> = changes.iter().map(|one| rank(one, &changes)).collect();
    let normal = |set| provider.normal(&zone.name, set);
    let changes: Vec<Result<Change, Error>> =
        changes.into_iter().map(|change| change.normalized(normal)).collect();
    let mut progress =
        Progress { results: vec![Ok(Outcome::Already); changes.len()], throttled: None };
    let work = Work { account, zone };
    for now in RANKS {
        let mut updates: Vec<Update<'_>> = Vec::new();
        for (index, change) in changes.iter().enumerate() {
            if ranks[index] != now {
                continue;
            }
            let result = match (&progress.throttled, change) {
                (Some(error), _) | (None, Err(error)) => Err(error.clone()),
                (None, Ok(change)) => match (plan(change, &sets), &change.after) {
                    (Ok(Plan::Update { set, enable: false, .. }), Some(after)) => {
                        updates.push((index, set, after));
                        continue;
                    }
                    (Ok(plan), _) => work.make(change, &plan),
                    (Err(error), _) => Err(error),
                },
            };
            progress.note(index, result);
        }
        for portion in updates.chunks(MAX_TOGETHER) {
            work.update_together(portion, &changes, &mut progress);
        }
    }
    Ok(progress.results)
}

/// Reads the existing record sets at the domain names that the changes affect.
fn read(account: Account<'_>, zone: &Zone, changes: &[Change]) -> Result<Vec<Set>, Error> {
    let read = |name: Option<&str>| account.sets(zone, name);
    concerned(changes, NAMES_READ_SINGLY, &read, |set| without_dot(&set.name).into())
}

struct Work<'a> {
    account: Account<'a>,
    zone: Zone,
}

impl Work<'_> {
    /// Makes one change.
    fn make(&self, change: &Change, plan: &Plan<'_>) -> Result<Outcome, Error> {
        let fields = [
            ("name", change.key.name.as_str()),
            ("type", change.key.rtype.as_str()),
            ("line", change.key.line.as_str()),
        ];
        let host: &dyn Host = self.account.host;
        host.log(Level::Debug, "changing a record set", &fields);
        match (plan, &change.after) {
            (Plan::Settled(outcome), _) => Ok(outcome.clone()),
            (Plan::Create, Some(after)) => {
                let mut created = self.account.create(&self.zone, after);
                // A conflicting set that was just deleted takes a while to disappear. Wait for that, and retry.
                if matches!(created, Err(Failure::Clash(_))) && self.way_clears(change)? {
                    created = self.account.create(&self.zone, after);
                }
                self.outcome(change, created)
            }
            (&Plan::Update { set, write, enable }, Some(after)) => {
                if write {
                    let written = self.account.update(&self.zone, set, after);
                    let outcome = self.outcome(change, written)?;
                    if outcome != Outcome::Applied || !enable {
                        return Ok(outcome);
                    }
                }
                let enabled = self.account.enable(set, after);
                match enabled {
                    Err(failure) if write => Err(half_made(failure.into())),
                    enabled => self.outcome(change, enabled),
                }
            }
            (Plan::Delete(set), _) => match self.account.delete(&self.zone, set, &change.key) {
                Err(Failure::Gone(_)) => Ok(Outcome::Already),
                deleted => self.outcome(change, deleted),
            },
            // This cannot occur: only a change with a desired set is planned as a creation or an update.
            (Plan::Create | Plan::Update { .. }, None) => Ok(Outcome::Already),
        }
    }

    /// Applies updates in one atomic call. If the service refuses the call, applies them one by one.
    fn update_together(
        &self,
        updates: &[Update<'_>],
        changes: &[Result<Change, Error>],
        progress: &mut Progress,
    ) {
        let mut singly = updates.len() < 2;
        if !singly && progress.throttled.is_none() {
            match self.account.update_several(&self.zone, updates) {
                Ok(ids) => {
                    for (index, set, after) in updates {
                        let result = if ids.contains(&set.id) {
                            Ok(Outcome::Applied)
                        } else {
                            Err(Error::UnknownOutcome(format!(
                                "{}: the service's answer to the update of several sets says \
                                 nothing of this one, {}",
                                show(after),
                                set.id
                            )))
                        };
                        progress.note(*index, result);
                    }
                }
                Err(failure) if failure.is_refusal() => singly = true,
                Err(failure) => {
                    let error = Error::from(failure);
                    for (index, _, _) in updates {
                        progress.note(*index, Err(error.clone()));
                    }
                }
            }
        }
        for (index, set, after) in updates {
            let result = match (&progress.throttled, &changes[*index]) {
                (Some(error), _) | (None, Err(error)) => Err(error.clone()),
                (None, Ok(_)) if !singly => continue,
                (None, Ok(change)) => {
                    let written = self.account.update(&self.zone, set, after);
                    self.outcome(change, written)
                }
            };
            progress.note(*index, result);
        }
    }

    /// Converts the result of a write call to the outcome of the change.
    fn outcome(&self, change: &Change, called: Result<(), Failure>) -> Result<Outcome, Error> {
        match called {
            Ok(()) => Ok(Outcome::Applied),
            Err(Failure::Gone(_)) => Ok(Outcome::Stale),
            Err(Failure::Clash(error)) => self.after_clash(change, error),
            Err(failure) => Err(failure.into()),
        }
    }

    /// Waits for a conflicting set that is being deleted. Returns true if there was one and it is gone now.
    fn way_clears(&self, change: &Change) -> Result<bool, Error> {
        for (look, pause) in PAUSES_MS.map(Duration::from_millis).into_iter().enumerate() {
            if !pause.is_zero() {
                self.account.host.sleep(pause);
            }
            let sets = self.account.sets(&self.zone, Some(&change.key.name))?;
            if leaving(change, &sets).is_none() {
                return Ok(look > 0);
            }
        }
        Ok(false)
    }

    /// Handles a conflict error (`clash`) from the DNS service. Returns `Already` if another writer has just written
    /// the desired record set, a transient error if the conflicting set is being deleted, and otherwise the conflict
    /// error itself.
    fn after_clash(&self, change: &Change, clash: Error) -> Result<Outcome, Error> {
        let sets = self.account.sets(&self.zone, Some(&change.key.name))?;
        if let Place::One(set) = place(&change.key, &sets)
            && standing(change, Some(&set.record_set())) == Standing::AsWanted
        {
            return Ok(Outcome::Already);
        }
        Err(match (clash, leaving(change, &sets)) {
            (Error::Conflict(text), Some(set)) => Error::Transient(format!(
                "{text}; the {} that it replaces, {}, is still being deleted",
                set.rtype, set.id
            )),
            (clash, _) => clash,
        })
    }
}

/// Finds a record set that Huawei Cloud is still deleting, and that has the same name and ISP line as `change`.
fn leaving<'a>(change: &Change, sets: &'a [Set]) -> Option<&'a Set> {
    sets.iter().find(|set| {
        let key = set.key();
        set.state() == State::Leaving && key.name == change.key.name && key.line == change.key.line
    })
}

/// Converts an error that occurred halfway: the record set's values were written, but the set was not enabled yet. It
/// becomes an unknown outcome, because the original error would imply that nothing changed.
fn half_made(error: Error) -> Error {
    match error {
        Error::Transient(text) | Error::Conflict(text) | Error::NotFound(text) => {
            Error::UnknownOutcome(format!("after 1 of 2 steps: {text}"))
        }
        other => other,
    }
}
