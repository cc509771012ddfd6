"""Decides in which order the due suites run, and which of them the gate has time for."""

from collections.abc import Callable
from dataclasses import dataclass

from stages import Stage, Suite

LIMIT_S = 25 * 60
# Kept free for a suite that takes longer than expected, and for the work before and after the stages.
RESERVE_S = 2 * 60
# What the suites get if a build with an empty cache has already passed the limit.
COLD_ALLOWANCE_S = 5 * 60
# A suite that so many runs have left due may go ahead of the nearest suites.
OVERDUE_WAITS = 4


@dataclass(frozen=True)
class Due:
    suite: Suite
    # The distance of its nearest changed input.
    distance: int
    # How long it is expected to take.
    seconds: float
    failed: bool = False
    # How many runs of the gate have left it due.
    waits: int = 0
    passed_at: float = 0


def in_order(due: list[Due]) -> list[Due]:
    """The suites that have failed, then one that is overdue, then the nearest, then all others.

    Among the others, each wait counts as one step nearer. Only one overdue suite goes ahead of the nearest, so that a
    backlog does not crowd out the tests of the change at hand.
    """

    def seniority(it: Due) -> tuple[int, float, float]:
        return -it.waits, it.passed_at, it.seconds

    overdue = min((it for it in due if it.waits >= OVERDUE_WAITS), key=seniority, default=None)
    nearest = min((it.distance for it in due if not it.failed and it is not overdue), default=0)
    return sorted(
        due,
        key=lambda it: (not it.failed, it is not overdue, it.distance > nearest, it.distance - it.waits, seniority(it)),
    )


def run_in_time(
    due: list[Due], run: Callable[[list[Stage]], None], clock: Callable[[], float], cold: bool
) -> list[Due]:
    """Runs the suites that fit, and returns the others. The clock gives the seconds since the gate began.

    The first suite runs even if it does not fit. Otherwise the longest suite would never run on a slow machine.
    """
    deadline = clock() + COLD_ALLOWANCE_S if cold and clock() > LIMIT_S else LIMIT_S - RESERVE_S
    ordered, left = in_order(due), []

    def may_start(it: Due) -> bool:
        return it is ordered[0] or clock() + it.seconds <= deadline

    for it in ordered:
        if may_start(it):
            run(list(it.suite.needs))
        # Installing its tools may have used up the time for the suite.
        if may_start(it):
            run([it.suite])
        else:
            left.append(it)
    return left


def describe(left: list[Due]) -> list[str]:
    """The lines of the summary about the suites that stay due."""
    if not left:
        return []
    names = " ".join(it.suite.name for it in left)
    return [
        *(f"{it.suite.name:<41}  stays due: no time for its expected {it.seconds:.0f} s" for it in left),
        f"To run the suites that stay due and record their passes: `.ci/run {names}`, or `make test-all`.",
        f"To run them in the checkout, without a record: `make suite NAME='{names}'`.",
    ]
