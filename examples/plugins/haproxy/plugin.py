"""A site resource for one backend of HAProxy, through its statistics page. The instances are the backend's servers."""

# The component has only the modules that are imported here, at the top.
import csv
import json
import re
from dataclasses import dataclass
from urllib.parse import urlencode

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
from wit_world.imports.credentials import Part, Part_BasicPair, Part_Text, Word_Credential, Word_Text

COLUMNS = {"# pxname", "svname", "type", "status", "weight", "bck", "check_status", "tracked", "addr"}
SERVER_TYPE = "2"
PASSED_CHECKS = {"L4OK", "L6OK", "L7OK"}
# HAProxy refuses a longer filter.
SCOPE_LENGTH = 20
# The banner of the page to which HAProxy redirects after an action.
BANNER = re.compile(r">\[X\]</a>(.*?)</div>", re.DOTALL)


@dataclass(frozen=True)
class Server:
    """One row of the statistics."""

    name: str
    address: str | None
    status: str
    weight: int
    is_backup: bool
    check: str
    tracked: str

    @property
    def is_drained(self) -> bool:
        return self.status.startswith("DRAIN")

    @property
    def is_ready(self) -> bool:
        return self.status.startswith("UP") or self.status == "no check"

    @property
    def may_serve(self) -> bool:
        return self.is_ready and self.weight > 0

    @property
    def fault(self) -> str:
        """Why it should not be given the traffic, or nothing."""
        if not (self.is_ready or self.is_drained):
            return f"its status is {self.status}" + (f", after the check {self.check}" if self.check else "")
        if self.weight == 0:
            return "its weight is 0, so it gets no traffic even when it is ready"
        # A status such as "UP 1/3" counts down to DOWN.
        if "/" in self.status:
            return f"its checks do not all pass: {self.status}, {self.check}"
        return ""


class Backend:
    """The backend that the settings name."""

    def __init__(self) -> None:
        values = json.loads(settings.json())
        self.url: str = values["url"]
        self.name: str = values["backend"]
        self.user: str = values["user"]
        self.sites: dict[str, str] = values.get("sites", {})
        self.balancer_site: str | None = values.get("balancer_site")
        self.keeps_state: bool = values["keeps_state"]

    def servers(self) -> list[Server]:
        rows = csv.DictReader(self.send(http.Method.GET, ";csv", "").splitlines(), restval="")
        if not COLUMNS.issubset(rows.fieldnames or []):
            raise Err(Failure_Permanent(f"{self.url} is not HAProxy's statistics page; correct the setting url"))
        # The filter also lets through the proxies whose names only contain this one.
        servers = [server(row) for row in rows if row["# pxname"] == self.name and row["type"] == SERVER_TYPE]
        if not servers:
            raise Err(Failure_Permanent(f"HAProxy shows no servers in {self.name}; correct the setting backend"))
        return servers

    def act(self, action: str, servers: list[Server]) -> None:
        """Applies an action. Without servers it has no effect, but HAProxy still checks the right to it."""
        form = urlencode([*(("s", it.name) for it in servers), ("b", self.name), ("action", action)])
        # HAProxy answers with a redirect even if it refuses. The host follows that, so the verdict is in the page.
        banner = BANNER.search(self.send(http.Method.POST, "", form))
        if banner is None:
            raise Err(Failure_Transient("HAProxy's answer does not say what became of the action"))
        verdict = " ".join(re.sub(r"<[^>]*>", " ", banner[1]).split())
        if verdict.startswith("Action denied"):
            raise Err(Failure_Permanent(f"HAProxy denies actions to {self.user}; allow them with `stats admin`"))
        if not verdict.startswith(("Action processed successfully", "Nothing has changed")):
            raise Err(Failure_Transient(f"HAProxy answers: {verdict[:200]}"))

    def send(self, method: http.Method, options: str, form: str) -> str:
        url = f"{self.url}{options};norefresh;scope={self.name[:SCOPE_LENGTH]}"
        login = Part_BasicPair((Word_Text(self.user), Word_Credential("password")))
        headers: list[tuple[str, list[Part]]] = [("authorization", [Part_Text("Basic "), login])]
        body: list[Part] = []
        if form:
            headers.append(("content-type", [Part_Text("application/x-www-form-urlencoded")]))
            body.append(Part_Text(form))
        try:
            response = http.send_parts(http.PartsRequest(method, [Part_Text(url)], headers, body))
        except Err as error:
            raise Err(Failure_NoResponse(error.value)) from None
        if response.status == 200:
            return response.body.decode(errors="replace")
        message = f"{self.url} answers with the status {response.status}"
        if response.status in (401, 403):
            raise Err(Failure_Permanent(f"{message}; check the setting user and the credential password"))
        if response.status in (408, 409, 429) or response.status >= 500:
            raise Err(Failure_Transient(message))
        raise Err(Failure_Permanent(f"{message}; check the setting url"))

    def find(self, name: str, servers: list[Server]) -> Server:
        for it in servers:
            if it.name == name:
                return it
        raise Err(Failure_Permanent(f"the backend {self.name} has no server {name}"))

    def obstacle(self, target: Server) -> str:
        """Why the target cannot be the only server that takes traffic, or nothing."""
        if target.tracked.startswith(f"{self.name}/"):
            return f"it tracks {target.tracked}, and so is drained with it; give it a check of its own"
        return target.fault


class Control(exports.Control):
    def observe(self) -> list[Instance]:
        backend = Backend()
        servers = backend.servers()
        active = serving(servers)
        return [instance(it, backend.sites.get(it.name), is_active=it in active) for it in servers]

    def readiness(self, scenario: Scenario) -> Assessment:
        backend = Backend()
        servers = backend.servers()
        target = backend.find(scenario.target, servers)
        findings = [health(backend, target, scenario), admin_right(backend)]
        if scenario.lost_site is not None:
            findings.append(survival(backend, scenario.lost_site))
        # The statistics do not show a state file. The operator's word is no proof, so it only removes the finding.
        if not backend.keeps_state:
            reason = (
                "a reload makes drained servers ready again unless HAProxy saves and loads a server-state-file; "
                "arrange that, then set keeps_state"
            )
            findings.append(Finding("reload", Proof.UNPROVEN, reason))
        # A drained server keeps its open connections and its sticky clients, so draining does not fence it.
        return Assessment(findings, may_lose_data=False, fences=False, recovery_ms=None)

    def move_to(self, order: Order) -> Outcome:
        backend = Backend()
        servers = backend.servers()
        target = backend.find(order.target, servers)
        obstacle = backend.obstacle(target)
        if obstacle and serving(servers) != [target]:
            raise Err(Failure_Transient(f"{target.name} cannot take the traffic: {obstacle}"))
        # The target comes first, so that no client finds the backend empty.
        if not target.is_ready:
            backend.act("ready", [target])
        # A server that is down is drained too, or it would serve when it returns. Draining would end a maintenance.
        others = [it for it in servers if it != target and not it.is_drained and it.status != "MAINT"]
        if others:
            backend.act("drain", others)
        return Outcome(may_lose_data=False)


def server(row: dict[str, str]) -> Server:
    # The address is empty without `stats show-legends`, and has no port if it is a Unix socket.
    host = row["addr"].rpartition(":")[0].strip("[]")
    return Server(
        name=row["svname"],
        address=host or None,
        status=row["status"],
        weight=int(row["weight"] or 0),
        is_backup=row["bck"] == "1",
        # A star marks a check that is running; the result is that of the one before.
        check=row["check_status"].removeprefix("* "),
        tracked=row["tracked"],
    )


def serving(servers: list[Server]) -> list[Server]:
    """The servers that may get new clients. Backups do only if no other does."""
    usable = [it for it in servers if it.may_serve]
    return [it for it in usable if not it.is_backup] or usable


def instance(it: Server, site: str | None, *, is_active: bool) -> Instance:
    note = it.fault
    if is_active:
        role = Role.ACTIVE
    elif it.is_ready or it.is_drained:
        role = Role.STANDBY
        if it.may_serve:
            note = note or "it is a backup that is not drained, so HAProxy may switch to it by itself"
    else:
        role = Role.UNKNOWN
    return Instance(it.name, it.address, site, role, healthy=not note, lag=None, note=note)


def health(backend: Backend, target: Server, scenario: Scenario) -> Finding:
    obstacle = "it is among the lost servers" if target.name in scenario.lost else backend.obstacle(target)
    if obstacle:
        return Finding("health", Proof.FAILED, f"{target.name} cannot take the traffic: {obstacle}")
    if target.check in PASSED_CHECKS:
        return Finding("health", Proof.PROVEN, f"{target.name} has passed HAProxy's latest check ({target.check})")
    return Finding("health", Proof.UNPROVEN, f"HAProxy shows no passed check of {target.name}; does it have `check`?")


def admin_right(backend: Backend) -> Finding:
    try:
        backend.act("ready", [])
    except Err as error:
        if isinstance(error.value, Failure_Permanent):
            return Finding("admin right", Proof.FAILED, error.value.value)
        if isinstance(error.value, Failure_Transient):
            return Finding("admin right", Proof.UNPROVEN, error.value.value)
        raise
    return Finding("admin right", Proof.PROVEN, f"HAProxy has accepted an action on no servers from {backend.user}")


def survival(backend: Backend, lost_site: str) -> Finding:
    if backend.balancer_site is None:
        return Finding("balancer", Proof.UNPROVEN, f"HAProxy itself may be at {lost_site}; set balancer_site")
    if backend.balancer_site == lost_site:
        return Finding("balancer", Proof.FAILED, f"HAProxy itself is at {lost_site}, and is lost with it")
    return Finding("balancer", Proof.PROVEN, f"HAProxy answers, and balancer_site puts it at {backend.balancer_site}")
