//! When each name of a zone is verified next, and which names have had wrong or unverified answers for long enough to
//! be reported. Pure: the time is an argument.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use portolan_dns::DomainName;
use tokio::time::Instant;

use crate::findings::{Finding, Findings};
use crate::report::{NameReport, Verdict};

/// How many names are verified together.
const BATCH: usize = 20;
/// How many names with wrong answers are reported individually. Those names are queried often, so that the reported
/// problem clears soon after the cause is fixed.
const LISTED: usize = 20;
/// The shortest time between two checks of a name with wrong answers, whatever the grace period is.
const LEAST_PAUSE: Duration = Duration::from_millis(100);
/// The longest time between two checks of a name that gets wrong DNS answers. It applies only to the first `LISTED`
/// such names. Problem reports list only those names.
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// The domain names that wait for verification, ordered by the time at which each is due.
#[derive(Default)]
struct Queue {
    times: HashMap<DomainName, Instant>,
    order: BTreeSet<(Instant, DomainName)>,
    /// The earliest time at which the query rate limit allows the next batch.
    turn: Option<Instant>,
}

impl Queue {
    /// Adds a name, or makes it due sooner.
    fn add(&mut self, name: DomainName, due: Instant) {
        let due = self.remove(&name).map_or(due, |before| before.min(due));
        self.times.insert(name.clone(), due);
        self.order.insert((due, name));
    }

    fn remove(&mut self, name: &DomainName) -> Option<Instant> {
        let (name, due) = self.times.remove_entry(name)?;
        self.order.remove(&(due, name));
        Some(due)
    }

    fn next(&self) -> Option<Instant> {
        let (due, _) = self.order.first()?;
        Some(self.turn.map_or(*due, |turn| turn.max(*due)))
    }
}

/// A name whose last verification was wrong or inconclusive.
struct Difference {
    /// Since when verifying this DNS name has given its current result, as an `Instant` and in milliseconds since 1970.
    since: (Instant, u64),
    verdict: Verdict,
    /// The problem that is reported for the domain name. It is the last wrong or inconclusive verification result that
    /// outlasted the grace period.
    reported: Option<Finding>,
}

/// The domain names whose answers at the name servers are due to be verified now.
#[derive(Debug, PartialEq, Eq)]
pub struct Batch {
    pub names: BTreeSet<DomainName>,
    /// Whether the records of these names have changed recently, or the name servers answered wrongly for them at the
    /// last verification.
    pub is_urgent: bool,
}

/// The verification schedule of one zone.
pub struct Schedule {
    interval: Duration,
    /// The routine queue at index 0, and the urgent queue at index 1.
    queues: [Queue; 2],
    differences: BTreeMap<DomainName, Difference>,
}

impl Schedule {
    /// Creates the schedule for verifying a zone's DNS answers. `earlier` holds the names for which a previous leader
    /// reported wrong or unverified answers. These names stay reported until they are verified again.
    pub fn new(interval: Duration, earlier: Findings, now: Instant) -> Self {
        let mut schedule =
            Self { interval, queues: Default::default(), differences: BTreeMap::new() };
        for finding in earlier.listed {
            let name = finding.name.clone();
            let difference = Difference {
                since: (now, finding.since_ms),
                verdict: finding.verdict,
                reported: Some(finding),
            };
            schedule.add(name.clone(), now, true);
            schedule.differences.insert(name, difference);
        }
        schedule
    }

    /// Schedules a name for verification at `due`. Urgent names go before all routine ones.
    pub fn add(&mut self, name: DomainName, due: Instant, is_urgent: bool) {
        self.queues[usize::from(is_urgent)].add(name, due);
    }

    /// Forgets a name that no service has any more.
    pub fn remove(&mut self, name: &DomainName) {
        for queue in &mut self.queues {
            queue.remove(name);
        }
        self.differences.remove(name);
    }

    /// Schedules another verification of every domain name whose DNS answers were wrong or unverified, because the
    /// cause may be gone.
    pub fn retry_differences(&mut self, now: Instant) {
        for name in self.differences.keys() {
            self.queues[1].add(name.clone(), now);
        }
    }

    /// When the next batch is due.
    pub fn next(&self) -> Option<Instant> {
        self.queues.iter().filter_map(Queue::next).min()
    }

    /// The names to verify now. They stay due until [`record`](Self::record) or [`remove`](Self::remove).
    pub fn due(&self, now: Instant) -> Option<Batch> {
        [true, false].into_iter().find_map(|is_urgent| {
            let queue = &self.queues[usize::from(is_urgent)];
            queue.next().filter(|next| *next <= now)?;
            let due = queue.order.iter().take_while(|(due, _)| *due <= now);
            let names = due.take(BATCH).map(|(_, name)| name.clone()).collect();
            Some(Batch { names, is_urgent })
        })
    }

    /// Postpones the next batch of names to verify until `turn`, the time at which the query rate limit allows it.
    /// `is_urgent` selects whether the urgent or the routine queue waits.
    pub fn wait_until(&mut self, turn: Instant, is_urgent: bool) {
        self.queues[usize::from(is_urgent)].turn = Some(turn);
    }

    /// Records what the name servers answered for a batch of domain names, and schedules their next checks. A wrong or
    /// unverified answer is reported once it has lasted longer than `grace`.
    pub fn record(&mut self, reports: Vec<NameReport>, grace: Duration, now: Instant, now_ms: u64) {
        let mut has_recovered = false;
        for report in reports {
            let name = report.name.clone();
            let before = self.differences.remove(&name);
            self.remove(&name);
            self.add(name.clone(), now + self.interval, false);
            let (since, mut reported) = match before {
                Some(before) if before.verdict == report.verdict => (before.since, before.reported),
                before => ((now, now_ms), before.and_then(|it| it.reported)),
            };
            if report.verdict == Verdict::Right {
                has_recovered |= reported.is_some();
                continue;
            }
            let is_reported = reported.as_ref().is_some_and(|it| it.verdict == report.verdict);
            let has_lasted = is_reported || now >= since.0 + grace;
            let verdict = report.verdict;
            if has_lasted {
                reported = Some(Finding {
                    name: report.name,
                    services: report.services,
                    verdict,
                    reason: report.reason.unwrap_or_default(),
                    since_ms: since.1,
                });
            }
            let is_listed = || self.differences.range(..&name).nth(LISTED).is_none();
            if !has_lasted {
                self.add(name.clone(), since.0 + grace, true);
            } else if verdict == Verdict::Wrong && is_listed() {
                let pause = (grace / 2).clamp(LEAST_PAUSE, LONGEST_PAUSE);
                self.add(name.clone(), now + pause, true);
            }
            let difference = Difference { since, verdict, reported };
            self.differences.insert(name, difference);
        }
        if has_recovered {
            self.retry_differences(now);
        }
    }

    /// The names whose answers have been wrong or unverified for longer than the grace period.
    pub fn findings(&self) -> Findings {
        let mut findings = Findings::default();
        let reported = self.differences.values();
        for finding in reported.filter_map(|it| it.reported.as_ref()) {
            let (count, most) = match finding.verdict {
                Verdict::Wrong => (&mut findings.wrong, LISTED),
                _ => (&mut findings.not_verified, 1),
            };
            *count += 1;
            if *count <= most {
                findings.listed.push(finding.clone());
            }
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GRACE: Duration = Duration::from_secs(10);
    const INTERVAL: Duration = Duration::from_secs(600);

    fn name(number: usize) -> DomainName {
        DomainName::parse(&format!("n{number:03}.example.com")).unwrap()
    }

    /// Simulates the schedule from second `seconds[0]` to `seconds[1]`. Each name that is due for verification gets
    /// `verdict` as its result. Returns the number of verifications.
    fn run(schedule: &mut Schedule, start: Instant, seconds: [u64; 2], verdict: Verdict) -> usize {
        let mut verified = 0;
        for second in seconds[0]..=seconds[1] {
            let now = start + Duration::from_secs(second);
            while let Some(batch) = schedule.due(now) {
                verified += batch.names.len();
                let report = |name| NameReport {
                    name,
                    services: vec![],
                    verdict,
                    reason: None,
                    lines: vec![],
                };
                let reports = batch.names.into_iter().map(report).collect();
                schedule.record(reports, GRACE, now, second * 1_000);
            }
        }
        verified
    }

    fn schedule_of(names: usize) -> (Schedule, Instant) {
        let start = Instant::now();
        let mut schedule = Schedule::new(INTERVAL, Findings::default(), start);
        (0..names).for_each(|number| schedule.add(name(number), start, false));
        (schedule, start)
    }

    #[test]
    fn a_difference_is_reported_only_if_it_outlasts_the_grace() {
        for (later, wrong) in [(Verdict::Right, 0), (Verdict::Wrong, 1)] {
            let (mut schedule, start) = schedule_of(1);
            run(&mut schedule, start, [0, 9], Verdict::Wrong);
            assert_eq!(schedule.findings(), Findings::default());
            run(&mut schedule, start, [10, 10], later);
            assert_eq!(schedule.findings().wrong, wrong);
        }
    }

    #[test]
    fn a_dead_zone_costs_few_queries_and_recovers_as_a_whole() {
        let (mut schedule, start) = schedule_of(500);
        run(&mut schedule, start, [0, 10], Verdict::Wrong);
        let findings = schedule.findings();
        assert_eq!((findings.wrong, findings.listed.len()), (500, LISTED));
        assert!(run(&mut schedule, start, [11, 60], Verdict::Wrong) < 500);
        run(&mut schedule, start, [61, 66], Verdict::Right);
        assert_eq!(schedule.findings(), Findings::default());
        assert_eq!(run(&mut schedule, start, [67, 600], Verdict::Right), 0);
        assert_eq!(run(&mut schedule, start, [601, 700], Verdict::Right), 500);
    }

    #[test]
    fn finding_survives_a_leader_change_and_a_lost_packet() {
        let (mut schedule, start) = schedule_of(1);
        run(&mut schedule, start, [0, 10], Verdict::Wrong);
        let findings = schedule.findings();
        let mut next = Schedule::new(INTERVAL, findings.clone(), start);
        run(&mut next, start, [0, 0], Verdict::Wrong);
        assert_eq!(next.findings(), findings);
        run(&mut next, start, [1, 5], Verdict::NotVerified);
        assert_eq!(next.findings(), findings);
    }
}
