"""Remembers how each suite has last ended and with which inputs, and so which suites are due."""

import hashlib
import json
import os
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from inputs import DISTANT, Graph
from mirror import content
from schedule import Due
from stages import Outcome, Suite, with_needs

# With other seeds, property tests and faults are other tests.
SEEDS = ("PROPTEST_RNG_SEED", "PORTOLAN_FAULTS_SEED")


def digest(file: Path) -> str:
    data = content(file)
    if file.name == "Cargo.lock":
        # Only other people's crates have a checksum. A change in ours shows in their own files.
        data = b"".join(line for line in data.splitlines() if line.startswith(b"checksum"))
    return hashlib.sha256(data).hexdigest()[:32]


def recipe(suite: Suite) -> str:
    """A digest of the seeds, and of the commands of a suite and of the stages that it needs."""
    parts = [*map(os.environ.get, SEEDS), *(stage.command for stage in with_needs([suite]))]
    return hashlib.sha256(repr(parts).encode()).hexdigest()


@dataclass
class Record:
    """What is known of one suite."""

    # These describe its last pass. `passed_at` is None if there was none.
    passed_at: float | None = None
    seconds: float = 0
    recipe: str = ""
    digests: dict[str, str] = field(default_factory=dict)
    distances: dict[str, int] = field(default_factory=dict)
    # Whether its last run has failed. The suite is then due whatever its inputs are.
    failed: bool = False
    # How many runs of the gate have left it due since it last ran.
    waits: int = 0


def load(file: Path) -> dict[str, Record]:
    """A record that cannot be read counts as none."""
    records = {}
    with suppress(FileNotFoundError, ValueError, AttributeError):
        for name, fields in json.loads(file.read_text()).items():
            with suppress(TypeError):
                records[name] = Record(**fields)
    return records


class Passes:
    def __init__(self, file: Path, graph: Graph, suites: list[Suite], saves: bool = True) -> None:
        self.file, self.suites, self.saves = file, suites, saves
        # Read before any suite runs, so that a file that changes meanwhile does not count as tested.
        self.digests = {name: digest(graph.root / name) for name in graph.files}
        self.inputs = {suite.name: graph.inputs(suite) for suite in suites}
        self.records = {suite.name: Record() for suite in suites} | load(file)

    def is_cold(self) -> bool:
        return all(record.passed_at is None for record in self.records.values())

    def due(self, latest_change: Callable[[], list[str]]) -> list[Due]:
        """The suites that have not passed with these inputs. Those without any pass go by the latest change."""
        latest_change = cache(latest_change)
        found = []
        for suite in self.suites:
            record, inputs = self.records[suite.name], self.inputs[suite.name]
            if record.passed_at is None:
                distances = [DISTANT, *(inputs[name] for name in latest_change() if name in inputs)]
            else:
                distances = self.distances_of_changes(suite)
            if distances or record.failed:
                distance, seconds = min(distances, default=0), self.expected_seconds(suite)
                found.append(Due(suite, distance, seconds, record.failed, record.waits, record.passed_at or 0))
        return found

    def distances_of_changes(self, suite: Suite) -> list[int]:
        """The distance of each input that is new, changed or gone since the last pass."""
        record, inputs = self.records[suite.name], self.inputs[suite.name]
        changed = [distance for name, distance in inputs.items() if record.digests.get(name) != self.digests[name]]
        gone = [distance for name, distance in record.distances.items() if name not in inputs]
        return changed + gone + ([] if record.recipe == recipe(suite) else [0])

    def expected_seconds(self, suite: Suite) -> float:
        """As in its last pass, or else its estimate, stretched if other suites have taken longer than theirs here."""
        if self.records[suite.name].passed_at is not None:
            return self.records[suite.name].seconds
        known = [it for it in self.suites if self.records[it.name].passed_at is not None]
        taken, estimated = sum(self.records[it.name].seconds for it in known), sum(it.minutes * 60 for it in known)
        return suite.minutes * 60 * (max(1, taken / estimated) if estimated else 1)

    def describe(self, skipped: Suite) -> str:
        at = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(self.records[skipped.name].passed_at))
        return f"{skipped.name:<41}  skipped: it passed with the same inputs on {at}"

    def record(self, outcome: Outcome) -> None:
        suite = outcome.stage
        if not isinstance(suite, Suite):
            return
        if outcome.passed:
            inputs = self.inputs[suite.name]
            digests = {name: self.digests[name] for name in inputs}
            self.records[suite.name] = Record(time.time(), outcome.wall, recipe(suite), digests, inputs)
        else:
            self.records[suite.name].failed = True
            self.records[suite.name].waits = 0
        self.save()

    def record_waits(self, left: list[Due]) -> None:
        for due in left:
            self.records[due.suite.name].waits += 1
        self.save()

    def save(self) -> None:
        if self.saves:
            self.file.parent.mkdir(parents=True, exist_ok=True)
            new = self.file.with_suffix(".new")
            new.write_text(json.dumps({name: vars(record) for name, record in self.records.items()}))
            new.replace(self.file)
