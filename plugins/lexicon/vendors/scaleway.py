"""Scaleway takes every name as relative to the zone, even one that ends with the zone."""

from collections.abc import Iterator
from typing import Any

from lexicon._private.providers import scaleway

from .base import OWN_FAILOVER, Page, Row, Vendor, array


class Scaleway(Vendor, scaleway.Provider):
    ENDPOINT = "https://api.scaleway.com/domain/v2beta1"
    CREDENTIALS = {"auth_secret_key": "api-key"}
    TTLS = range(60, 2_592_001)
    TYPES = f"{Vendor.TYPES} CAA"
    PRIORITY = "priority"
    HAS_ZONE_FILE_SYNTAX = True

    def zones(self) -> Iterator[str]:
        cursor: str | None = "1 0"
        while cursor:
            zones, cursor, _ = self._list("/dns-zones", "dns_zones", cursor)
            yield from (f"{it['subdomain']}.{it['domain']}".lstrip(".") for it in zones)

    def page(self, name: str | None, cursor: str | None) -> Page:
        listed, following, total = self._list(self._records_url(), "records", cursor or "1 0")
        return Page([self._row(it) for it in listed], following, total)

    def _list(self, path: str, field: str, cursor: str) -> tuple[list[Any], str | None, int]:
        """A cursor is the number of a page, and how many entries precede that page."""
        number, seen = map(int, cursor.split())
        answer = self._get(path, {"page": number, "page_size": 100})
        entries, total = array(answer[field]), int(answer["total_count"])
        if not entries and seen < total:
            raise ValueError("the list ends early")
        seen += len(entries)
        return entries, f"{number + 1} {seen}" if seen < total else None, total

    def _row(self, it: Any) -> Row:
        row = Row(it["id"], self.absolute(it["name"]), it["type"], int(it["ttl"]), it["data"])
        row.kept = {"comment": it.get("comment")}
        # A list usually repeats the priority in the data.
        if " " not in row.value:
            row.priority = it.get("priority")
        if any(value for field, value in it.items() if field.endswith("_config")):
            row.lock = OWN_FAILOVER
        return row

    def amend(self, payload: dict[str, Any], fields: dict[str, Any]) -> None:
        (change,) = payload["changes"][0].values()
        (record,) = change["records"]
        record.update(fields, name=self._relative_name(record["name"]))

    def commit(self, method: str, url: str, data: Any, query: Any) -> None:
        array(self._request(method, url, data | {"disallow_new_zone_creation": True}, query)["records"])
