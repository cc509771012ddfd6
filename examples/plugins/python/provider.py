"""A DNS provider for the service in service.py. wit/records.wit says what each method does."""

# The component has only the modules that are imported here, at the top.
import json
from urllib.parse import urlencode

from componentize_py_types import Err
from wit_world import exports
from wit_world.exports.records import (
    DnsRecord,
    Facts,
    Failure_NoResponse,
    Failure_Refused,
    Page,
    Refusal,
    Service,
    WeightRange,
)
from wit_world.imports import http, settings
from wit_world.imports.http import Method


class Records(exports.Records):
    def describe(self):
        return Service(
            record_types=["A", "AAAA", "CNAME", "MX", "TXT"],
            min_ttl=60,
            max_ttl=86400,
            lines=[],
            needs_default_line=False,
            settle_ms=0,
            plain_txt=False,
            can_pause=True,
            weights=WeightRange(min=1, max=100, implicit=None),
        )

    def list_zones(self):
        return call(Method.GET, "/zones")["zones"]

    def find_zone(self, name):
        # This becomes zone.handle. If your service has ids for zones, look the id up here.
        return name

    def list_records(self, zone, name, cursor):
        query = urlencode({"name": name or "", "page": cursor or 1})
        page = call(Method.GET, f"/zones/{zone.handle}/records?{query}")
        return Page(records=[from_api(record) for record in page["records"]], next=page["next"], total=None)

    def check_records(self, items):
        return []

    def add_record(self, zone, item):
        call(Method.POST, f"/zones/{zone.handle}/records", to_api(item))

    def update_record(self, zone, item):
        call(Method.PUT, f"/zones/{zone.handle}/records/{item.id}", to_api(item))

    def delete_record(self, zone, item):
        call(Method.DELETE, f"/zones/{zone.handle}/records/{item.id}")


def from_api(record):
    return DnsRecord(
        id=record["id"],
        name=record["name"],
        rtype=record["type"],
        line="default",
        ttl=record["ttl"],
        content=record["content"],
        weight=record["weight"],
        paused=record["paused"],
        attributes=[],
        facts=Facts(proxied=False, resolver_ttl=None, restriction=None),
    )


def to_api(item):
    return {
        "name": item.name,
        "type": item.rtype,
        "ttl": item.ttl,
        "content": item.content,
        "weight": item.weight,
        "paused": item.paused,
    }


def call(method, path, body=None):
    """Sends one request, and returns the JSON of its response."""
    url = json.loads(settings.json())["url"] + path
    # The daemon replaces {{token}} with the credential of that name.
    headers = [("authorization", "Bearer {{token}}"), ("content-type", "application/json")]
    try:
        response = http.send(http.Request(method, url, headers, json.dumps(body).encode() if body else b""))
    except Err as error:
        raise Err(Failure_NoResponse(error.value))
    text = response.body.decode(errors="replace")
    refused = Failure_Refused(Refusal(response.status, text, dict(response.headers).get("retry-after")))
    if response.status >= 300:
        raise Err(refused)
    try:
        return json.loads(text or "null")
    except ValueError:
        raise Err(refused)
