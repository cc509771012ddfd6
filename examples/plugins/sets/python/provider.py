"""A DNS provider for the record sets of the service in service.py. wit/provider.wit says what each method does."""

# The component has only the modules that are imported here, at the top.
import json
from dataclasses import replace
from typing import Any
from urllib.parse import urlencode

from componentize_py_types import Err, Ok
from wit_world import exports
from wit_world.exports import provider as dns
from wit_world.imports import http, settings
from wit_world.imports.http import Method

MIN_TTL, MAX_TTL = 60, 86400
LINE = "default"
ERRORS = {
    401: dns.Error_Auth,
    402: dns.Error_Quota,
    403: dns.Error_Auth,
    404: dns.Error_NotFound,
    408: dns.Error_Transient,
    409: dns.Error_Conflict,
}


class Provider(exports.Provider):
    def describe(self) -> dns.Caps:
        return dns.Caps(
            features=dns.Features.WEIGHTS | dns.Features.DISABLE | dns.Features.ATOMIC_RRSET,
            record_types=["A", "AAAA", "CNAME", "MX", "TXT"],
            max_values=100,
            changes_per_call=20,
            settle_ms=0,
        )

    def zones(self, cursor: str | None) -> dns.ZonePage:
        return dns.ZonePage([dns.Zone(name, MIN_TTL) for name in call(Method.GET, "/zones")["zones"]], next=None)

    def find_zone(self, name: str) -> str:
        # This becomes zone.handle. If your service has ids for zones, look the id up here.
        return name

    def lines(self, zone: dns.ZoneRef) -> list[dns.DnsLine]:
        return [dns.DnsLine(LINE, "All clients")]

    def read(self, zone: dns.ZoneRef, name: str | None, cursor: str | None) -> dns.RecordPage:
        query = urlencode({"name": name or "", "page": cursor or 1})
        page = call(Method.GET, f"/zones/{zone.handle}/sets?{query}")
        return dns.RecordPage([from_api(found) for found in page["sets"]], next=page["next"], total=None)

    def normalize(self, zone: dns.ZoneRef, wanted: list[dns.RecordSet]) -> list[Ok | Err]:
        return [normal(record_set) for record_set in wanted]

    def apply(self, zone: dns.ZoneRef, changes: list[dns.Change]) -> list[Ok | Err]:
        results: list[Ok | Err] = []
        for change in changes:
            try:
                results.append(Ok(self.make(zone, change)))
            except Err as error:
                # More requests would only make it worse.
                if isinstance(error.value, dns.Error_Throttled):
                    return results + [error] * (len(changes) - len(results))
                results.append(error)
        return results

    def poll(self, zone: dns.ZoneRef, jobs: list[str]) -> list[Ok | Err]:
        # The daemon calls it only after apply has returned Outcome_Pending.
        raise Err(dns.Error_Unsupported("this service has no jobs"))

    def make(self, zone: dns.ZoneRef, change: dns.Change) -> dns.Outcome:
        """Makes a change, unless somebody else has changed the set since the daemon read it."""
        key = change.key
        current, after = to_api(key, self.find(zone, key)), to_api(key, change.after)
        if current == after:
            return dns.Outcome_Already()
        if current != to_api(key, change.before):
            return dns.Outcome_Stale()
        call(Method.PUT, f"/zones/{zone.handle}/sets", after)
        return dns.Outcome_Applied()

    def find(self, zone: dns.ZoneRef, key: dns.RecordKey) -> dns.RecordSet | None:
        cursor = None
        while True:
            page = self.read(zone, key.name, cursor)
            found = next((record_set for record_set in page.sets if record_set.key == key), None)
            if found or not page.next:
                return found
            cursor = page.next


def normal(wanted: dns.RecordSet) -> Ok | Err:
    """The set as it will read back. If your service spells contents its own way, do the same here."""
    if wanted.key.line != LINE or wanted.key.set_id or wanted.comment is not None:
        return Err(dns.Error_Unsupported(f"{wanted.key.name}: this service has no lines, set ids or comments"))
    if any(value.weight is not None and not 1 <= value.weight <= 100 for value in wanted.values):
        return Err(dns.Error_Unsupported(f"{wanted.key.name}: a weight must be between 1 and 100"))
    return Ok(replace(wanted, ttl=min(max(wanted.ttl, MIN_TTL), MAX_TTL)))


def from_api(found: dict[str, Any]) -> dns.RecordSet:
    key = dns.RecordKey(found["name"], found["type"], LINE, set_id="")
    values = [dns.RecordValue(value["content"], value["weight"], not value["paused"]) for value in found["values"]]
    facts = dns.Facts(proxied=False, resolver_ttl=None, restriction=None)
    return dns.RecordSet(key, found["ttl"], values, comment=None, handle="", extras="", attributes=[], facts=facts)


def to_api(key: dns.RecordKey, record_set: dns.RecordSet | None) -> dict[str, Any]:
    """With its values sorted, so that sets can be compared. One that does not exist has none."""
    values = sorted(record_set.values, key=lambda value: value.content) if record_set else []
    return {
        "name": key.name,
        "type": key.rtype,
        "ttl": record_set.ttl if record_set else None,
        "values": [{"content": value.content, "weight": value.weight, "paused": not value.enabled} for value in values],
    }


def call(method: Method, path: str, body: dict[str, Any] | None = None) -> Any:
    """Sends one request, and returns the JSON of its response."""
    url = json.loads(settings.json())["url"] + path
    # The daemon replaces {{token}} with the credential of that name.
    headers = [("authorization", "Bearer {{token}}"), ("content-type", "application/json")]
    # The service may have done what it was asked. Transient would promise that nothing has changed.
    uncertain = dns.Error_Transient if method == Method.GET else dns.Error_UnknownOutcome
    try:
        response = http.send(http.Request(method, url, headers, json.dumps(body).encode() if body else b""))
    except Err as error:
        unsent = {
            http.Error_Denied: dns.Error_Denied,
            http.Error_Invalid: dns.Error_Invalid,
            http.Error_NotSent: dns.Error_Transient,
        }
        raise Err(unsent.get(type(error.value), uncertain)(error.value.value)) from None
    text = response.body.decode(errors="replace")
    message = f"the service answers {response.status}: {text[:500]}"
    if response.status == 429:
        seconds = dict(response.headers).get("retry-after", "")
        delay = min(int(seconds), 86400) * 1000 if seconds.isdecimal() else None
        raise Err(dns.Error_Throttled(dns.Throttle(message, delay)))
    if response.status >= 300:
        other = dns.Error_Invalid if 400 <= response.status < 500 else uncertain
        raise Err(ERRORS.get(response.status, other)(message))
    try:
        return json.loads(text)
    except ValueError:
        raise Err(uncertain(message)) from None
