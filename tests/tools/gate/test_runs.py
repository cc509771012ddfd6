"""Whole runs of .ci/run, in a checkout whose stages take no time."""

import os
import re
import shutil
import subprocess

import pytest
from mirror import git

SUITES = """
from stages import Stage, Suite

BUILD = Stage("build", "test ! -e broken", "build")
LINTS, CORE = [], [BUILD]
OTHERS = [
    Suite(name, f"test ! -e {name}/fails", "tests", (BUILD,), subject=(name,), minutes=minutes)
    for name, minutes in {"long": 60, "longer": 90, "short": 1}.items()
]
BY_NAME = {it.name: it for it in OTHERS}
"""
MAKEFILE = """
test:
\t@python3 -B tests/tools/gate test --also $(ALSO)
suite:
\t@python3 -B tests/tools/gate run $(NAME)
"""


def commit(root, *names):
    for name in names:
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).write_text("")
    git(root, "add", "--all")
    git(root, "-c", "user.name=a", "-c", "user.email=a@example.test", "commit", "--quiet", "--message=a")


@pytest.fixture
def checkout(pytestconfig, tmp_path):
    """A clone with an upstream branch."""
    first = tmp_path / "first"
    for folder in (".ci", "tests/tools/gate"):
        shutil.copytree(pytestconfig.rootpath.parent / folder, first / folder)
    shutil.copy(pytestconfig.rootpath.parent / "rust-toolchain.toml", first)
    (first / "tests/tools/gate/suites.py").write_text(SUITES)
    (first / "Makefile").write_text(MAKEFILE)
    (first / "Cargo.toml").write_text('[workspace]\nresolver = "2"\n')
    (first / ".gitignore").write_text("/target\n__pycache__\n")
    git(first, "init", "--quiet")
    commit(first)
    git(tmp_path, "clone", "--quiet", "first", "clone")
    return tmp_path / "clone"


@pytest.fixture
def gate(checkout, tmp_path):
    """Runs the gate with a cache of its own. Returns its exit code, the suites that it began, and its output."""
    variables = {name: value for name, value in os.environ.items() if name not in ("PORTOLAN", "PORTOLAN_BIN")}
    variables["CARGO_HOME"] = str(tmp_path / "cargo")

    def gate(*words):
        done = subprocess.run([checkout / ".ci/run", *words], env=variables, stdout=subprocess.PIPE, text=True)
        return done.returncode, re.findall(r"^\[(?!build)(\w+)\] begins$", done.stdout, re.MULTILINE), done.stdout

    return gate


def test_suites_without_time_are_named_and_do_not_fail_the_gate(gate):
    code, began, output = gate()
    assert (code, began) == (0, ["short"])
    assert re.findall(r"^(\w+) +stays due", output, re.MULTILINE) == ["long", "longer"]
    assert all(it in output for it in (".ci/run long longer", "make test-all", "make suite NAME='long longer'"))
    assert [gate()[1] for _ in range(3)] == [["long"], ["longer"], []]


def test_a_cold_cache_goes_by_the_difference_from_upstream(gate, checkout):
    commit(checkout, "longer/new")
    commit(checkout, "page.md")
    assert gate()[1] == ["longer", "short"]


def test_a_cold_cache_without_an_upstream_branch_goes_by_the_last_commit(gate, checkout):
    commit(checkout, "long/new")
    commit(checkout, "longer/new")
    git(checkout, "checkout", "--quiet", "--detach")
    assert gate()[1] == ["longer", "short"]


def test_all_suites_run_on_request(gate):
    assert [gate("all")[1], gate("all")[1], gate()[1]] == [["long", "longer", "short"]] * 2 + [[]]


def test_suites_that_are_run_by_name_record_their_passes(gate):
    assert [gate("long", "longer")[1], gate()[1]] == [["long", "longer"], ["short"]]


def test_a_failed_suite_fails_the_gate_and_comes_first_in_the_next_run(gate, checkout):
    gate("all")
    commit(checkout, "short/fails")
    assert gate()[0] != 0
    commit(checkout, "long/new")
    assert gate()[1] == ["short", "long"]


def test_no_suite_runs_after_a_failed_build(gate, checkout):
    commit(checkout, "broken")
    code, began, _ = gate()
    assert code != 0 and began == []
