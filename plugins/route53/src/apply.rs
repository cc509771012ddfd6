//! Makes changes in as few transactions as the limits allow, and in smaller ones if the service refuses
//! one.

use portolan_plugin::{
    Each, Host, Level, Provider,
    dns::{Change, Error, Outcome},
    names::without_dot,
    sets::concerned,
};

use crate::{
    client::Failure,
    plan::{Unit, batch, exclude_each_other, one_by_one, plan, portions},
    route53::Route53,
    rrset::RrSet,
};

/// Up to this many names are read one by one. For more, the whole zone is read.
const NAMES_READ_SINGLY: usize = 4;

/// The state of one `apply` call: the record changes to make in a zone, and their results so far.
pub(crate) struct Apply<'a> {
    provider: &'a Route53,
    host: &'a dyn Host,
    zone: &'a str,
    zone_id: String,
    changes: Vec<Change>,
    results: Vec<Result<Outcome, Error>>,
    /// The error after which no more requests are sent.
    stopped: Option<Error>,
}

impl<'a> Apply<'a> {
    /// Makes the changes. The outer error means that nothing was changed.
    pub(crate) fn all(
        provider: &'a Route53,
        host: &'a dyn Host,
        zone: &'a str,
        changes: Vec<Change>,
    ) -> Each<Outcome> {
        let zone_id = provider.zone_handle(host, zone)?;
        let mut apply = Self {
            provider,
            host,
            zone,
            zone_id,
            results: vec![Ok(Outcome::Applied); changes.len()],
            changes: Vec::with_capacity(changes.len()),
            stopped: None,
        };
        let mut good = Vec::new();
        for (number, mut change) in changes.into_iter().enumerate() {
            match change.after.take().map(|set| provider.normal(zone, set)).transpose() {
                Ok(after) => {
                    change.after = after;
                    good.push(number);
                }
                Err(error) => apply.results[number] = Err(error),
            }
            apply.changes.push(change);
        }
        if good.is_empty() {
            return Ok(apply.results);
        }
        let standing = apply.read(&good)?;
        let units = apply.plan(&good, &standing);
        for portion in portions(units) {
            apply.write(portion);
        }
        Ok(apply.results)
    }

    /// The existing sets under the names of these changes.
    fn read(&self, numbers: &[usize]) -> Result<Vec<RrSet>, Error> {
        let changes = numbers.iter().map(|&number| &self.changes[number]);
        let read = |name: Option<&str>| match name {
            Some(name) => self.provider.name_sets(self.host, &self.zone_id, name),
            None => self.provider.zone_sets(self.host, &self.zone_id, self.zone),
        };
        concerned(changes, NAMES_READ_SINGLY, &read, |set| set.name.as_str().into())
    }

    /// Plans the writes for these changes, and records the results of the changes that need no write.
    fn plan(&mut self, numbers: &[usize], standing: &[RrSet]) -> Vec<Unit> {
        let changes: Vec<(usize, &Change)> =
            numbers.iter().map(|&number| (number, &self.changes[number])).collect();
        let plan = plan(&changes, standing);
        for (number, result) in plan.settled {
            self.results[number] = result;
        }
        plan.units
    }

    /// Writes groups of changes, one group per domain name, in one transaction. If the service refuses it, retries each
    /// half separately until the bad group is isolated.
    fn write(&mut self, mut units: Vec<Unit>) {
        match self.send(&units) {
            Ok(()) => {}
            Err(Failure::Other(error)) => self.fail(&units, &error),
            Err(Failure::Refused(error)) => {
                if units.len() > 1 {
                    self.warn(units.len(), &error);
                    let rest = units.split_off(units.len() / 2);
                    self.write(units);
                    self.write(rest);
                } else if let Some(unit) = units.pop() {
                    self.resolve(&unit, error);
                }
            }
        }
    }

    /// Sends one transaction.
    fn send(&mut self, units: &[Unit]) -> Result<(), Failure> {
        if let Some(error) = &self.stopped {
            return Err(Failure::Other(error.clone()));
        }
        let result = self.provider.change(self.host, &self.zone_id, self.zone, &batch(units));
        if let Err(Failure::Other(error)) = &result {
            self.stop(error);
        }
        result
    }

    /// Stops sending requests after `error`. The remaining changes fail with the same error. If `error` is an unknown
    /// outcome, they fail with a transient error instead, because they were certainly not made.
    fn stop(&mut self, error: &Error) {
        self.stopped = Some(match error {
            Error::UnknownOutcome(text) => {
                Error::Transient(format!("not tried, because of what came before it: {text}"))
            }
            error => error.clone(),
        });
    }

    fn fail(&mut self, units: &[Unit], error: &Error) {
        for &number in units.iter().flat_map(|unit| &unit.changes) {
            self.results[number] = Err(error.clone());
        }
    }

    /// After Route 53 has refused the changes of one name as a whole, retries them one by one, so that only the faulty
    /// ones fail.
    fn resolve(&mut self, unit: &Unit, error: Error) {
        if let &[number] = unit.changes.as_slice() {
            self.judge(number, error);
            return;
        }
        self.warn(unit.changes.len(), &error);
        let mut refused: Vec<usize> = Vec::new();
        for number in one_by_one(&unit.changes, &self.changes) {
            // Keep a set whose replacement could not be written: the old answer is better than none.
            let change = &self.changes[number];
            let successor = refused
                .iter()
                .map(|&refused| &self.changes[refused])
                .find(|refused| change.after.is_none() && exclude_each_other(refused, change));
            if let Some(successor) = successor {
                self.results[number] = Err(Error::Conflict(format!(
                    "{} {} was kept, because the {} that replaces it could not be written",
                    without_dot(&change.key.name),
                    change.key.rtype,
                    successor.key.rtype,
                )));
                continue;
            }
            self.alone(number);
            if self.results[number].is_err() {
                refused.push(number);
            }
        }
    }

    /// Makes one change on its own, based on the current zone.
    fn alone(&mut self, number: usize) {
        let Some(standing) = self.read_again(number) else {
            return;
        };
        let units = self.plan(&[number], &standing);
        if units.is_empty() {
            return;
        }
        match self.send(&units) {
            Ok(()) => self.results[number] = Ok(Outcome::Applied),
            Err(Failure::Refused(error)) => self.judge(number, error),
            Err(Failure::Other(error)) => self.fail(&units, &error),
        }
    }

    /// Records the result of a change that Route 53 has refused. It first rereads the affected record sets. Another
    /// writer may already have made the same change, or made this one outdated.
    fn judge(&mut self, number: usize, error: Error) {
        let Some(standing) = self.read_again(number) else {
            return;
        };
        if !self.plan(&[number], &standing).is_empty() {
            self.results[number] = Err(error);
        }
    }

    /// Rereads the record sets at the domain name that a change affects. If the read fails, its error becomes the
    /// result of the change, since nothing was written.
    fn read_again(&mut self, number: usize) -> Option<Vec<RrSet>> {
        let read = match &self.stopped {
            Some(error) => Err(error.clone()),
            None => self.read(&[number]),
        };
        match read {
            Ok(standing) => Some(standing),
            Err(error) => {
                self.stop(&error);
                self.results[number] = Err(error);
                None
            }
        }
    }

    fn warn(&self, count: usize, error: &Error) {
        let count = count.to_string();
        let fields = [("zone", self.zone), ("changes", &count), ("reason", error.text())];
        self.host.log(Level::Warn, "batch refused, writing in smaller ones", &fields);
    }
}
