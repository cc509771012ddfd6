//! Applies changes to a service with single records, one API call at a time.

use super::{
    Failure, Record, Records,
    explain::explain,
    of_key, set, sets,
    steps::{Step, steps},
};
use crate::{
    Each, Host, Level,
    dns::{Change, Error, Outcome},
    sets::{self, DEFAULT_LINE, Read, Standing, standing},
};

/// Up to this many names are read one by one. For more, the whole zone is read.
const NAMES_READ_SINGLY: usize = 8;

/// Makes the changes and returns one result per change, in order. The outer error means that nothing was
/// changed.
pub fn apply<R: Records>(
    service: &R,
    host: &dyn Host,
    zone: &str,
    changes: Vec<Change>,
) -> Each<Outcome> {
    Apply { service, host, zone }.all(changes)
}

/// Reads the existing records at the domain names that these changes affect.
pub fn concerned(changes: &[Change], read: &Read<Record>) -> Result<Vec<Record>, Error> {
    sets::concerned(changes, NAMES_READ_SINGLY, read, |record| record.key.name.as_str().into())
}

/// The DNS service, the host and the zone that all record changes of one `apply` call share.
struct Apply<'a, R> {
    service: &'a R,
    host: &'a dyn Host,
    zone: &'a str,
}

impl<R: Records> Apply<'_, R> {
    fn all(&self, changes: Vec<Change>) -> Each<Outcome> {
        let read = |name: Option<&str>| self.service.records(self.host, self.zone, name);
        let zone = concerned(&changes, &read)?;
        let order = order(&changes);
        let normal = |set| self.service.normal(self.zone, set);
        let changes: Vec<Result<Change, Error>> =
            changes.into_iter().map(|change| change.normalized(normal)).collect();
        let mut results: Vec<Result<Outcome, Error>> = vec![Ok(Outcome::Already); changes.len()];
        let mut throttled: Option<Error> = None;
        for index in order {
            results[index] = match (&throttled, &changes[index]) {
                // After throttling, fail the remaining changes without calling the service.
                (Some(error), _) | (None, Err(error)) => Err(error.clone()),
                (None, Ok(change)) => self.one(change, &zone),
            };
            if let Err(error @ Error::Throttled(_)) = &results[index] {
                throttled = Some(error.clone());
            }
        }
        Ok(results)
    }

    fn one(&self, change: &Change, zone: &[Record]) -> Result<Outcome, Error> {
        let records = of_key(zone, &change.key);
        let current = set(&records);
        match standing(change, current.as_ref()).settled() {
            Some(outcome) => Ok(outcome),
            None => self.make(change, &records),
        }
    }

    fn make(&self, change: &Change, records: &[&Record]) -> Result<Outcome, Error> {
        let steps = steps(records, change.after.as_ref());
        for record in records {
            if let Some(reason) = &record.locked
                && steps.iter().any(|step| step.touches(&record.id))
            {
                return Err(Error::Conflict(format!(
                    "{}: the record {} ({}) {reason}",
                    change.show(),
                    record.id,
                    record.value.content,
                )));
            }
        }
        for (done, step) in steps.iter().enumerate() {
            let result = self.step(change, step);
            let failure = match result.map_err(|failure| self.explained(failure, change, step)) {
                Ok(()) => continue,
                Err(Failure::Gone(_)) if done == 0 => return Ok(Outcome::Stale),
                Err(Failure::Duplicate(error)) => match self.stands_as_wanted(change) {
                    Ok(true) if done == 0 => return Ok(Outcome::Already),
                    Ok(true) => return Ok(Outcome::Applied),
                    Ok(false) => Failure::Other(error),
                    Err(error) => Failure::Other(error),
                },
                Err(failure) => failure,
            };
            let failure = match done {
                0 => failure,
                _ => failure.after(&format!("after {done} of {} steps", steps.len())),
            };
            return Err(failure.into());
        }
        if let Some(after) = &change.after {
            let finished = self.service.finish(self.host, self.zone, after);
            finished.map_err(|failure| failure.after("after its records were written"))?;
        }
        Ok(Outcome::Applied)
    }

    /// Makes the error of a failed write more precise by reading the name's records, if the DNS vendor's own errors are
    /// vague.
    fn explained(&self, failure: Failure, change: &Change, step: &Step<'_>) -> Failure {
        match failure {
            Failure::Other(
                error @ (Error::Invalid(_) | Error::NotFound(_) | Error::Conflict(_)),
            ) if R::VAGUE_REFUSALS => {
                let name = Some(change.key.name.as_str());
                match self.service.records(self.host, self.zone, name) {
                    Ok(records) => explain(error, &change.key, step, &records),
                    Err(_) => Failure::Other(error),
                }
            }
            failure => failure,
        }
    }

    /// Rereads the record set, and returns whether it already has the data that this change would write, because
    /// another writer has just written it.
    fn stands_as_wanted(&self, change: &Change) -> Result<bool, Error> {
        let name = Some(change.key.name.as_str());
        let records = self.service.records(self.host, self.zone, name)?;
        let current = sets(records, &R::describe().record_types)
            .into_iter()
            .find(|set| set.key == change.key);
        Ok(standing(change, current.as_ref()) == Standing::AsWanted)
    }

    fn step(&self, change: &Change, step: &Step<'_>) -> Result<(), Failure> {
        let fields = [("name", change.key.name.as_str()), ("type", change.key.rtype.as_str())];
        self.host.log(Level::Debug, "changing a record", &fields);
        let Self { service, host, zone } = *self;
        match (step, &change.after) {
            (Step::Update { record, value }, Some(after)) => {
                service.write(host, zone, Some(*record), after, value)
            }
            (Step::Add { value }, Some(after)) => service.write(host, zone, None, after, value),
            (Step::Switch { record, enabled }, _) => service.switch(host, zone, record, *enabled),
            (Step::Delete { record }, _) => service.delete(host, zone, record),
            // This cannot occur: only a change with a desired set has values to write.
            (Step::Update { .. } | Step::Add { .. }, None) => Ok(()),
        }
    }
}

/// Returns the indices of the changes in the order in which to apply them. They are sorted by `sets::rank` first.
/// Within a rank, a name's default ISP line is written before its other lines, and deleted after them.
fn order(changes: &[Change]) -> Vec<usize> {
    let goes = |change: &Change| change.after.is_none();
    let after_its_lines = |change: &Change| {
        let is_default = change.key.line == DEFAULT_LINE;
        if !goes(change) {
            return !is_default;
        }
        is_default
            && changes.iter().any(|other| {
                let same_set =
                    other.key.name == change.key.name && other.key.rtype == change.key.rtype;
                same_set && goes(other) && other.key.line != DEFAULT_LINE
            })
    };
    let rank =
        |change: &Change| 2 * sets::rank(change, changes) + u8::from(after_its_lines(change));
    let ranks: Vec<u8> = changes.iter().map(rank).collect();
    (0..=7)
        .flat_map(|rank| ranks.iter().enumerate().filter(move |(_, r)| **r == rank).map(|(i, _)| i))
        .collect()
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod tests;
