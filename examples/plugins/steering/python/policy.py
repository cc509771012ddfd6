"""Gives each line to the first site that its observers reach fast enough. wit/policy.wit has the rules."""

import json

from wit_world import exports
from wit_world.exports.policy import Assignment, Line, Proposal, Share, Snapshot


class Policy(exports.Policy):
    def validate(self, settings: str) -> None:
        """The schema in the manifest has checked all that there is to check."""

    def steer(self, snapshot: Snapshot, settings: str) -> Proposal:
        max_ms = json.loads(settings).get("max_latency_ms", 100)
        return Proposal(assignments=[assign(line, max_ms) for line in snapshot.lines], warnings=[])


def assign(line: Line, max_ms: int) -> Assignment:
    for candidate in line.candidates:
        if candidate.latency_ms is not None and candidate.latency_ms <= max_ms:
            reason = f"{candidate.site} answers within {max_ms} ms"
            return Assignment(line=line.code, owners=[Share(site=candidate.site, weight=100)], reason=reason)
    return Assignment(line=line.code, owners=line.built_in, reason="no site is known to be fast")
