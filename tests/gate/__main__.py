"""Runs Portolan's checks. The Makefile and .ci/run call it; CONTRIBUTING.md describes the tiers."""

import argparse
import os
import sys
from pathlib import Path

import cache
import mirror
import report
import suites
import touched
from passes import Passes
from stages import Stage, run

ROOT = Path(__file__).resolve().parents[2]


def check(chosen: list[Stage], skipped: list[str], passes: Passes | None = None) -> int:
    logs = ROOT / "target/gate"
    outcomes = run(chosen, ROOT, logs, ended=passes.record if passes else lambda _: None)
    cache.trim(cache.folder() / "build", cache.limit_bytes())
    print("\n".join(report.summary(outcomes, skipped, logs.relative_to(ROOT))), flush=True)
    return 0 if all(outcome.passed for outcome in outcomes) else 1


def gate(everything: bool) -> int:
    """The lints, `make test`, and the other suites that are due."""
    passes = Passes(cache.folder() / "passes.json", ROOT)
    due = suites.OTHERS if everything else passes.due(suites.OTHERS)
    skipped = [passes.describe(suite) for suite in suites.OTHERS if suite not in due]
    # A pass proves nothing about the inputs if tests could skip themselves, or ran another program.
    counts = os.environ.get("PORTOLAN_TESTS_STRICT") and not {"PORTOLAN", "PORTOLAN_BIN"} & os.environ.keys()
    return check([*suites.LINTS, *suites.CORE, *due], skipped, passes if counts else None)


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/gate", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    test = commands.add_parser("test", help="the tests of `make test`")
    test.add_argument("--also", choices=["due", "all"], help="the lints and these of the other suites, too")
    named = commands.add_parser("run", help="these suites, and what they need")
    named.add_argument("names", nargs="+", choices=suites.BY_NAME)
    changed = commands.add_parser("check", help="the format, clippy and the tests of what has changed")
    changed.add_argument("--base", help="the commit to compare with [the upstream branch, or else HEAD]")
    copied = commands.add_parser("in-cache", help="a command, in the cache's copy of this checkout")
    copied.add_argument("words", nargs=argparse.REMAINDER)
    commands.add_parser("trim", help="bring the cache below its limit")
    arguments = parser.parse_args()

    # Some tests run make, and read what it prints.
    for name in ("MAKEFLAGS", "MAKELEVEL", "ALSO"):
        os.environ.pop(name, None)
    match arguments.command:
        case "test" if arguments.also:
            return gate(everything=arguments.also == "all")
        case "test":
            return check(suites.CORE, [])
        case "run":
            return check([suites.BY_NAME[name] for name in arguments.names], [])
        case "check":
            return check(touched.stages(ROOT, arguments.base), [])
        case "in-cache":
            return mirror.run(ROOT, cache.folder() / "checkout", arguments.words)
        case _:
            cache.trim(cache.folder() / "build", cache.limit_bytes())
            return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
