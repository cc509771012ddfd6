//! Compares changes with the zone, and plans the requests that apply them.

use std::collections::BTreeMap;

use portolan_plugin::{
    Host, Provider,
    dns::{Change, Error, Outcome, RecordKey, RecordSet},
    http::encode,
    names::{absolute, relative_name},
    sets::{names_of, same, show, standing},
};

use crate::{
    api::{Body, RrSet, Step},
    failure::{Failure, UNPROTECT},
    hetzner::{Hetzner, default_ttl},
    jobs::{Job, Turn, advance},
    order::{exchange, exclude_each_other, order},
    rrset,
};

/// The state of one `apply` call, which writes record changes to a Hetzner zone. It holds the zone's existing record
/// sets.
pub(crate) struct Apply<'a> {
    provider: &'a Hetzner,
    host: &'a dyn Host,
    zone: &'a str,
    /// The existing record sets at the names of the changes, and possibly others.
    standing: RrSets,
    /// The TTL of sets without a TTL of their own.
    default_ttl: u32,
}

/// Record sets by absolute name and type.
#[derive(Default)]
struct RrSets(BTreeMap<(String, String), RrSet>);

impl RrSets {
    fn add(&mut self, zone: &str, rrsets: Vec<RrSet>) {
        for rrset in rrsets {
            let key = (absolute(&rrset.name, zone), rrset.rtype.clone());
            self.0.insert(key, rrset);
        }
    }

    fn of(&self, key: &RecordKey) -> Option<&RrSet> {
        self.0.get(&(key.name.clone(), key.rtype.clone()))
    }

    fn remove(&mut self, key: &RecordKey) {
        self.0.remove(&(key.name.clone(), key.rtype.clone()));
    }

    /// All sets under one name.
    fn under<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a RrSet> {
        let sets = self.0.range((name.to_owned(), String::new())..);
        sets.take_while(move |((known, _), _)| known == name).map(|(_, rrset)| rrset)
    }
}

impl<'a> Apply<'a> {
    /// Reads the existing sets under the names of the changes.
    pub(crate) fn begin(
        provider: &'a Hetzner,
        host: &'a dyn Host,
        zone: &'a str,
        changes: &[Change],
    ) -> Result<Self, Error> {
        let api = &provider.api;
        let names = names_of(changes);
        // Read the whole zone if that takes no more requests (one per page) than reading each changed name separately.
        // Otherwise read name by name.
        let whole = match names.len() {
            0 | 1 => None,
            pages => api.rrsets_within(host, zone, pages)?,
        };
        let rrsets = match whole {
            Some(rrsets) => rrsets,
            None => {
                let mut rrsets = Vec::new();
                for name in names {
                    rrsets.extend(api.rrsets(host, zone, Some(name))?);
                }
                rrsets
            }
        };
        let default_ttl = default_ttl(api, host, zone, &rrsets)?;
        let mut standing = RrSets::default();
        standing.add(zone, rrsets);
        Ok(Self { default_ttl, provider, host, zone, standing })
    }

    /// Starts applying the changes. Returns one result per change, which may be pending.
    pub(crate) fn all(mut self, mut changes: Vec<Change>) -> Vec<Result<Outcome, Error>> {
        // One entry per change: its result if it needs no request, or `None` if it still has to be made.
        let mut results: Vec<Option<Result<Outcome, Error>>> =
            changes.iter_mut().map(|change| self.judge(change)).collect();
        let (mut numbers, mut jobs) = (Vec::new(), Vec::new());
        for (rank, number) in order(&changes).into_iter().enumerate() {
            if results[number].is_some() {
                continue;
            }
            let change = &changes[number];
            let partners = exchange(&changes, change);
            let failed = partners
                .iter()
                .find(|&&other| matches!(results[other], Some(Err(_) | Ok(Outcome::Stale))));
            let turn = Turn {
                rank,
                name: change.key.name.clone(),
                follows: change.after.is_none() || !partners.is_empty(),
            };
            let job = match failed {
                // Do not delete a record set if the set that replaces it cannot be written: the old DNS answer is
                // better than none.
                Some(&other) if change.after.is_none() => Err(Error::Conflict(format!(
                    "{} {} was kept, because the related change of the {} under this name \
                     cannot be made",
                    change.key.name, change.key.rtype, changes[other].key.rtype
                ))),
                _ => self.job(change, turn),
            };
            match job {
                Ok(job) => {
                    numbers.push(number);
                    jobs.push(job);
                }
                Err(error) => results[number] = Some(Err(error)),
            }
        }
        let begun = advance(&self.provider.api, self.host, self.zone, jobs);
        for (number, result) in numbers.into_iter().zip(begun) {
            results[number] = Some(result.or_else(|failure| match failure {
                Failure::Overtaken(error) => self.seen_again(&changes[number]).ok_or(error),
                Failure::Other(error) => Err(error),
            }));
        }
        let settled = results.into_iter();
        settled.map(|result| result.unwrap_or(Ok(Outcome::Stale))).collect()
    }

    /// Normalizes a record set change. Returns the change's result if that is already decided without a write, for
    /// example because the change is invalid or already in place.
    fn judge(&self, change: &mut Change) -> Option<Result<Outcome, Error>> {
        if let Some(after) = &mut change.after {
            match self.provider.normal(self.zone, after.clone()) {
                Ok(normal) => *after = normal,
                Err(error) => return Some(Err(error)),
            }
        }
        let current = self.current(change).map(|(set, _)| set);
        if let Some(outcome) = standing(change, current.as_ref()).settled() {
            return Some(Ok(outcome));
        }
        let key = &change.key;
        let rrset = self.standing.of(key);
        let protected = rrset.is_some_and(|rrset| rrset.protection.change);
        protected.then(|| {
            Err(Error::Conflict(format!(
                "{} {} is protected at Hetzner: {UNPROTECT}",
                key.name, key.rtype
            )))
        })
    }

    /// The existing record set with the change's key, both in Portolan's format and in Hetzner's.
    fn current(&self, change: &Change) -> Option<(RecordSet, &RrSet)> {
        let rrset = self.standing.of(&change.key)?;
        Some((rrset::read(self.zone, rrset, self.default_ttl)?, rrset))
    }

    fn job(&mut self, change: &Change, turn: Turn) -> Result<Job, Error> {
        let name = relative_name(&change.key.name, self.zone)?;
        self.refuse_clash(change)?;
        let steps = self.steps(change, name);
        let verb = match (&change.before, &change.after) {
            (None, _) => "creating",
            (Some(_), Some(_)) => "updating",
            (Some(_), None) => "deleting",
        };
        let what = format!("{verb} {} {}", change.key.name, change.key.rtype);
        self.remember(change, name);
        Ok(Job::new(self.host, what, turn, steps))
    }

    /// Refuses a change that conflicts with a CNAME. This is checked locally, because the service's response to such a
    /// conflict is undocumented.
    fn refuse_clash(&self, change: &Change) -> Result<(), Error> {
        let Some(after) = &change.after else {
            return Ok(());
        };
        let mut beside = self.standing.under(&change.key.name);
        let clash = beside.find(|rrset| exclude_each_other(&rrset.rtype, &change.key.rtype));
        match clash {
            None => Ok(()),
            Some(rrset) => Err(Error::Conflict(format!(
                "{}: there is a {} under this name, and a CNAME stands alone",
                show(after),
                rrset.rtype
            ))),
        }
    }

    /// The write requests that apply a change, in order.
    fn steps(&self, change: &Change, name: &str) -> Vec<Step> {
        let rtype = &change.key.rtype;
        let one = format!("/{}/{}", encode(name), encode(rtype));
        let Some(after) = &change.after else {
            return vec![Step { path: one, body: None }];
        };
        let Some((current, rrset)) = self.current(change) else {
            let body = Body {
                name: Some(name.to_owned()),
                rtype: Some(rtype.clone()),
                ttl: Some(after.ttl),
                records: Some(rrset::records(self.zone, after, &[])),
                labels: rrset::labels(after),
            };
            return vec![Step { path: String::new(), body: Some(body) }];
        };
        let action = |action: &str, body: Body| Step {
            path: format!("{one}/actions/{action}"),
            body: Some(body),
        };
        let mut steps = Vec::new();
        let same_ttl =
            RecordSet { ttl: current.ttl, comment: current.comment.clone(), ..after.clone() };
        let changes_comment = after.values.iter().any(|value| {
            let [wanted, has] = [after, &current].map(|it| it.attribute(&value.content, "comment"));
            wanted.is_some_and(|it| !it.is_met_by(has.as_ref()))
        });
        // Each step is atomic, so the name is always served. Write the contents before the TTL, because they matter
        // more if the second step fails.
        if !same(&same_ttl, &current) || changes_comment {
            let records = Some(rrset::records(self.zone, after, &rrset.records));
            steps.push(action("set_records", Body { records, ..Body::default() }));
        }
        if after.ttl != current.ttl {
            let ttl = Some(after.ttl);
            steps.push(action("change_ttl", Body { ttl, ..Body::default() }));
        }
        if let labels @ Some(_) = rrset::labels(after).filter(|it| *it != rrset.labels) {
            steps.push(Step { path: one, body: Some(Body { labels, ..Body::default() }) });
        }
        steps
    }

    /// Reads a record set again after another writer changed it. Returns `Already` if `change` is no longer needed, or
    /// `Stale` if it is outdated. Returns `None` otherwise, or if the read fails.
    fn seen_again(&self, change: &Change) -> Option<Outcome> {
        let api = &self.provider.api;
        let rrsets = api.rrsets(self.host, self.zone, Some(&change.key.name));
        let rrsets = rrsets.ok()?;
        let default_ttl = default_ttl(api, self.host, self.zone, &rrsets).ok()?;
        let rrset = rrsets.iter().find(|rrset| rrset::is(self.zone, rrset, &change.key));
        let current = rrset.and_then(|rrset| rrset::read(self.zone, rrset, default_ttl));
        standing(change, current.as_ref()).settled()
    }

    /// Updates the in-memory copy of the zone's record sets with a change, so that later changes are checked for
    /// conflicts against the updated copy.
    fn remember(&mut self, change: &Change, name: &str) {
        self.standing.remove(&change.key);
        if let Some(after) = &change.after {
            let written = RrSet {
                name: name.to_owned(),
                rtype: change.key.rtype.clone(),
                ttl: Some(after.ttl),
                protection: Default::default(),
                labels: rrset::labels(after).unwrap_or_default(),
                records: rrset::records(self.zone, after, &[]),
            };
            self.standing.add(self.zone, vec![written]);
        }
    }
}
