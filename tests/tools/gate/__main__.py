"""Runs Portolan's checks. The Makefile and .ci/run call it; the README beside this file describes it."""

import argparse
import json
import os
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import cache
import changes
import mirror
import report
import schedule
import suites
import touched
from inputs import Graph
from passes import Passes
from stages import Outcome, Stage, run

ROOT = Path(__file__).resolve().parents[3]
LOGS = ROOT / "target/gate"
# Only `in-cache` sets this variable. It has the commit at which the latest change begins, or is empty. The copy cannot
# find that commit itself, because it has no upstream branch.
BASE_VARIABLE = "GATE_BASE"


def finish(outcomes: list[Outcome], not_run: list[str], due: list[str] | None = None) -> int:
    cache.trim(cache.folder() / "build", cache.limit_bytes())
    print("\n".join(report.summary(outcomes, not_run, LOGS.relative_to(ROOT), due)), flush=True)
    return 0 if all(outcome.passed for outcome in outcomes) else 1


def check(chosen: Sequence[Stage], passes: Passes | None = None) -> int:
    return finish(run(chosen, ROOT, LOGS, ended=passes.record if passes else lambda _: None), [])


def load_passes() -> Passes:
    # A pass proves nothing about the inputs if tests could skip themselves, or ran another program.
    counts = bool(os.environ.get("PORTOLAN_TESTS_STRICT")) and not {"PORTOLAN", "PORTOLAN_BIN"} & os.environ.keys()
    return Passes(cache.folder() / "passes.json", Graph(ROOT), suites.OTHERS, saves=counts)


def gate(base: str | None) -> int:
    """The lints, `make test`, and as many of the due suites as there is time for."""
    began, passes = time.monotonic(), load_passes()
    due = passes.due(lambda: changes.since(ROOT, base) if base else [])
    skipped = [passes.describe(suite) for suite in suites.OTHERS if all(it.suite != suite for it in due)]
    outcomes = run([*suites.LINTS, *suites.CORE], ROOT, LOGS, passes.record)

    def run_more(stages: list[Stage]) -> None:
        outcomes[:] = run(stages, ROOT, LOGS, passes.record, earlier=outcomes)

    left = schedule.run_in_time(due, run_more, lambda: time.monotonic() - began, passes.is_cold())
    passes.record_waits(left)
    return finish(outcomes, [*skipped, *schedule.describe(left)], [it.suite.name for it in left])


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/tools/gate", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    test = commands.add_parser("test", help="the tests of `make test`")
    test.add_argument("--also", choices=["due", "all"], help="the lints and these of the other suites, too")
    named = commands.add_parser("run", help="these suites, and what they need")
    named.add_argument("names", nargs="+", choices=suites.BY_NAME)
    changed = commands.add_parser("check", help="the format, clippy and the tests of what has changed")
    changed.add_argument("--base", help="the commit to compare with [the upstream branch, or else HEAD]")
    copied = commands.add_parser("in-cache", help="a command, in the cache's copy of this checkout")
    copied.add_argument("words", nargs=argparse.REMAINDER)
    commands.add_parser("list", help="the lints and suites, as JSON for the jobs of a workflow")
    commands.add_parser("trim", help="bring the cache below its limit")
    arguments = parser.parse_args()

    # Some tests run make, and read what it prints.
    for name in ("MAKEFLAGS", "MAKELEVEL", "ALSO"):
        os.environ.pop(name, None)
    base = os.environ.pop(BASE_VARIABLE, None)
    in_cache = base is not None
    match arguments.command:
        case "test" if arguments.also == "due":
            return gate(base if in_cache else changes.latest_base(ROOT))
        case "test" if arguments.also == "all":
            return check([*suites.LINTS, *suites.CORE, *suites.OTHERS], load_passes())
        case "test":
            return check(suites.CORE)
        case "run":
            # Only in the copy, whose lock `in-cache` holds, can no file change while a suite runs.
            return check([suites.BY_NAME[name] for name in arguments.names], load_passes() if in_cache else None)
        case "check":
            return check(touched.stages(ROOT, arguments.base))
        case "list":
            print(json.dumps([it.name for it in [*suites.LINTS, *suites.CORE, *suites.OTHERS]]))
            return 0
        case "in-cache":
            os.environ[BASE_VARIABLE] = changes.latest_base(ROOT) or ""
            return mirror.run(ROOT, cache.folder() / "checkout", arguments.words)
        case _:
            cache.trim(cache.folder() / "build", cache.limit_bytes())
            return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
