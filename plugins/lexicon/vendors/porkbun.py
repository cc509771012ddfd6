"""Porkbun lists a whole zone in one answer. Lexicon itself takes the priority out of a record's content."""

from collections.abc import Iterator
from itertools import count
from typing import Any

from lexicon._private.providers import porkbun

from .base import Page, Row, Vendor, array
from .failures import status_for

ZONES_PER_PAGE = 1000


class Porkbun(Vendor, porkbun.Provider):
    ENDPOINT = "https://api.porkbun.com/api/json/v3"
    CREDENTIALS = {"auth_key": "api-key", "auth_secret": "secret"}
    TTLS = range(600, 1 << 31)
    TYPES = f"{Vendor.TYPES} ALIAS CAA SRV"

    def zones(self) -> Iterator[str]:
        for start in count(0, ZONES_PER_PAGE):
            domains = array(self._post("/domain/listAll", {"start": str(start)})["domains"])
            yield from (it["domain"] for it in domains)
            if len(domains) < ZONES_PER_PAGE:
                return

    def page(self, name: str | None, cursor: str | None) -> Page:
        return Page([row(it) for it in array(self._post(f"/dns/retrieve/{self.domain}")["records"])])

    def status_of(self, response: Any) -> int:
        # Porkbun limits the rate with the status 503.
        if response.status_code not in (200, 400):
            return 429 if response.status_code == 503 else response.status_code
        if response.json()["status"] == "SUCCESS":
            return 200
        return status_for(response.json()["message"], {"api key": 401, "opted in": 403, "invalid domain": 404}, 400)


def row(it: Any) -> Row:
    kept = {"notes": it.get("notes")}
    return Row(it["id"], it["name"], it["type"], int(it["ttl"]), it["content"], it.get("prio") or 0, kept=kept)
