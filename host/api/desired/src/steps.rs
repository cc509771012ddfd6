//! Orders the changes of a desired-state apply. Pure.
//!
//! Dependencies are written first, and deletions come last. All changes at a service's DNS name form one atomic step,
//! so that a record can become a service, or the reverse, without a gap in the name's answers.

use std::collections::HashMap;

use portolan_dns::{Desired, DomainName, ZoneName};

use crate::plan::{Plan, SetDiff, ZoneChanges};
use crate::section::EntryChange;
use crate::sections::{SECTIONS, SERVICES, domain_of, is_watching};

/// The approximate size in bytes of one atomic batch of record sets in a desired-state apply, including their history.
const STEP_BYTES: usize = 256 << 10;

/// One of the writes that apply a desired-state request. It stores either one entry of the request, or some record sets
/// of one zone.
pub(crate) enum Action<'a> {
    SectionEntry(&'a EntryChange),
    Sets(&'a ZoneChanges, Vec<&'a SetDiff>),
}

/// Writes of a desired-state apply that take effect together, as one atomic step.
pub(crate) struct ActionGroup<'a>(pub(crate) Vec<Action<'a>>);

impl Action<'_> {
    fn is_deletion(&self) -> bool {
        match self {
            Self::SectionEntry(change) => change.after.is_none(),
            Self::Sets(_, sets) => sets.iter().all(|it| it.after.is_none()),
        }
    }

    /// The action's order among the actions at one DNS name. Deletions and moves come first, so that they free the name
    /// for later actions.
    fn rank(&self) -> u8 {
        match self {
            _ if self.is_deletion() => 0,
            Self::SectionEntry(change) if change.before.is_some() => 1,
            Self::SectionEntry(_) => 2,
            Self::Sets(..) => 3,
        }
    }
}

impl ActionGroup<'_> {
    /// Whether this group of writes can share a transaction with other groups.
    pub(crate) fn is_batched(&self) -> bool {
        self.0.iter().all(|action| match action {
            Action::SectionEntry(change) => change.section.info().is_batched,
            Action::Sets(..) => true,
        })
    }

    /// The number of desired-state entries and record sets that this group of writes changes.
    pub(crate) fn changes(&self) -> usize {
        let counts = self.0.iter().map(|action| match action {
            Action::SectionEntry(_) => 1,
            Action::Sets(_, sets) => sets.len(),
        });
        counts.sum()
    }
}

pub(crate) fn steps(plan: &Plan) -> Vec<ActionGroup<'_>> {
    let (watching, others): (Vec<_>, Vec<_>) = plan.entries.iter().partition(|it| is_watching(it));
    let first = watching.into_iter().map(|it| ActionGroup(vec![Action::SectionEntry(it)]));
    let (mut steps, mut deletions) = (Vec::from_iter(first), Vec::new());
    for &section in SECTIONS.iter() {
        let key = section.info().key;
        let changes = others.iter().copied().filter(|it| it.section.info().key == key);
        if key == SERVICES {
            steps.extend(steps_of_names(changes.collect(), &plan.zones));
            continue;
        }
        for change in changes {
            let step = ActionGroup(vec![Action::SectionEntry(change)]);
            match change.after {
                Some(_) => steps.push(step),
                None => deletions.push(step),
            }
        }
    }
    steps.extend(deletions.into_iter().rev());
    steps
}

/// Orders the changes of services and record sets into atomic groups of writes. New services come before the records
/// that may point to them, and deleted services after the records that pointed to them.
fn steps_of_names<'a>(
    services: Vec<&'a EntryChange>,
    zones: &'a [ZoneChanges],
) -> Vec<ActionGroup<'a>> {
    let mut groups = Groups::default();
    services.into_iter().for_each(|it| groups.add(it));
    let mut records = Vec::new();
    for zone in zones {
        let mut names: Vec<&[SetDiff]> = Vec::new();
        for sets in zone.sets.chunk_by(|one, other| one.key.name == other.key.name) {
            let name = (zone.zone.clone(), sets[0].key.name.clone());
            let Some(group) = groups.of(&name) else {
                names.push(sets);
                continue;
            };
            let (gone, written): (Vec<_>, Vec<_>) = sets.iter().partition(|it| it.after.is_none());
            for sets in [gone, written].into_iter().filter(|it| !it.is_empty()) {
                groups.actions[group].push(Action::Sets(zone, sets));
            }
        }
        names.sort_by_key(|sets| sets.iter().all(|it| it.after.is_none()));
        records.extend(in_portions(zone, &names));
    }
    let groups = groups.actions.into_iter().filter(|it| !it.is_empty());
    let groups = groups.map(|mut actions| {
        actions.sort_by_key(Action::rank);
        ActionGroup(actions)
    });
    let (deleted, mut steps): (Vec<_>, Vec<_>) =
        groups.partition(|step| step.0.iter().all(Action::is_deletion));
    steps.extend(records);
    steps.extend(deleted);
    steps
}

/// Splits the changed record sets of these DNS names into atomic batches of about `STEP_BYTES`. The sets of one name
/// stay in one batch.
fn in_portions<'a>(zone: &'a ZoneChanges, names: &[&'a [SetDiff]]) -> Vec<ActionGroup<'a>> {
    let size =
        |set: &Desired| 200 + set.values.iter().map(|it| 50 + it.content.len()).sum::<usize>();
    let (mut portions, mut bytes) = (Vec::<Vec<&SetDiff>>::new(), 0);
    for sets in names {
        match portions.last_mut() {
            Some(portion) if bytes < STEP_BYTES => portion.extend(*sets),
            _ => {
                portions.push(sets.iter().collect());
                bytes = 0;
            }
        }
        for set in *sets {
            let versions = set.before.iter().chain(set.after.iter().map(|it| &it.1));
            bytes += versions.map(size).sum::<usize>();
        }
    }
    let steps = portions.into_iter().map(|sets| ActionGroup(vec![Action::Sets(zone, sets)]));
    steps.collect()
}

/// Groups the writes that affect the same DNS name. If a service moves to another name, the groups of its old and new
/// names are merged.
#[derive(Default)]
struct Groups<'a> {
    actions: Vec<Vec<Action<'a>>>,
    /// For each group, the index of the group that it was merged into, or its own index (union-find).
    heirs: Vec<usize>,
    by_name: HashMap<(ZoneName, DomainName), usize>,
}

impl<'a> Groups<'a> {
    fn of(&self, name: &(ZoneName, DomainName)) -> Option<usize> {
        let mut group = *self.by_name.get(name)?;
        while self.heirs[group] != group {
            group = self.heirs[group];
        }
        Some(group)
    }

    fn add(&mut self, service: &'a EntryChange) {
        let own = self.actions.len();
        self.heirs.push(own);
        let mut actions = Vec::new();
        for name in service.before.iter().chain(&service.after).filter_map(domain_of) {
            if let Some(other) = self.of(&name).filter(|it| *it != own) {
                actions.append(&mut self.actions[other]);
                self.heirs[other] = own;
            }
            self.by_name.insert(name, own);
        }
        actions.push(Action::SectionEntry(service));
        self.actions.push(actions);
    }
}
