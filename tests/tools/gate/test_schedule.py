"""The order of the due suites, and which of them run in the time that is left."""

from dataclasses import replace

from schedule import OVERDUE_WAITS, Due, in_order, run_in_time
from stages import Stage, Suite

TOOLS = Stage("tools", ":", "install")


def due(name, distance=0, minutes=1, **more):
    return Due(Suite(name, ":", "tests", (TOOLS,), minutes=minutes), distance, minutes * 60, **more)


def names(suites):
    return [it.suite.name for it in suites]


def gate(suites, spent, slowdown=1, installing=0, cold=False):
    """Runs on a clock at which `spent` minutes have passed. Returns the suites that ran, and the minute of the end."""
    minutes, ran = {"before": spent}, []

    def run(stages):
        for stage in stages:
            minutes[stage.name] = installing if stage is TOOLS else stage.minutes * slowdown
            ran.extend([] if stage is TOOLS else [stage.name])

    left = run_in_time(suites, run, lambda: sum(minutes.values()) * 60, cold)
    assert sorted(ran + names(left)) == sorted(names(suites))
    return ran, sum(minutes.values())


def test_a_failed_suite_comes_first_and_then_the_nearest():
    suites = [due("far", 6), due("near", 1), due("failed", 9, failed=True), due("subject", 0)]
    assert names(in_order(suites)) == ["failed", "subject", "near", "far"]


def test_a_tie_goes_to_the_suite_that_has_waited_longest():
    suites = [due("recent", passed_at=2), due("old", passed_at=1), due("left", waits=1, passed_at=3)]
    assert names(in_order(suites)) == ["left", "old", "recent"]


def test_a_suite_that_stays_due_moves_forward():
    def place(waits):
        return names(in_order([due("subject", 0), due("near", 1), due("far", 3, waits=waits)])).index("far")

    assert [place(waits) for waits in range(OVERDUE_WAITS + 1)] == [2, 2, 1, 1, 0]


def test_only_one_overdue_suite_goes_ahead_of_the_nearest():
    suites = [due("overdue", 2, waits=7), due("longest", 6, waits=8), due("subject", 1)]
    assert names(in_order(suites)) == ["longest", "subject", "overdue"]


def test_a_suite_that_does_not_fit_leaves_its_time_to_shorter_ones():
    suites = [due("subject", 0, 4), due("long", 1, 13), due("short", 2, 3), due("last", 3, 5)]
    assert gate(suites, spent=12) == (["subject", "short"], 19)


def test_the_clock_decides_and_not_the_plan():
    suites = [due(str(it), it, 2) for it in range(8)]
    assert [len(gate(suites, 6, slowdown)[0]) for slowdown in (1, 2)] == [8, 4]


def test_the_time_of_installing_counts():
    assert gate([due("first"), due("second", 1, 5)], spent=12, installing=6)[0] == ["first"]


def test_the_first_suite_runs_even_if_it_does_not_fit():
    assert gate([due("long", 0, 15), due("short", 1)], spent=12)[0] == ["long"]


def test_after_a_cold_build_the_nearest_suites_get_a_few_minutes():
    suites = [due("subject", 0, 3), due("long", 1, 13), due("short", 2, 1), due("last", 3, 3)]
    assert gate(suites, spent=28, cold=True) == (["subject", "short"], 32)
    assert gate(suites, spent=28)[0] == ["subject"]


def test_with_nothing_to_go_by_the_shortest_suite_comes_first():
    assert names(in_order([due("long", 9, 13), due("short", 9, 1)])) == ["short", "long"]


def test_no_suite_starves_while_every_change_is_near_other_suites():
    suites = [due("long", 6, 15), *(due(f"near-{it}", 0, 4) for it in range(3)), *(due(it, 9, 5) for it in "abc")]
    for _ in range(50):
        ran, _ = gate(suites, spent=12)
        suites = [replace(it, waits=0 if it.suite.name in ran else it.waits + 1) for it in suites]
        assert max(it.waits for it in suites) < OVERDUE_WAITS + len(suites)
