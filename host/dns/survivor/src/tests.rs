//! Test scenarios with two sites. A scenario is repeated with its fault injected at each moment in turn.

use crate::simulation::setup::{INTERVAL, Setup};
use crate::simulation::simulator::{Link, Simulator};
use crate::{LineRule, PlanError, ProtocolPlan, Timing};

const BJ: usize = 0;
const SH: usize = 1;

fn two(seed: u64) -> Simulator {
    let mut simulator = Simulator::new(seed, Some(Setup::of_two()), None);
    simulator.run_until(6 * INTERVAL);
    assert_eq!(owners(&simulator), [BJ, SH]);
    simulator
}

/// The site that each line's record points to.
fn owners(simulator: &Simulator) -> Vec<usize> {
    simulator.provider.records.iter().map(|it| *it.now()).collect()
}

fn cut(simulator: &mut Simulator) {
    simulator.sites[SH].side = 1;
}

fn pass(simulator: &mut Simulator, intervals: u64) {
    let end = simulator.now + intervals * INTERVAL;
    simulator.run_until(end);
    simulator.invariants.verdict().unwrap();
}

#[test]
fn two_sites_that_lose_one_another_keep_their_own_lines() {
    let mut simulator = two(1);
    cut(&mut simulator);
    pass(&mut simulator, 40);
    assert_eq!(owners(&simulator), [BJ, SH]);
    assert_eq!(simulator.invariants.takeovers, 0);
    assert!(simulator.holds(BJ, 0) && simulator.holds(SH, 1));
}

#[test]
fn lines_of_a_dead_site_move_and_return_when_it_is_back() {
    let mut simulator = two(2);
    cut(&mut simulator);
    pass(&mut simulator, 5);
    simulator.kill(BJ);
    pass(&mut simulator, 12);
    assert_eq!(owners(&simulator), [SH, SH]);
    simulator.revive(BJ);
    pass(&mut simulator, 12);
    assert_eq!(owners(&simulator), [BJ, SH]);
    assert_eq!((simulator.invariants.takeovers, simulator.invariants.returns), (1, 1));
}

#[test]
fn no_takeover_without_provider_access_or_from_a_serving_site() {
    let mut simulator = two(3);
    simulator.sites[SH].link = Link::Cut;
    simulator.kill(BJ);
    pass(&mut simulator, 20);
    assert_eq!(owners(&simulator), [BJ, SH]);
    // The daemon at `bj` stops, but its service stays up. Only the quorum is lost.
    let mut simulator = two(4);
    simulator.stop(BJ);
    pass(&mut simulator, 20);
    assert_eq!(owners(&simulator), [BJ, SH]);
}

#[test]
fn partition_that_heals_at_any_moment_leaves_one_owner_and_history() {
    for step in 0..120 {
        let mut simulator = two(100 + step);
        cut(&mut simulator);
        pass(&mut simulator, 2);
        simulator.kill(BJ);
        let healed = simulator.now + step * INTERVAL / 10;
        simulator.run_until(healed);
        simulator.revive(BJ);
        if step % 2 == 0 {
            simulator.heal();
        }
        pass(&mut simulator, 14);
        simulator.heal();
        pass(&mut simulator, 14);
        assert_eq!(owners(&simulator), [BJ, SH], "step {step}");
        assert!(simulator.invariants.takeovers <= 1, "step {step}");
        assert_eq!(simulator.invariants.takeovers, simulator.invariants.returns, "step {step}");
        assert_eq!(moves_reported(&simulator, SH), simulator.invariants.takeovers, "step {step}");
    }
}

/// How many moves of DNS lines that a site made without a quorum are in the group's stored history.
fn moves_reported(simulator: &Simulator, at: usize) -> usize {
    let moves = simulator.history.iter().filter(|action| action.is_move());
    moves.filter(|action| action.site == simulator.setup.sites[at]).count()
}

/// Runs the simulation until a condition holds, and stops right after that.
fn pass_until(simulator: &mut Simulator, holds: impl Fn(&Simulator) -> bool) {
    let end = simulator.now + 100 * INTERVAL;
    while !holds(simulator) {
        assert!(simulator.now < end, "it never happens");
        simulator.run_until(simulator.now + INTERVAL / 100);
        simulator.invariants.verdict().unwrap();
    }
}

/// Brings the simulation to the state in which one site has just taken the other's DNS line, and the partition has
/// healed.
fn healed_after_a_takeover(mut simulator: Simulator) -> Simulator {
    cut(&mut simulator);
    simulator.kill(BJ);
    pass_until(&mut simulator, |simulator| simulator.invariants.takeovers == 1);
    simulator.sites[SH].link = Link::Good;
    simulator.revive(BJ);
    simulator.heal();
    simulator
}

#[test]
fn a_line_is_not_free_before_the_group_knows_that_it_was_moved() {
    for seed in 0..200 {
        let mut simulator = two(seed);
        // For half of the seeds, make the site's connection to the DNS provider lossy. The site may then learn only
        // from a later read that its record change succeeded.
        if seed % 2 == 0 {
            simulator.sites[SH].link = Link::Bad;
        }
        let mut simulator = healed_after_a_takeover(simulator);
        pass_until(&mut simulator, |simulator| simulator.is_free(SH, 0));
        assert_eq!(moves_reported(&simulator, SH), 1, "seed {seed}");
    }
}

#[test]
fn line_is_freed_even_if_its_move_cannot_be_merged_into_history() {
    let mut simulator = two(6);
    simulator.merge_time = 1_000 * INTERVAL;
    let mut simulator = healed_after_a_takeover(simulator);
    pass(&mut simulator, 2);
    assert!(!simulator.is_free(SH, 0));
    pass(&mut simulator, 3);
    assert!(simulator.is_free(SH, 0));
}

#[test]
fn a_group_that_was_whole_all_along_never_writes_into_the_zone() {
    let mut simulator = Simulator::new(5, Some(Setup::of_two()), None);
    pass(&mut simulator, 30);
    assert!(simulator.recorded.is_empty());
}

#[test]
fn a_plan_that_cannot_work_says_what_to_change() {
    let setup = Setup::of_two();
    let zone = setup.plan(0).zone.clone();
    let timing = Timing {
        interval: std::time::Duration::from_secs(10),
        quorum_delay: std::time::Duration::ZERO,
        settle: std::time::Duration::from_secs(3),
        flight: std::time::Duration::from_secs(1),
    };
    let plan = |lines: Vec<LineRule>, timing| ProtocolPlan::new(zone.clone(), 1, 0, lines, timing);
    let error = plan(setup.lines.clone(), timing).unwrap_err().to_string();
    assert!(error.contains("set the interval to 12s or more"), "{error}");
    let timing = Timing { settle: std::time::Duration::from_secs(2), ..timing };
    assert!(plan(setup.lines.clone(), timing).is_ok());
    let twice = [setup.lines.clone(), setup.lines.clone()].concat();
    assert!(matches!(plan(twice, timing), Err(PlanError::Twice { .. })));
}
