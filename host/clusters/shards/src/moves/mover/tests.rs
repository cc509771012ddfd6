//! Puts every phase, with every wish, before every observation, and checks each decision.

use std::collections::BTreeSet;

use itertools::iproduct;
use portolan_engine::{
    Arrival, Capacity, Carried, Choice, Claim, ClusterState, Contents, Emptied, EngineKind, Method,
    Migration, MigrationState, NodeError, Probe, Report, Role, Sent, SlotContents, SlotRange,
    SlotSet, WriteRefusal,
};

use super::decide::{Decision, Look, decide};
use super::memory::{Flight, Memory};
use super::observation::{
    Aftermath, Command, Copies, End, Facts, Landing, Observation, Outset, Reply, Transit,
};
use crate::model::samples::cluster;
use crate::model::{Cluster, Node};
use crate::moves::{
    Amount, FillRule, Job, JobState, Migrations, Phase, ShardFill, Step, Unconfirmed, Wish,
};

const NOW_MS: u64 = 1_000_000;
const WISHES: [Wish; 3] = [Wish::Run, Wish::Pause, Wish::Cancel];
const KEYS: u64 = 20;
/// The phases in which the two ends are asked about a step.
const WATCHED: [fn(Step) -> Phase; 5] = [
    Phase::Asked,
    Phase::Sending,
    Phase::Stopping,
    |step| Phase::Undoing(Step { returning: slots("1").into(), ..step }),
    |step| Phase::Closed(Step { unconfirmed: None, ..step }),
];

fn slots(text: &str) -> SlotRange {
    text.parse().unwrap()
}

fn silence() -> NodeError {
    NodeError::unreachable("it is down".into())
}

fn refusal() -> NodeError {
    NodeError::Refused("OOM".into())
}

fn name(phase: &Phase) -> &'static str {
    match phase {
        Phase::Idle => "Idle",
        Phase::Asked(_) => "Asked",
        Phase::Sending(_) => "Sending",
        Phase::Stopping(_) => "Stopping",
        Phase::Undoing(_) => "Undoing",
        Phase::Unconfirmed(_) => "Unconfirmed",
        Phase::Closed(_) => "Closed",
    }
}

/// Two shards of two nodes. The slots 0-9 are to move to the second, and a step has the first two.
struct Stage {
    cluster: Cluster,
    /// The changes of phase that have occurred.
    changes: BTreeSet<(&'static str, &'static str)>,
    /// The kinds of migrations that were stored and read back.
    stored: BTreeSet<(&'static str, String)>,
}

impl Stage {
    fn new(engine: EngineKind) -> Self {
        let mut cluster = Cluster { engine, ..cluster(2, 2) };
        cluster.shards[1].nodes[1].has_synced = true;
        Self { cluster, changes: BTreeSet::new(), stored: BTreeSet::new() }
    }

    fn master(&self, index: usize) -> &Node {
        self.cluster.shards[index].master().unwrap()
    }

    fn end(&self, index: usize, answers: bool) -> End {
        let state = match self.cluster.uses_gossip() {
            true => ClusterState::Gossip,
            false => ClusterState::At(self.cluster.version),
        };
        let id = Some(self.master(index).id.clone());
        let probe = Probe { id, ..Probe::new(state, Role::Master, 0) };
        End {
            probe: answers.then_some(probe).ok_or_else(silence),
            unchecked: None,
            has_ended: false,
        }
    }

    fn step(&self, method: Option<Method>) -> Step {
        let master = self.master(1).id.clone();
        Step {
            method,
            target: method.map(|_| master.clone()),
            has_collections: false,
            unconfirmed: Some(Unconfirmed {
                slots: slots("0-1"),
                keys: KEYS,
                source: 0,
                master,
                process: None,
            }),
            ..Step::of(slots("0-1"), NOW_MS - 5_000)
        }
    }

    fn job(&self, phase: Phase, wish: Wish) -> Job {
        let source = phase.step().map(|_| self.master(0).id.clone());
        Job { phase, wish, source, ..Job::new(0, slots("0-9"), self.cluster.shards[1].id, false) }
    }

    fn transit(
        &self,
        report: Report,
        copies: Copies,
        emptied: Result<Emptied, NodeError>,
    ) -> Transit {
        let replicas = vec![(self.cluster.shards[1].nodes[1].id.clone(), copies)];
        Transit {
            source: self.end(0, report.source.is_ok()),
            target: self.end(1, report.target.is_ok()),
            report,
            may_undo: true,
            capacity: None,
            holder: None,
            is_ttl_extended: false,
            landing: Some(Landing { replicas, emptied, is_sender_demoted: false }),
        }
    }

    /// Decides, and checks what holds for every decision.
    fn decide(
        &mut self,
        job: &Job,
        seen: &Observation,
        reply: Option<&Reply>,
        memory: &Memory,
    ) -> Decision {
        let (cluster, queue) = (&self.cluster, &Migrations::default());
        let rule = FillRule { max_percent: 90, accepts_evictions: false };
        let next = decide(Look { job, cluster, queue, rule, memory, reply, now_ms: NOW_MS }, seen);
        let (after, state) = (&next.job.phase, next.job.state());
        assert_eq!(next.job.wish, job.wish, "the wish is the operator's");
        assert_eq!(state.is_under_way(), after.is_in_transit(), "{next:?}");
        match &next.command {
            Some(Command::Prepare { .. }) => {
                assert!(*after == Phase::Idle && job.wish == Wish::Run)
            }
            Some(Command::Begin(_)) => {
                assert!(matches!(after, Phase::Asked(_)) && job.wish == Wish::Run)
            }
            Some(Command::Send(_)) => {
                assert!(matches!(after, Phase::Sending(_)) && job.wish == Wish::Run)
            }
            Some(Command::CallOff(_)) => assert!(matches!(after, Phase::Stopping(_)), "{next:?}"),
            Some(Command::TakeBack(slots)) => {
                assert!(
                    matches!(after, Phase::Undoing(it) if it.returning == *slots),
                    "stored first: {next:?}"
                );
            }
            Some(Command::KeepSentKeys) => assert!(next.cluster.is_none(), "{next:?}"),
            None if after.is_in_transit() && name(after) == name(&job.phase) => {
                let waits = !next.pause.is_zero() || next.memory.rest(NOW_MS).is_some();
                assert!(waits, "it would spin: {job:?} {reply:?} {next:?}");
            }
            None => {}
        }
        if name(after) != name(&job.phase) {
            self.changes.insert((name(&job.phase), name(after)));
        }
        if self.stored.insert((name(after), format!("{state:?}"))) {
            let mut queue = Migrations::default();
            queue.jobs.push_back(next.job.clone());
            let read: Migrations =
                serde_json::from_value(serde_json::to_value(&queue).unwrap()).unwrap();
            assert_eq!((&read.jobs[0].phase, read.jobs[0].state()), (after, state));
        }
        next
    }

    /// The slots that a decision gives to the target. Until a replica has them, it cannot take over, and the step is
    /// remembered.
    fn handed_over(&self, job: &Job, next: &Decision, copies: Copies) -> SlotSet {
        let after = next.cluster.as_ref().unwrap_or(&self.cluster);
        let moved = after.shards[1].slots.without(&self.cluster.shards[1].slots);
        if !moved.is_empty() && copies != Copies::Confirmed {
            assert!(!after.shards[1].nodes[1].has_synced, "{next:?}");
            let is_unconfirmed = |job: &Job| job.step().is_some_and(|it| it.unconfirmed.is_some());
            assert_eq!(is_unconfirmed(&next.job), is_unconfirmed(job), "{next:?}");
        }
        moved
    }

    fn changes(&self) -> String {
        Vec::from_iter(self.changes.iter().map(|(from, to)| format!("{from}>{to}"))).join(" ")
    }
}

/// What an end can say about the slots 0 and 1.
fn claims() -> Vec<Result<Claim, NodeError>> {
    let set = |text: Option<&str>| text.map(slots).map(SlotSet::from).unwrap_or_default();
    let said = iproduct!([None, Some("0"), Some("0-1")], [None, Some("1")]);
    said.map(|(moved, open)| Ok(Claim { moved: set(moved), open: set(open) }))
        .chain([Err(silence())])
        .collect()
}

fn tasks(stage: &Stage) -> [Option<Migration>; 5] {
    use MigrationState::{Failed, Retrying, Running, Succeeded};
    let task = |state| Migration::new(slots("0-1"), stage.master(1).id.clone(), state);
    [None, Some(Running), Some(Retrying), Some(Failed), Some(Succeeded)].map(|it| it.map(task))
}

fn is_active(task: Option<&Migration>) -> bool {
    task.is_some_and(|it| matches!(it.state, MigrationState::Running | MigrationState::Retrying))
}

#[test]
fn no_redis_slot_is_left_open_and_none_changes_its_owner_without_proof() {
    let mut stage = Stage::new(EngineKind::Redis);
    let carried = Reply::Sent(Sent::Carried(Carried { keys: 1, conflicts: 0 }));
    let replies =
        [Reply::Sent(Sent::Begun), carried, Reply::Failed(refusal()), Reply::Failed(silence())];
    let replies = Vec::from_iter(replies.iter().map(Some).chain([None]));
    let methods = [Some(Method::Atomic), Some(Method::KeyByKey), None];
    let jobs = iproduct!(WATCHED, methods, WISHES);
    let jobs = Vec::from_iter(
        jobs.map(|(phase, method, wish)| stage.job(phase(stage.step(method)), wish)),
    );
    // Whether a replica confirms, whether all members are upgraded, and whether the source is still trusted.
    let circumstances = [
        (Copies::Confirmed, true, true),
        (Copies::Behind, false, true),
        (Copies::Confirmed, true, false),
    ];
    for (source, target, task, (copies, may_undo, is_trusted)) in
        iproduct!(claims(), claims(), tasks(&stage), circumstances)
    {
        let report = Report {
            source: source.clone(),
            target: target.clone(),
            task: task.clone(),
            import: None,
        };
        let mut transit =
            Transit { may_undo, ..stage.transit(report.clone(), copies, Ok(Emptied::default())) };
        transit.source.unchecked = (!is_trusted).then(|| "it was restarted".into());
        let seen = Observation::Transit(Box::new(transit));
        for (job, reply) in iproduct!(&jobs, &replies) {
            let next = stage.decide(job, &seen, *reply, &Memory::default());
            let case = || format!("{job:?}\n{report:?}\n{reply:?}\n{next:?}");
            let moved = stage.handed_over(job, &next, copies);
            for slot in moved.iter().filter_map(SlotRange::single) {
                let has_left = source
                    .as_ref()
                    .is_ok_and(|it| it.moved.contains(slot) && !it.open.contains(slot));
                let has_come = target.iter().all(|it| it.moved.contains(slot));
                assert!(
                    has_left
                        && has_come
                        && is_trusted
                        && !job.step().unwrap().returning.contains(slot),
                    "{}",
                    case()
                );
            }
            let is_undoing = |job: &Job| matches!(job.phase, Phase::Undoing(_));
            assert!(may_undo || is_undoing(job) || !is_undoing(&next.job), "{}", case());
            if next.job.phase.is_in_transit()
                || moved.count() == 2
                || name(&next.job.phase) == name(&job.phase)
            {
                continue;
            }
            // The step has ended without all of its slots.
            assert!(source.is_ok() && is_trusted && !is_active(task.as_ref()), "{}", case());
            for claim in [&source, &target].into_iter().flatten() {
                assert!(claim.open.union(&claim.moved).without(&moved).is_empty(), "{}", case());
            }
            assert!(
                target.is_ok() || next.job.step().is_some(),
                "a silent target is asked again: {}",
                case()
            );
        }
    }
    assert_eq!(
        stage.changes(),
        "Asked>Idle Asked>Sending Asked>Stopping Asked>Unconfirmed Closed>Idle Closed>Stopping Sending>Idle Sending>Stopping \
         Sending>Unconfirmed Stopping>Closed Stopping>Idle Stopping>Unconfirmed Stopping>Undoing Undoing>Closed \
         Undoing>Stopping Undoing>Unconfirmed"
    );
}

#[test]
fn no_command_goes_to_a_successor_that_has_not_taken_over() {
    let mut stage = Stage::new(EngineKind::Redis);
    let replies = [None, Some(Reply::Failed(refusal()))];
    for (source, target, is_source) in iproduct!(claims(), claims(), [true, false]) {
        let report = Report { source, target, task: None, import: None };
        let mut transit = stage.transit(report, Copies::Confirmed, Ok(Emptied::default()));
        let end = if is_source { &mut transit.source } else { &mut transit.target };
        let Ok(probe) = &mut end.probe else { continue };
        probe.role = Role::Slave;
        let seen = Observation::Transit(Box::new(transit));
        for (phase, wish, reply) in iproduct!(WATCHED, WISHES, &replies) {
            let job = stage.job(phase(stage.step(Some(Method::KeyByKey))), wish);
            let next = stage.decide(&job, &seen, reply.as_ref(), &Memory::default());
            assert!(next.command.is_none() && next.job.attempts == 0, "{job:?}\n{next:?}");
        }
    }
}

#[test]
fn keys_are_counted_once_whether_or_not_the_engine_has_counted_them() {
    let mut stage = Stage::new(EngineKind::Redis);
    let arrived = Ok(Claim { moved: slots("0-1").into(), open: SlotSet::default() });
    let report = Report { source: arrived.clone(), target: arrived, task: None, import: None };
    let seen = stage.transit(report, Copies::Confirmed, Ok(Emptied::default()));
    let seen = Observation::Transit(Box::new(seen));
    let size = Amount { slots: 2, keys: KEYS, bytes: 1_000 };
    let job =
        stage.job(Phase::Sending(Step { size, ..stage.step(Some(Method::KeyByKey)) }), Wish::Run);
    for (keys, counted) in [(0, KEYS), (7, KEYS), (KEYS, KEYS), (KEYS + 3, KEYS + 3)] {
        let reply = Reply::Sent(Sent::Carried(Carried { keys, conflicts: 0 }));
        let next = stage.decide(&job, &seen, Some(&reply), &Memory::default());
        assert_eq!((next.job.keys_moved, next.job.bytes_moved), (Some(counted), 1_000));
    }
}

#[test]
fn a_slow_step_names_the_setting_to_raise() {
    let mut stage = Stage::new(EngineKind::Kvrocks);
    let (claim, task) = (Ok(Claim::default()), tasks(&stage)[1].clone());
    let report = Report { source: claim.clone(), target: claim, task, import: None };
    let seen = stage.transit(report, Copies::Confirmed, Ok(Emptied::default()));
    let seen = Observation::Transit(Box::new(seen));
    let reasons = [5_000, NOW_MS].map(|age_ms| {
        let step = Step { started_at_ms: NOW_MS - age_ms, ..stage.step(Some(Method::Kvrocks)) };
        let job = stage.job(Phase::Sending(step), Wish::Run);
        stage.decide(&job, &seen, None, &Memory::default()).job.reason
    });
    assert!(matches!(&reasons, [None, Some(it)] if it.contains("raise that")), "{reasons:?}");
}

#[test]
fn a_kvrocks_source_drops_its_copy_only_when_the_target_is_known_to_have_it() {
    use Arrival::{No, Open, Remembered, Served};
    let mut stage = Stage::new(EngineKind::Kvrocks);
    let replies = [Sent::Begun, Sent::Busy, Sent::Forbidden].map(Reply::Sent);
    let replies = Vec::from_iter(
        replies
            .into_iter()
            .chain([Reply::Kept(Ok(())), Reply::Failed(refusal())])
            .map(Some)
            .chain([None]),
    );
    let jobs = iproduct!(WATCHED, [false, true], WISHES).map(|(phase, was_there, wish)| {
        stage.job(phase(Step { was_there, ..stage.step(Some(Method::Kvrocks)) }), wish)
    });
    let jobs = Vec::from_iter(jobs.filter(|it| !matches!(it.phase, Phase::Undoing(_))));
    let exports = tasks(&stage)
        .into_iter()
        .filter(|it| it.iter().all(|it| it.state != MigrationState::Retrying));
    let exports = Vec::from_iter(exports.map(Ok).chain([Err(silence())]));
    let imports = [Ok(No), Ok(Open), Ok(Remembered), Ok(Served), Err(silence())];
    let inspections =
        [(0, 0), (1, 0), (0, 1)].map(|(keys, doubtful)| Ok(Emptied { keys, doubtful }));
    let inspections = Vec::from_iter(inspections.into_iter().chain([Err(refusal())]));
    let mut memory = Memory::default();
    memory.flight = Some(Flight::default());
    for (export, import, emptied, copies) in
        iproduct!(exports, imports, inspections, [Copies::Confirmed, Copies::Behind])
    {
        let report = Report {
            source: export.clone().map(|_| Claim::default()),
            target: import.clone().map(|_| Claim::default()),
            task: export.clone().ok().flatten(),
            import: import.clone().ok().map(|it| (slots("0-1"), it)),
        };
        let seen =
            Observation::Transit(Box::new(stage.transit(report.clone(), copies, emptied.clone())));
        for (job, reply) in iproduct!(&jobs, &replies) {
            let next = stage.decide(job, &seen, reply.as_ref(), &memory);
            let case = || format!("{job:?}\n{report:?}\n{reply:?}\n{next:?}");
            if !stage.handed_over(job, &next, copies).is_empty() {
                let is_fresh =
                    !job.step().unwrap().was_there || matches!(job.phase, Phase::Sending(_));
                let is_reported = report.was_sent(slots("0-1")) || import == Ok(Remembered);
                assert!(
                    !is_active(report.task.as_ref())
                        && (import == Ok(Served) || is_fresh && is_reported),
                    "{}",
                    case()
                );
                let is_kept = matches!(reply, Some(Reply::Kept(_)))
                    && next.cluster.as_ref().unwrap().shards[1].loss.is_some();
                assert!(emptied == Ok(Emptied::default()) || is_kept, "{}", case());
            } else if job.phase.is_in_transit() && !next.job.phase.is_in_transit() {
                assert!(
                    export.is_ok() && !is_active(report.task.as_ref()) && import != Ok(Open),
                    "{}",
                    case()
                );
                assert!(
                    next.job.step().is_some() && next.needs_push
                        || next.job.step().unwrap().receiver.is_none()
                );
            }
        }
    }
    assert_eq!(
        stage.changes(),
        "Asked>Idle Asked>Sending Asked>Stopping Asked>Unconfirmed Closed>Idle Closed>Stopping Sending>Idle Sending>Stopping \
         Sending>Unconfirmed Stopping>Closed Stopping>Idle Stopping>Unconfirmed"
    );
}

#[test]
fn a_step_begins_only_at_the_wish_to_run_and_without_any_obstacle() {
    let obstacles: [fn(&mut Outset); 14] = [
        |it| it.upgrade = Some("member 2 is older".into()),
        |it| it.half_moved = Some("half moved".into()),
        |it| it.disagreement = Some("epochs differ".into()),
        |it| it.source.probe = Err(silence()),
        |it| it.target.probe = Err(silence()),
        |it| it.source.unchecked = Some("restarted".into()),
        |it| it.target.unchecked = Some("restarted".into()),
        |it| it.source.probe.as_mut().unwrap().role = Role::Slave,
        |it| it.target.probe.as_mut().unwrap().role = Role::Slave,
        |it| it.copies = Copies::Behind,
        |it| it.copies = Copies::Unlinked,
        |it| it.copies = Copies::Silent,
        |it| it.facts = Err(refusal()),
        |it| {
            it.target.probe.as_mut().unwrap().write_refusal =
                Some(WriteRefusal { reason: "MISCONF".into(), is_storage: true })
        },
    ];
    let contents = Contents {
        filled: vec![SlotContents { keys: KEYS, bytes: 1_000, ..SlotContents::default() }],
        ..Contents::default()
    };
    for (engine, method) in [
        (EngineKind::Redis, Method::Atomic),
        (EngineKind::Redis, Method::KeyByKey),
        (EngineKind::Kvrocks, Method::Kvrocks),
    ] {
        let mut stage = Stage::new(engine);
        let measured = Reply::Measured { method, is_exact: true, contents: contents.clone() };
        let replies = [
            None,
            Some(Reply::Failed(refusal())),
            Some(Reply::Unsuitable("no".into())),
            Some(measured),
        ];
        for (obstacle, wish, reply) in
            iproduct!(obstacles.iter().map(Some).chain([None]), WISHES, &replies)
        {
            let fill = |index: usize| {
                ShardFill(Vec::from_iter(
                    stage.cluster.shards[index]
                        .nodes
                        .iter()
                        .map(|it| (it.addr.clone(), Capacity::default())),
                ))
            };
            let facts = Facts {
                choice: Choice::of(method),
                source: fill(0),
                target: fill(1),
                report: None,
                persists: false,
                is_log_unnoted: false,
            };
            let (source, target) = (stage.end(0, true), stage.end(1, true));
            let mut seen = Outset {
                source,
                target,
                upgrade: None,
                half_moved: None,
                disagreement: None,
                copies: Copies::Confirmed,
                facts: Ok(facts),
            };
            obstacle.into_iter().for_each(|it| it(&mut seen));
            let job = stage.job(Phase::Idle, wish);
            let next = stage.decide(
                &job,
                &Observation::Outset(Box::new(seen)),
                reply.as_ref(),
                &Memory::default(),
            );
            let may_begin = obstacle.is_none()
                && wish == Wish::Run
                && matches!(reply, Some(Reply::Measured { .. }));
            assert_eq!(
                next.job.step().is_some_and(|it| it.unconfirmed.is_some()),
                may_begin,
                "{next:?}"
            );
            assert!(
                obstacle.is_none() || wish != Wish::Run || next.job.reason.is_some(),
                "it says why: {next:?}"
            );
        }
        assert_eq!(stage.changes(), "Idle>Asked");
    }
}

#[test]
fn a_step_is_forgotten_only_when_a_replica_has_it_or_its_loss_is_counted() {
    let all_copies = [Copies::Silent, Copies::Unlinked, Copies::Behind, Copies::Confirmed];
    for (engine, arrived) in iproduct!([EngineKind::Redis, EngineKind::Kvrocks], ["0", "0-1"]) {
        let mut stage = Stage::new(engine);
        stage.cluster.move_slots(&slots(arrived).into(), 0, 1);
        let processes = [Ok(None), Ok(Some("another".to_owned())), Err(silence())];
        let counts = [None, Some(KEYS - 1), Some(KEYS)];
        for (wish, process, is_checked, copies, found_keys) in
            iproduct!(WISHES, processes, [false, true], all_copies, counts)
        {
            let mut target = stage.end(1, process.is_ok());
            target.probe.iter_mut().for_each(|it| it.process = process.clone().unwrap());
            target.unchecked = (!is_checked).then(|| "it was restarted".into());
            let seen = Observation::Aftermath(Box::new(Aftermath {
                target,
                copies,
                found_keys,
                forbidden: Ok(None),
            }));
            let job = stage.job(Phase::Unconfirmed(stage.step(None)), wish);
            let next = stage.decide(&job, &seen, None, &Memory::default());
            let is_settled = match &process {
                Ok(None) => copies == Copies::Confirmed,
                Ok(Some(_)) => found_keys.is_some(),
                Err(_) => false,
            } && is_checked;
            assert_eq!(!matches!(next.job.phase, Phase::Unconfirmed(_)), is_settled, "{next:?}");
            let lost = next.cluster.as_ref().and_then(|it| Some(it.shards[1].loss.as_ref()?.count));
            let is_short = is_settled && process != Ok(None) && found_keys < Some(KEYS);
            assert_eq!(lost, is_short.then_some(1), "{next:?}");
            assert!(!is_short || next.job.state() != JobState::Queued);
        }
    }
}
