"""Which suites are due, and what the gate remembers of them."""

import pytest
from inputs import DISTANT, Graph
from mirror import git
from passes import Passes
from stages import Outcome, Stage, Suite, run

TOOLS = Stage("tools", ":", "install", files=("tools.txt", "Cargo.lock"))
SUITES = [Suite(it, f"test ! -e target/{it}-fails", "tests", (TOOLS,), subject=(it,)) for it in ("dns", "kv", "ui")]


@pytest.fixture
def load(tmp_path):
    """Reads the record of a checkout with three suites."""
    git(tmp_path, "init", "--quiet")
    (tmp_path / ".gitignore").write_text("/target\n")
    (tmp_path / "tools.txt").write_text("one\n")
    (tmp_path / "Cargo.lock").write_text('name = "theirs"\nchecksum = "1"\n')
    for suite in SUITES:
        (tmp_path / suite.name).mkdir()
        (tmp_path / suite.name / "lib.rs").write_text("one\n")
    return lambda suites=SUITES, **more: Passes(tmp_path / "target/passes.json", Graph(tmp_path, {}), suites, **more)


@pytest.fixture
def gate(load, tmp_path):
    """Runs the suites that are due, and returns their names. All have passed once."""

    def gate(all_suites=SUITES):
        passes = load(all_suites)
        due = [it.suite for it in passes.due(list)]
        run(due, tmp_path, tmp_path / "target/logs", passes.record)
        return [suite.name for suite in due]

    assert gate() == ["dns", "kv", "ui"], "without a record, every suite is due"
    return gate


def distances(passes, latest_change=()):
    return {it.suite.name: it.distance for it in passes.due(lambda: latest_change)}


def test_while_nothing_changes_no_suite_is_due(gate):
    assert gate() == []


@pytest.mark.parametrize(
    "change",
    [
        lambda folder: (folder / "lib.rs").write_text("two\n"),
        lambda folder: (folder / "new.rs").write_text(""),
        lambda folder: (folder / "lib.rs").unlink(),
        lambda folder: (folder / "lib.rs").rename(folder / "main.rs"),
        lambda folder: (folder / "lib.rs").chmod(0o755),
    ],
    ids=["content", "new file", "removed file", "name", "mode"],
)
def test_a_changed_input_reruns_its_suite_once(gate, tmp_path, change):
    change(tmp_path / "ui")
    assert [gate(), gate()] == [["ui"], []]


def test_a_file_that_is_written_again_is_no_change(gate, tmp_path):
    (tmp_path / "ui/lib.rs").write_text("one\n")
    assert gate() == []


def test_the_inputs_of_what_a_suite_needs_are_its_inputs_too(gate, tmp_path):
    (tmp_path / "tools.txt").write_text("two\n")
    assert gate() == ["dns", "kv", "ui"]


def test_only_other_peoples_crates_count_in_the_lock_file(gate, tmp_path):
    (tmp_path / "Cargo.lock").write_text('name = "ours"\nname = "theirs"\nchecksum = "1"\n')
    assert gate() == []
    (tmp_path / "Cargo.lock").write_text('name = "ours"\nname = "theirs"\nchecksum = "2"\n')
    assert gate() == ["dns", "kv", "ui"]


def test_another_seed_reruns_every_suite(gate, monkeypatch):
    monkeypatch.setenv("PROPTEST_RNG_SEED", "another")
    assert gate() == ["dns", "kv", "ui"]


def test_a_changed_command_reruns_its_suite(gate):
    assert gate([*SUITES[:2], Suite("ui", "true", "tests", (TOOLS,), subject=("ui",))]) == ["ui"]


def test_a_suite_that_fails_with_the_inputs_of_its_pass_is_due_until_it_passes(gate, load, tmp_path):
    (tmp_path / "target/dns-fails").touch()
    run(SUITES, tmp_path, tmp_path / "target/logs", load().record)
    assert [it.failed for it in load().due(list)] == [True]
    assert gate() == ["dns"]
    (tmp_path / "target/dns-fails").unlink()
    assert [gate(), gate()] == [["dns"], []]


@pytest.mark.parametrize("text", ['{"dns": {"inp', "[]", '{"dns": 1}', '{"dns": {"inputs": "0", "at": 1}}'])
def test_a_damaged_record_skips_nothing(gate, tmp_path, text):
    (tmp_path / "target/passes.json").write_text(text)
    assert gate() == ["dns", "kv", "ui"]


def test_a_suite_is_as_near_as_its_nearest_changed_input(gate, load, tmp_path):
    (tmp_path / "tools.txt").write_text("two\n")
    (tmp_path / "kv/lib.rs").unlink()
    assert distances(load()) == {"dns": 1, "kv": 0, "ui": 1}


def test_without_a_pass_the_latest_change_gives_the_distance(load):
    assert load().is_cold()
    assert distances(load(), ["ui/lib.rs", "README.md"]) == {"dns": DISTANT, "kv": DISTANT, "ui": 0}


def test_waits_are_counted_until_the_suite_runs(load, tmp_path):
    for _ in range(2):
        passes = load()
        passes.record_waits(passes.due(list)[:2])
    load().record(Outcome(SUITES[0], 1, 0, 0, tmp_path))
    assert [it.waits for it in load().due(list)] == [0, 2, 0]


def test_a_timed_pass_replaces_the_estimate_and_stretches_the_others(load, tmp_path):
    assert [load().expected_seconds(it) for it in SUITES] == [60, 60, 60]
    load().record(Outcome(SUITES[0], 0, 150, 0, tmp_path))
    load().record(Outcome(SUITES[0], 1, 2, 0, tmp_path))
    load().record(Outcome(SUITES[1], 0, 90, 0, tmp_path))
    assert [load().expected_seconds(it) for it in SUITES] == [150, 90, 120]


def test_a_run_that_does_not_count_leaves_no_record(load, tmp_path):
    load(saves=False).record(Outcome(SUITES[0], 0, 1, 0, tmp_path))
    assert load().is_cold()
