//! Applies changes in as few batch transactions as possible, and splits a batch that the service refuses.

use portolan_plugin::{
    Host, Level,
    dns::{Error, Outcome, RecordSet},
    records::Failure,
    sets::{Standing, standing},
};

use crate::{
    client::{Client, ZoneHandle},
    failure::is_refusal,
    plan::{Planned, Unit, batch, fitting, size},
};

/// A callback that reads the current record set for a change's key.
pub(crate) type Look<'a> = dyn Fn(&Planned) -> Result<Option<RecordSet>, Error> + 'a;

/// The state of one `apply` call, which writes record changes to a Cloudflare zone. It holds the result of each change
/// so far.
pub(crate) struct Apply<'a> {
    pub(crate) client: &'a Client,
    pub(crate) host: &'a dyn Host,
    pub(crate) zone: &'a str,
    pub(crate) service_zone: &'a ZoneHandle,
    /// A callback that rereads a record set after Cloudflare has refused a record as a duplicate.
    pub(crate) look: &'a Look<'a>,
    /// One result per change, in order. Each starts as `Applied`.
    pub(crate) results: Vec<Result<Outcome, Error>>,
    /// The error after which no more requests are sent, because it would affect every request, such as throttling.
    pub(crate) stopped: Option<Error>,
}

impl Apply<'_> {
    /// Applies all changes in batches. Each unit is a group of changes that must be in the same batch.
    pub(crate) fn all(&mut self, units: &[Unit]) {
        let mut rest = units;
        while !rest.is_empty() {
            let count = fitting(rest, self.service_zone.batch_size());
            let (together, after) = rest.split_at(count);
            self.together(together);
            rest = after;
        }
    }

    /// Applies these groups of changes in one transaction. If the service refuses it, splits the groups into two halves
    /// and retries each, recursively.
    fn together(&mut self, units: &[Unit]) {
        let changes: Vec<&Planned> = units.iter().flatten().collect();
        let (size, most) = (size(units), self.service_zone.batch_size());
        if size > most {
            let reason =
                format!("this touches {size} records, and the zone's plan takes {most} at once");
            for change in changes {
                let text = format!("{}: {reason}", change.change.show());
                self.results[change.index] = Err(Error::Unsupported(text));
            }
            return;
        }
        let Err(failure) = self.send(&changes) else {
            return;
        };
        match units {
            [unit] => self.refused(unit, failure),
            _ => {
                let error = Error::from(failure);
                let count = units.len().to_string();
                let reason = format!("{error:?}");
                let fields = [("zone", self.zone), ("changes", &count), ("reason", &reason)];
                let line = "batch refused, writing smaller ones";
                self.host.log(Level::Warn, line, &fields);
                let (one, other) = units.split_at(units.len() / 2);
                self.together(one);
                self.together(other);
            }
        }
    }

    /// Sends one transaction. Returns an error only if the service refused this transaction, so that others may still
    /// succeed. Any other failure is recorded in the results.
    fn send(&mut self, changes: &[&Planned]) -> Result<(), Failure> {
        if let Some(error) = &self.stopped {
            let error = Err(error.clone());
            self.settle(changes, &error);
            return Ok(());
        }
        let what = match changes {
            [change] => format!("changing {}", change.change.show()),
            _ => format!("changing {} record sets of {}", changes.len(), self.zone),
        };
        let id = self.service_zone.id();
        let sent = self.client.batch(self.host, id, &what, &batch(changes));
        match sent {
            Err(failure) if !is_refusal(&failure) => {
                let error = Error::from(failure);
                self.stopped = Some(match &error {
                    Error::UnknownOutcome(text) => Error::Transient(format!(
                        "not sent, since the request before it has no answer: {text}"
                    )),
                    other => other.clone(),
                });
                self.settle(changes, &Err(error));
                Ok(())
            }
            sent => sent,
        }
    }

    /// Handles a group of inseparable changes that the service refused even when the group was sent alone.
    fn refused(&mut self, unit: &Unit, failure: Failure) {
        let (going, coming): (Vec<&Planned>, Vec<&Planned>) =
            unit.iter().partition(|change| change.goes());
        match coming.as_slice() {
            [one] if !going.is_empty() && !matches!(failure, Failure::Gone(_)) => {
                self.keep(&going, one);
                self.refuse(&[one], failure);
            }
            [] | [_] => self.refuse(&unit.iter().collect::<Vec<_>>(), failure),
            // Several new record sets replace one CNAME. Try the new sets one by one, and delete the CNAME in the same
            // transaction as the first set that Cloudflare accepts.
            [first, ..] => {
                let mut left = going;
                for change in &coming {
                    left.push(change);
                    match self.send(&left) {
                        Ok(()) => left.clear(),
                        Err(failure) => {
                            left.pop();
                            self.refuse(&[change], failure);
                        }
                    }
                }
                self.keep(&left, first);
            }
        }
    }

    /// Records the results of changes that were refused.
    fn refuse(&mut self, changes: &[&Planned], failure: Failure) {
        for change in changes {
            self.results[change.index] = match &failure {
                Failure::Gone(_) => Ok(Outcome::Stale),
                Failure::Duplicate(error) => self.duplicate(change, error),
                Failure::Other(error) => Err(error.clone()),
            };
        }
    }

    /// Handles the service's "record already exists" error. Returns `Already` if another writer has just written the
    /// desired set, and otherwise the error.
    fn duplicate(&self, change: &Planned, error: &Error) -> Result<Outcome, Error> {
        let current = (self.look)(change)?;
        match standing(change.change, current.as_ref()) {
            Standing::AsWanted => Ok(Outcome::Already),
            _ => Err(error.clone()),
        }
    }

    /// Leaves the sets in `going` undeleted and reports each as a conflict, because their replacement could not be
    /// written. Serving the old answer is better than serving none.
    fn keep(&mut self, going: &[&Planned], successor: &Planned) {
        let successor = successor.change.show();
        for change in going {
            let text = format!(
                "{}: it was kept, because {successor}, which replaces it, could not be written",
                change.change.show()
            );
            self.results[change.index] = Err(Error::Conflict(text));
        }
    }

    fn settle(&mut self, changes: &[&Planned], result: &Result<Outcome, Error>) {
        for change in changes {
            self.results[change.index] = result.clone();
        }
    }
}
