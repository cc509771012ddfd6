"""The end of a run's output: the stages, the slowest tests, and each failure."""

import re
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

from stages import Outcome

# CI shows no more of a run than this, and make adds a line.
LINES = 98
SLOWEST = 20
MESSAGE_CHARACTERS = 300


@dataclass(frozen=True)
class Case:
    name: str
    seconds: float
    # None if it has passed.
    failure: str | None


def one_line(text: str) -> str:
    """A panic's place and message without its backtrace, and no control characters."""
    text = re.sub(r"\x1b\[[0-9;]*m", "", text)
    panic = re.search(r"panicked at (.*?)(?:\nstack backtrace:|\nnote: run with|\n--- the end of|\Z)", text, re.DOTALL)
    words = "".join(it if it.isprintable() else " " for it in (panic[1] if panic else text)).split()
    return " ".join(words)[:MESSAGE_CHARACTERS]


def cases(outcome: Outcome) -> list[Case]:
    """The tests in the report that nextest or pytest has written."""
    try:
        tests = ElementTree.parse(outcome.junit).iter("testcase")
    except (FileNotFoundError, ElementTree.ParseError):
        return []
    found = []
    for test in tests:
        faults = [it for it in test if it.tag in ("failure", "error")]
        said = [it.text if "panicked at" in (it.text or "") else it.get("message") or it.get("type") for it in faults]
        if test.find("skipped") is None:
            failure = one_line(said[0] or "no message") if faults else None
            found.append(Case(f"{test.get('classname')} {test.get('name')}", float(test.get("time", 0)), failure))
    return found


def cause(outcome: Outcome) -> str:
    """Why a stage has failed in which no test has: the first error of a compiler, or else its last lines."""
    text = outcome.log.read_text()
    error = re.search(r"^error.*(\n *-->.*)?", text, re.MULTILINE)
    return one_line(error[0] if error else text[-MESSAGE_CHARACTERS:])


def summary(outcomes: list[Outcome], skipped: list[str], logs: Path, due: list[str] | None = None) -> list[str]:
    """`due` names the suites that there was no time for. It is None if the run has not chosen its suites itself."""
    lines = ["", f"{'stage':<18}{'wall s':>8}{'CPU s':>8}{'tests':>7}  result"]
    tests: list[Case] = []
    failures: list[str] = []
    for outcome in outcomes:
        name, own = outcome.stage.name, cases(outcome)
        result = {0: "passed", None: "not run: something that it needs has failed"}.get(outcome.code, "FAILED")
        lines.append(f"{name:<18}{outcome.wall:>8.0f}{outcome.cpu:>8.0f}{len(own) or '':>7}  {result}")
        failed = [f"FAILED [{name}] {it.name}: {it.failure}" for it in own if it.failure is not None]
        failures += failed or ([f"FAILED [{name}] {cause(outcome)}"] if outcome.code else [])
        tests += own
    lines += skipped
    if tests:
        slowest = sorted(tests, key=lambda it: -it.seconds)[:SLOWEST]
        lines += ["", "The slowest tests:", *(f"{it.seconds:>7.1f} s  {it.name}" for it in slowest)]

    room = LINES - len(lines) - 3
    if len(failures) > room:
        shown = [*failures[: room - 1], f"and {len(failures) - room + 1} more failures"]
    else:
        shown = failures
    passed = sum(it.failure is None for it in tests)
    verdict = f"{passed} passed, {len(failures)} failed"
    if due is not None:
        verdict += f"; these suites stay due: {' '.join(due)}" if due else "; no suite stays due"
    return [*lines, "", *shown, f"The output of each stage is in {logs}.", verdict]
