"""A site resource for the manager in manager.py. wit/resource.wit says what each method does."""

# The component has only the modules that are imported here, at the top.
import json
from typing import Any
from urllib.parse import quote

from componentize_py_types import Err
from wit_world import exports
from wit_world.exports.control import (
    Assessment,
    Failure_NoResponse,
    Failure_Permanent,
    Failure_Transient,
    Finding,
    Instance,
    Order,
    Outcome,
    Proof,
    Role,
    Scenario,
)
from wit_world.imports import http, settings
from wit_world.imports.http import Method


class Control(exports.Control):
    def observe(self) -> list[Instance]:
        return [instance(node) for node in json.loads(call(Method.GET, "/nodes"))]

    def readiness(self, scenario: Scenario) -> Assessment:
        target = next((it for it in self.observe() if it.name == scenario.target), None)
        if target is None:
            raise Err(Failure_Permanent(f"there is no node {scenario.target}"))
        if target.healthy:
            finding = Finding("replication", Proof.PROVEN, f"{target.name} has the primary's writes")
        else:
            finding = Finding("replication", Proof.FAILED, f"{target.name} has no link to the primary")
        # The manager hands over without a loss only from a primary that is alive. It replaces no lost one by itself.
        may_lose_data = target.role != Role.ACTIVE and bool(scenario.lost)
        return Assessment([finding], may_lose_data, fences=False, recovery_ms=None)

    def move_to(self, order: Order) -> Outcome:
        call(Method.POST, f"/nodes/{quote(order.target, safe='')}/promote{'?force' if order.may_lose_data else ''}")
        return Outcome(order.may_lose_data)


def instance(node: dict[str, Any]) -> Instance:
    role = Role.ACTIVE if node["primary"] else Role.STANDBY
    note = "" if node["linked"] else "it has no link to the primary"
    return Instance(node["name"], node["address"], node["site"], role, healthy=node["linked"], lag=None, note=note)


def call(method: Method, path: str) -> bytes:
    url = json.loads(settings.json())["url"] + path
    try:
        # The daemon replaces {{token}} with the credential of that name.
        response = http.send(http.Request(method, url, [("authorization", "Bearer {{token}}")], b""))
    except Err as error:
        raise Err(Failure_NoResponse(error.value)) from None
    if response.status < 300:
        return response.body
    message = f"the manager answers {response.status}: {response.body.decode(errors='replace')}"
    may_pass = response.status == 409 or response.status >= 500
    raise Err(Failure_Transient(message) if may_pass else Failure_Permanent(message))
