"""The plugin's exports. wit/records-0.4.0/records.wit says what each one does."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from componentize_py_types import Err
from vendors.base import Row, Vendor
from vendors.catalogue import choose
from vendors.failures import Failure, refused
from wit_world import exports
from wit_world.exports import records
from wit_world.imports import settings


@contextmanager
def account(zone: str = "", handle: str = "") -> Iterator[Vendor]:
    """The binding's account at its vendor. Whatever goes wrong in the block becomes a failure of the call."""
    chosen = json.loads(settings.json())
    try:
        try:
            yield choose(chosen["vendor"])(chosen, zone, handle)
        except Exception as error:
            raise refused(500, f"the answer has an unexpected form: {error!r}") from error
    except Failure as failure:
        raise Err(failure.args[0]) from None


def to_record(vendor: Vendor, row: Row) -> Any:
    return records.DnsRecord(
        id=row.handle(),
        name=row.name,
        rtype=row.rtype,
        line="default",
        ttl=row.ttl,
        content=vendor.content_of(row),
        weight=None,
        paused=row.is_paused,
        attributes=[],
        facts=records.Facts(False, None, records.Restriction_Locked(row.lock) if row.lock else None),
    )


class Records(exports.Records):
    def describe(self) -> Any:
        with account() as vendor:
            return records.Service(
                record_types=vendor.TYPES.split(),
                min_ttl=vendor.TTLS[0],
                max_ttl=vendor.TTLS[-1],
                lines=[],
                needs_default_line=False,
                settle_ms=0,
                plain_txt=not vendor.HAS_ZONE_FILE_SYNTAX,
                can_pause=False,
                weights=None,
            )

    def list_zones(self) -> list[str]:
        with account() as vendor:
            return [it.encode("idna").decode() for it in vendor.zones()]

    def find_zone(self, name: str) -> str:
        with account(name) as vendor:
            return vendor.zone_id()

    def list_records(self, zone: Any, name: str | None, cursor: str | None) -> Any:
        with account(zone.name, zone.handle) as vendor:
            rows, following, total = vendor.page(name, cursor)
            if len({it.id for it in rows}) < len(rows):
                raise refused(500, "several records have the same id")
            if not rows and (cursor or following):
                raise refused(500, "a page of the list is empty")
            return records.Page([to_record(vendor, it) for it in rows], following, total)

    def check_records(self, items: list[Any]) -> list[Any]:
        with account() as vendor:
            return [records.Objection(at, reason) for at, it in enumerate(items) if (reason := vendor.objection(it))]

    def add_record(self, zone: Any, item: Any) -> None:
        with account(zone.name, zone.handle) as vendor:
            vendor.add(item)

    def update_record(self, zone: Any, item: Any) -> None:
        with account(zone.name, zone.handle) as vendor:
            vendor.update(item)

    def delete_record(self, zone: Any, item: Any) -> None:
        with account(zone.name, zone.handle) as vendor:
            vendor.delete(item)
