"""ClouDNS reports errors with the status 200, and lists a whole zone unless it is asked for pages."""

from collections.abc import Iterator
from itertools import count
from typing import Any

from lexicon._private.providers import cloudns

from .base import OWN_FAILOVER, Page, Row, Vendor, array
from .failures import status_for

ZONES_PER_PAGE = 100
PHRASES = {"authentication": 401, "have access": 403, "domain-name": 404, "requests": 429, "limit": 402}


class ClouDns(Vendor, cloudns.Provider):
    ENDPOINT = "https://api.cloudns.net"
    CREDENTIALS = {"auth_password": "api-key"}
    TTLS = (60, 300, 900, 1800, 3600, 21_600, 43_200, 86_400, 172_800, 259_200, 604_800, 1_209_600, 2_592_000)
    PRIORITY = "priority"

    def login(self) -> dict[str, str]:
        user = self.username()
        if user.startswith("sub:"):
            return {"auth_subid": user.removeprefix("sub:")}
        return {"auth_id" if user.isdigit() else "auth_subuser": user}

    def zones(self) -> Iterator[str]:
        for number in count(1):
            zones = array(self._get("/dns/list-zones.json", {"page": number, "rows-per-page": ZONES_PER_PAGE}))
            yield from (it["name"] for it in zones if it["type"] in ("master", "geodns"))
            if len(zones) < ZONES_PER_PAGE:
                return

    def page(self, name: str | None, cursor: str | None) -> Page:
        answer = self._get("/dns/records.json", {"domain-name": self.domain})
        if answer == {}:
            raise ValueError("an empty zone would be []")
        return Page([] if answer == [] else [self._row(it) for it in answer.values()])

    def _row(self, it: Any) -> Row:
        # Types with fields of their own, such as CAA, have no `record`.
        value = it["record"] if it["type"] in self.TYPES.split() else ""
        row = Row(it["id"], self.absolute(it["host"]), it["type"], int(it["ttl"]), value, it.get("priority"))
        if str(it.get("status")) == "0":
            row.is_paused, row.lock = True, "has an inactive record; activate or delete it in the vendor's console"
        elif str(it.get("failover")) == "1" or str(it.get("geodns-location") or 1) != "1":
            row.lock = OWN_FAILOVER
        return row

    def status_of(self, response: Any) -> int:
        answer = response.json()
        is_list = response.request.method == "GET" and "status" not in answer
        if not response.ok or is_list or answer["status"] == "Success":
            return int(response.status_code)
        return status_for(answer["statusDescription"], PHRASES, 400)
