"""The last lines of a run say what has failed, and why."""

from pathlib import Path

from report import summary
from stages import Stage, run

NEXTEST = """<testsuites><testsuite name="blackbox">
<testcase classname="blackbox" name="passes" time="7.5"/>
<testcase classname="blackbox" name="is_left_out" time="0"><skipped/></testcase>
%s
</testsuite></testsuites>"""
PANIC = """<testcase classname="blackbox" name="story_%d" time="1"><failure type="test failure">
thread 'story' panicked at tests/story.rs:7:5:
waited in vain&#10;until it leads
stack backtrace:
   0: rust_begin_unwind</failure></testcase>"""


def ended(root, stages):
    return summary(run(stages, root, root / "logs", lambda _: None), [], Path("logs"))


def failing(root, count):
    (root / "report.xml").write_text(NEXTEST % "".join(PANIC % number for number in range(count)))
    return Stage("stories", 'cp report.xml "$JUNIT"; seq 1000; exit 100', "tests")


def test_a_failed_test_is_named_with_its_message(tmp_path):
    lines = ended(tmp_path, [failing(tmp_path, 1)])
    assert "FAILED [stories] blackbox story_0: tests/story.rs:7:5: waited in vain until it leads" in lines
    assert lines[lines.index("The slowest tests:") + 1] == "    7.5 s  blackbox passes"
    assert lines[-1] == "1 passed, 1 failed"


def test_the_last_line_says_whether_suites_stay_due():
    assert summary([], [], Path("logs"), [])[-1] == "0 passed, 0 failed; no suite stays due"
    assert summary([], [], Path("logs"), ["dns", "api"])[-1] == "0 passed, 0 failed; these suites stay due: dns api"


def test_any_number_of_failures_fits_into_the_last_hundred_lines(tmp_path):
    lines = ended(tmp_path, [failing(tmp_path, 500)])
    assert len(lines) < 100
    assert lines[-3].endswith("more failures") and lines[-1] == "1 passed, 500 failed"


def test_a_failed_stage_stops_only_those_that_need_it(tmp_path):
    build = Stage("build", r"printf 'Compiling\nerror: no such type\n  --> lib.rs:1:2\n'; false; touch built", "build")
    tests = Stage("tests", "touch tested", "tests", (build,))
    lines = ended(tmp_path, [tests, Stage("lint", "touch linted", "build")])
    assert "FAILED [build] error: no such type --> lib.rs:1:2" in lines
    assert any(line.startswith("tests") and "not run" in line for line in lines)
    assert [(tmp_path / name).exists() for name in ("built", "tested", "linted")] == [False, False, True]


def test_stages_of_a_lane_run_one_at_a_time_and_lanes_side_by_side(tmp_path):
    alone = [Stage(f"alone-{it}", "mkdir busy; sleep 0.1; rmdir busy", "tests") for it in range(3)]
    waits = "touch %s; timeout 60 sh -c 'until [ -e %s ]; do sleep 0.01; done'"
    meet = [Stage(own, waits % (own, other), own) for own, other in ("xy", "yx")]
    assert ended(tmp_path, [*alone, *meet])[-1] == "0 passed, 0 failed"
