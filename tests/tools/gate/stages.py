"""Runs commands in the order of their needs, shows their output as it comes, and measures them."""

import os
import shutil
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from pathlib import Path

# After so many seconds without a line, the stages that are running are named.
SILENCE = 30


@dataclass(frozen=True)
class Stage:
    name: str
    # For bash, at the top of the checkout. It may write a JUnit report to the file in $JUNIT.
    command: str
    # Stages of one lane run one at a time.
    lane: str
    needs: tuple["Stage", ...] = ()
    # Patterns of the files that it uses and that no manifest or import shows.
    files: tuple[str, ...] = ()


@dataclass(frozen=True)
class Suite(Stage):
    """A stage that the gate runs only when its inputs have changed. inputs.py derives them."""

    # Patterns of its tests and of the code that they are about. All that these depend on is an input, too.
    subject: tuple[str, ...] = ()
    # Patterns of files that are inputs, but whose change rarely matters to it.
    distant: tuple[str, ...] = ()
    # A rough guess of its duration, which counts until a pass has been timed.
    minutes: float = 1


@dataclass(frozen=True)
class Outcome:
    stage: Stage
    # None if it did not run, because something that it needs has failed.
    code: int | None
    wall: float
    cpu: float
    log: Path

    @property
    def passed(self) -> bool:
        return self.code == 0

    @property
    def junit(self) -> Path:
        return self.log.with_suffix(".xml")


class Screen:
    """Prints the lines of all stages whole."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.last = time.monotonic()

    def print(self, line: str) -> None:
        with self.lock:
            self.last = time.monotonic()
            print(line, flush=True)


def with_needs(stages: Sequence[Stage]) -> list[Stage]:
    """Each stage once, after those that it needs."""
    ordered: list[Stage] = []
    for stage in stages:
        ordered += [it for it in [*with_needs(stage.needs), stage] if it not in ordered]
    return ordered


def run(
    stages: Sequence[Stage], root: Path, logs: Path, ended: Callable[[Outcome], None], earlier: Sequence[Outcome] = ()
) -> list[Outcome]:
    """Runs every stage whose needs pass, whatever else fails. Given `earlier` outcomes, it continues their run."""
    if not earlier:
        shutil.rmtree(logs, ignore_errors=True)
        logs.mkdir(parents=True)
    outcomes = {outcome.stage: outcome for outcome in earlier}
    ordered, screen = with_needs([*outcomes, *stages]), Screen()
    waiting = [stage for stage in ordered if stage not in outcomes]
    running: dict[Future[Outcome], tuple[Stage, float]] = {}
    with ThreadPoolExecutor(len(ordered) or 1) as threads:
        while waiting or running:
            for stage in list(waiting):
                log = logs / f"{stage.name}.log"
                if any(need in outcomes and not outcomes[need].passed for need in stage.needs):
                    outcomes[stage] = Outcome(stage, None, 0, 0, log)
                elif set(stage.needs) <= outcomes.keys() and all(it.lane != stage.lane for it, _ in running.values()):
                    running[threads.submit(run_one, stage, root, log, screen)] = (stage, time.monotonic())
                else:
                    continue
                waiting.remove(stage)
            for done in wait(running, SILENCE / 3, FIRST_COMPLETED).done:
                outcome = outcomes[running.pop(done)[0]] = done.result()
                ended(outcome)
            if (now := time.monotonic()) - screen.last > SILENCE:
                names = ", ".join(f"{stage.name} ({now - since:.0f} s)" for stage, since in running.values())
                screen.print(f"still running: {names}")
    return [outcomes[stage] for stage in ordered]


def run_one(stage: Stage, root: Path, log: Path, screen: Screen) -> Outcome:
    screen.print(f"[{stage.name}] begins")
    began = time.monotonic()
    process = subprocess.Popen(
        ["bash", "-euo", "pipefail", "-c", stage.command],
        cwd=root,
        env=os.environ | {"JUNIT": str(log.with_suffix(".xml"))},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
    )

    def show() -> None:
        with log.open("w", buffering=1) as kept:
            for line in process.stdout or ():
                kept.write(line)
                screen.print(f"[{stage.name}] {line.rstrip()}")

    # A process that a test has left behind may keep the pipe open, and must not hold up the other stages.
    showing = threading.Thread(target=show, daemon=True)
    showing.start()
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    showing.join(timeout=5)
    outcome = Outcome(stage, process.returncode, time.monotonic() - began, usage.ru_utime + usage.ru_stime, log)
    screen.print(f"[{stage.name}] {'passed' if outcome.passed else 'FAILED'} after {outcome.wall:.0f} s")
    return outcome
