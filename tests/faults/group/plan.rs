//! The schedule of faults, which a seed determines.

use std::time::Duration;

use portolan_tests::Rng;

/// How many members there are.
pub(crate) const PLACES: usize = 3;

/// What can happen to the member at a place, or to all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// `kill -9`.
    Killed,
    /// SIGTERM.
    Stopped,
    /// SIGSTOP: it wakes up with stale state.
    Paused,
    /// Its disk loses what was not fsynced.
    PowerCut,
    /// Its disk is full.
    FullDisk,
    /// Its clock jumps ahead or back, by up to a year.
    WrongClock,
    /// It receives from the others; nothing that it sends arrives.
    Unheard,
    /// What it sends arrives; it receives nothing.
    Deaf,
    /// Neither direction works.
    Isolated,
    /// It and its neighbour cannot reach one another; the third reaches both.
    Estranged,
    /// It sends at 2 Mbit/s, and is given a large value.
    SlowUplink,
    /// Clients ask to demote and promote it, and hang up meanwhile.
    HalfChanged,
    /// Users' keys fill the store, through it.
    FullStore,
    /// Users ask the leader for much at once.
    Crowd,
    /// Its directory is empty, and it is started as before.
    Emptied,
    /// It is taken out of the group while it runs.
    Removed,
    /// The end of its log is cut off.
    TornLog,
    /// A bit of its log is flipped.
    FlippedLog,
    /// One of its log's files is gone.
    LostLog,
    /// Its directory is replaced with an older copy.
    OldCopy,
    /// All are killed at once.
    AllKilled,
    /// All disks lose their power at once.
    AllPowerCut,
}

impl Fault {
    /// Faults that can happen together, each at another member.
    const OVERLAPPING: [Fault; 14] = [
        Fault::WrongClock,
        Fault::Killed,
        Fault::Stopped,
        Fault::Paused,
        Fault::PowerCut,
        Fault::FullDisk,
        Fault::Unheard,
        Fault::Deaf,
        Fault::Isolated,
        Fault::Estranged,
        Fault::SlowUplink,
        Fault::HalfChanged,
        Fault::Emptied,
        Fault::Removed,
    ];

    /// Faults that happen alone. A member that loses its promises without knowing it is more than Raft
    /// allows for, unless the others hold everything. Filling the store needs a group that takes writes.
    const ALONE: [Fault; 8] = [
        Fault::Crowd,
        Fault::FullStore,
        Fault::TornLog,
        Fault::FlippedLog,
        Fault::LostLog,
        Fault::OldCopy,
        Fault::AllKilled,
        Fault::AllPowerCut,
    ];

    /// Whether it costs a member its data or its vote: one at a time, or a majority may be gone.
    fn costs_data(self) -> bool {
        matches!(self, Self::Emptied | Self::Removed | Self::HalfChanged)
    }

    /// Whether it needs a disk of the member's own.
    pub(crate) fn needs_disk(self) -> bool {
        matches!(self, Self::PowerCut | Self::AllPowerCut | Self::FullDisk)
    }
}

/// One step of a schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// A fault begins at a place.
    Begin(Fault, usize),
    /// It ends.
    End(Fault, usize),
    /// Nothing changes for a while.
    Run(Duration),
    /// No fault is left: the group is repaired, and takes writes again.
    Settle,
}

/// The schedule of a seed. Each fault happens once; order, places and combinations are random.
pub(crate) fn plan(seed: u64) -> Vec<Step> {
    let mut rng = Rng::new(seed);
    let mut rounds: Vec<Vec<(Fault, usize)>> =
        Fault::ALONE.iter().map(|fault| vec![(*fault, any_place(&mut rng))]).collect();
    let mut faults = Fault::OVERLAPPING.to_vec();
    shuffle(&mut faults, &mut rng);
    while !faults.is_empty() {
        rounds.push(deal(&mut faults, &mut rng));
    }
    shuffle(&mut rounds, &mut rng);
    let steps = rounds.into_iter().flat_map(|faults| play(faults, &mut rng));
    steps.collect()
}

/// Takes one to three faults that can come together, and gives each a place.
fn deal(faults: &mut Vec<Fault>, rng: &mut Rng) -> Vec<(Fault, usize)> {
    let count = 1 + rng.below(PLACES as u64) as usize;
    let mut places: Vec<usize> = (0..PLACES).collect();
    shuffle(&mut places, rng);
    let mut dealt: Vec<(Fault, usize)> = Vec::new();
    for place in places.into_iter().take(count) {
        let has_cost = dealt.iter().any(|(fault, _)| fault.costs_data());
        let fits = |fault: &Fault| !(has_cost && fault.costs_data());
        if let Some(next) = faults.iter().position(fits) {
            dealt.push((faults.remove(next), place));
        }
    }
    dealt
}

/// Begins and ends faults in a random order; a fault can overlap with the next ones.
fn play(mut waiting: Vec<(Fault, usize)>, rng: &mut Rng) -> Vec<Step> {
    let mut steps = vec![run(rng)];
    let mut present = Vec::new();
    while !(waiting.is_empty() && present.is_empty()) {
        let begins = !waiting.is_empty() && (present.is_empty() || rng.below(3) > 0);
        steps.push(if begins {
            let (fault, place) = waiting.remove(0);
            present.push((fault, place));
            Step::Begin(fault, place)
        } else {
            let (fault, place) = present.remove(rng.below(present.len() as u64) as usize);
            Step::End(fault, place)
        });
        steps.push(run(rng));
    }
    steps.push(Step::Settle);
    steps
}

/// Long enough for an election, now and then.
fn run(rng: &mut Rng) -> Step {
    Step::Run(Duration::from_millis(50 + rng.below(1_200)))
}

fn any_place(rng: &mut Rng) -> usize {
    rng.below(PLACES as u64) as usize
}

fn shuffle<T>(items: &mut [T], rng: &mut Rng) {
    for last in (1..items.len()).rev() {
        items.swap(last, rng.below(last as u64 + 1) as usize);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEEDS: std::ops::Range<u64> = 0..1_000;

    #[test]
    fn a_seed_replays_its_schedule_and_no_other() {
        assert_eq!(plan(7), plan(7));
        assert_ne!(plan(7), plan(8));
    }

    #[test]
    fn every_schedule_has_every_fault_and_ends_it() {
        for steps in SEEDS.map(plan) {
            for fault in Fault::OVERLAPPING.into_iter().chain(Fault::ALONE) {
                let begins = |step: &Step| matches!(step, Step::Begin(it, _) if *it == fault);
                let at = steps.iter().position(begins).expect("it comes");
                let Step::Begin(_, place) = steps[at] else {
                    unreachable!("it was looked for");
                };
                let end = steps[at..].iter().position(|step| *step == Step::End(fault, place));
                let settled = steps[at..].iter().position(|step| *step == Step::Settle);
                assert!(end.expect("it ends") < settled.expect("the group is mended"));
            }
        }
    }

    #[test]
    fn a_majority_keeps_its_data_until_the_group_is_mended() {
        for steps in SEEDS.map(plan) {
            for round in steps.split(|step| *step == Step::Settle) {
                let begun = round.iter().filter_map(|step| match step {
                    Step::Begin(fault, place) => Some((*fault, *place)),
                    _ => None,
                });
                let begun: Vec<(Fault, usize)> = begun.collect();
                let costs = begun.iter().filter(|(fault, _)| fault.costs_data()).count();
                assert!(costs <= 1, "{begun:?}");
                let alone = begun.iter().any(|(fault, _)| Fault::ALONE.contains(fault));
                assert!(!alone || begun.len() == 1, "{begun:?}");
                let mut places: Vec<_> = begun.iter().map(|(_, place)| *place).collect();
                places.sort_unstable();
                places.dedup();
                assert_eq!(places.len(), begun.len(), "{begun:?}");
            }
        }
    }
}
