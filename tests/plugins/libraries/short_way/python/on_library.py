"""A provider on the library python-digitalocean, with no code of its own for errors."""

import json
from typing import Any

import digitalocean
from portolan_requests import placeholder
from wit_world import exports
from wit_world.exports.records import DnsRecord, Facts, Page, Service
from wit_world.imports import settings


def account() -> dict[str, str]:
    return {"token": placeholder("token"), "end_point": json.loads(settings.json())["url"] + "/v2/"}


def to_api(zone: Any, item: DnsRecord) -> digitalocean.Record:
    name = item.name.removesuffix(zone.name).removesuffix(".") or "@"
    fields = {"id": item.id, "name": name, "type": item.rtype, "data": item.content, "ttl": item.ttl}
    return digitalocean.Record(domain_name=zone.name, **fields, **account())


def from_api(zone: Any, it: digitalocean.Record) -> DnsRecord:
    name = zone.name if it.name == "@" else f"{it.name}.{zone.name}"
    return DnsRecord(str(it.id), name, it.type, "default", it.ttl, it.data, None, False, [], Facts(False, None, None))


class Records(exports.Records):
    def describe(self) -> Service:
        return Service(["A", "AAAA", "CNAME", "TXT"], 30, 86400, [], False, 0, True, False, None)

    def list_zones(self) -> list[str]:
        return [it.name for it in digitalocean.Manager(**account()).get_all_domains()]

    def find_zone(self, name: str) -> str:
        return name

    def list_records(self, zone: Any, name: str | None, cursor: str | None) -> Page:
        found = digitalocean.Domain(name=zone.name, **account()).get_records()
        return Page([from_api(zone, it) for it in found], None, None)

    def check_records(self, items: list[DnsRecord]) -> list[Any]:
        return []

    def add_record(self, zone: Any, item: DnsRecord) -> None:
        to_api(zone, item).create()

    def update_record(self, zone: Any, item: DnsRecord) -> None:
        to_api(zone, item).save()

    def delete_record(self, zone: Any, item: DnsRecord) -> None:
        to_api(zone, item).destroy()
