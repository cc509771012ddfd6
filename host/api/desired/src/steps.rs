//! The order in which the changes of a plan are made. Pure.
//!
//! What others need comes first, and deletions come last. All that changes at the name of a service is one step, which
//! is committed as a whole: so a record can become a service, and the reverse, while the name keeps its answer.

use std::collections::HashMap;

use portolan_dns::{Desired, DomainName, ZoneName};

use crate::plan::{Plan, SetDiff, ZoneChanges};
use crate::section::EntryChange;
use crate::sections::{SECTIONS, SERVICES, domain_of, is_watching};

/// About how much one step of record sets writes, with their history.
const STEP_BYTES: usize = 256 << 10;

/// One call of a domain.
pub(crate) enum Action<'a> {
    SectionEntry(&'a EntryChange),
    Sets(&'a ZoneChanges, Vec<&'a SetDiff>),
}

/// Actions that take effect together.
pub(crate) struct ActionGroup<'a>(pub(crate) Vec<Action<'a>>);

impl Action<'_> {
    fn is_deletion(&self) -> bool {
        match self {
            Self::SectionEntry(change) => change.after.is_none(),
            Self::Sets(_, sets) => sets.iter().all(|it| it.after.is_none()),
        }
    }

    /// Its place among the actions at one name. Each makes room for those after it.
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
    /// Whether it can share a transaction with others.
    pub(crate) fn is_batched(&self) -> bool {
        self.0.iter().all(|action| match action {
            Action::SectionEntry(change) => change.section.info().is_batched,
            Action::Sets(..) => true,
        })
    }

    /// The number of entries and record sets that it changes.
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

/// The steps of services and record sets. New services come before the records that may point to them, and deleted ones
/// after those that pointed to them.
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

/// Steps for the record sets of these names. Those of one name stay together.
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

/// Actions that share names. A service that moves joins the groups of its old and its new name.
#[derive(Default)]
struct Groups<'a> {
    actions: Vec<Vec<Action<'a>>>,
    /// For each group, the later one that has taken its actions, or itself.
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
