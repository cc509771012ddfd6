"""Which suites the gate runs, and which it skips."""

import subprocess

import pytest
import suites
from mirror import sources
from passes import Passes, is_input, matches
from stages import Stage, run, with_needs

TOOLS = Stage("tools", ":", "install", inputs=("tools.txt", "Cargo.lock"))
SUITES = [Stage(name, f"test ! -e target/{name}-fails", "tests", (TOOLS,), (name,)) for name in ("dns", "kv", "ui")]


@pytest.fixture
def gate(tmp_path):
    """Runs the suites that are due, and returns their names. All have passed once."""
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)
    (tmp_path / ".gitignore").write_text("/target\n")
    (tmp_path / "tools.txt").write_text("one\n")
    (tmp_path / "Cargo.lock").write_text('name = "theirs"\nchecksum = "1"\n')
    for suite in SUITES:
        (tmp_path / suite.name).mkdir()
        (tmp_path / suite.name / "lib.rs").write_text("one\n")

    def gate(all_suites=SUITES):
        passes = Passes(tmp_path / "target/passes.json", tmp_path)
        due = passes.due(all_suites)
        run(due, tmp_path, tmp_path / "target/logs", passes.record)
        return [suite.name for suite in due]

    assert gate() == ["dns", "kv", "ui"], "without a record, every suite is due"
    return gate


def test_while_nothing_changes_the_suites_take_turns(gate):
    assert [gate() for _ in range(4)] == [["dns"], ["kv"], ["ui"], ["dns"]]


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
    assert gate() == ["dns", "ui"]
    assert gate() == ["kv"]


def test_a_file_that_is_written_again_is_no_change(gate, tmp_path):
    (tmp_path / "ui/lib.rs").write_text("one\n")
    assert gate() == ["dns"]


def test_the_inputs_of_what_a_suite_needs_are_its_inputs_too(gate, tmp_path):
    (tmp_path / "tools.txt").write_text("two\n")
    assert gate() == ["dns", "kv", "ui"]


def test_only_other_peoples_crates_count_in_the_lock_file(gate, tmp_path):
    (tmp_path / "Cargo.lock").write_text('name = "ours"\nname = "theirs"\nchecksum = "1"\n')
    assert gate() == ["dns"]
    (tmp_path / "Cargo.lock").write_text('name = "ours"\nname = "theirs"\nchecksum = "2"\n')
    assert gate() == ["dns", "kv", "ui"]


def test_another_seed_reruns_every_suite(gate, monkeypatch):
    monkeypatch.setenv("PROPTEST_RNG_SEED", "another")
    assert gate() == ["dns", "kv", "ui"]


def test_the_last_pattern_that_matches_decides_about_an_input():
    stage = Stage("dns", ":", "tests", inputs=("harness", "!harness/redis*", "harness/redis/tls.rs"))
    names = ["harness/daemon.rs", "harness/redis.rs", "harness/redis/tls.rs", "other.rs"]
    assert [name for name in names if is_input(name, stage)] == ["harness/daemon.rs", "harness/redis/tls.rs"]


def test_a_changed_command_reruns_its_suite(gate):
    assert gate([*SUITES[:2], Stage("ui", "true", "tests", (TOOLS,), ("ui",))]) == ["dns", "ui"]


def test_a_suite_that_fails_with_the_inputs_of_its_pass_is_due_until_it_passes(gate, tmp_path):
    (tmp_path / "target/dns-fails").touch()
    assert [gate() for _ in range(2)] == [["dns"], ["dns", "kv"]]
    (tmp_path / "target/dns-fails").unlink()
    assert [gate() for _ in range(2)] == [["dns", "ui"], ["kv"]]


def test_a_damaged_record_skips_nothing(gate, tmp_path):
    (tmp_path / "target/passes.json").write_text('{"dns": {"inp')
    assert gate() == ["dns", "kv", "ui"]


def test_every_declared_input_exists(pytestconfig):
    names = sources(pytestconfig.rootpath.parent)
    for stage in with_needs(suites.OTHERS):
        for pattern in stage.inputs:
            assert any(matches(name, pattern.removeprefix("!")) for name in names), f"{stage.name} names {pattern}"


def test_every_file_of_the_product_is_an_input_of_some_suite(pytestconfig):
    others = [suite for suite in suites.OTHERS if suite.name != "gate"]
    product = [name for name in sources(pytestconfig.rootpath.parent) if name.startswith(("host/", "plugins/", "wit/"))]
    assert [name for name in product if not any(is_input(name, it) for it in others)] == ["host/clippy.toml"]
