"""Remembers with which inputs each suite has last passed, and so which suites are due."""

import hashlib
import json
import os
import time
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from mirror import content, sources
from stages import Outcome, Stage, with_needs

# With other seeds, property tests and faults are other tests.
SEEDS = ("PROPTEST_RNG_SEED", "PORTOLAN_FAULTS_SEED")


def matches(name: str, pattern: str) -> bool:
    """A pattern names files, or folders with all that is in them."""
    return fnmatchcase(name, pattern) or fnmatchcase(name, f"{pattern}/*")


def is_input(name: str, stage: Stage) -> bool:
    """The last pattern that matches decides. One that begins with `!` excludes."""
    last = next((it for it in reversed(stage.inputs) if matches(name, it.removeprefix("!"))), "!")
    return not last.startswith("!")


def digest(file: Path) -> bytes:
    data = content(file)
    if file.name == "Cargo.lock":
        # Only other people's crates have a checksum. A change in ours shows in their own files.
        data = b"".join(line for line in data.splitlines() if line.startswith(b"checksum"))
    return hashlib.sha256(data).digest()


class Passes:
    def __init__(self, file: Path, root: Path) -> None:
        self.file = file
        # Read before any suite runs, so that a file that changes meanwhile does not count as tested.
        self.digests = {name: digest(root / name) for name in sources(root)}
        try:
            self.last: dict[str, Any] = json.loads(file.read_text())
        except (FileNotFoundError, ValueError):
            self.last = {}

    def fingerprint(self, suite: Stage) -> str:
        """Of the seeds, the commands and the inputs of a suite, and of the stages that it needs."""
        stages = with_needs([suite])
        whole = hashlib.sha256(repr([*map(os.environ.get, SEEDS), *(stage.command for stage in stages)]).encode())
        for name, own in self.digests.items():
            if any(is_input(name, stage) for stage in stages):
                whole.update(name.encode() + b"\0" + own)
        return whole.hexdigest()

    def due(self, suites: list[Stage]) -> list[Stage]:
        """Those that have not passed with these inputs, and of the others the one that has waited longest."""
        same = [it for it in suites if self.last.get(it.name, {}).get("inputs") == self.fingerprint(it)]
        same.sort(key=lambda it: self.last[it.name]["at"])
        return [it for it in suites if it not in same[1:]]

    def describe(self, skipped: Stage) -> str:
        at = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(self.last[skipped.name]["at"]))
        return f"{skipped.name:<41}  skipped: it passed with the same inputs on {at}"

    def record(self, outcome: Outcome) -> None:
        """A failure withdraws the last pass, even if the inputs are the same."""
        self.last.pop(outcome.stage.name, None)
        if outcome.passed:
            self.last[outcome.stage.name] = {"inputs": self.fingerprint(outcome.stage), "at": time.time()}
        self.file.parent.mkdir(parents=True, exist_ok=True)
        new = self.file.with_suffix(".new")
        new.write_text(json.dumps(self.last, indent=1))
        new.replace(self.file)
