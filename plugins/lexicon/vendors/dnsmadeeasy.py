"""DNS Made Easy signs the date of each request, and counts pages from 0."""

from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

from lexicon._private.providers import dnsmadeeasy

from .base import OWN_FAILOVER, Page, Row, Vendor, array
from .signatures import hmac_sha1

dnsmadeeasy.hmac = SimpleNamespace(new=hmac_sha1)


class DnsMadeEasy(Vendor, dnsmadeeasy.Provider):
    ENDPOINT = "https://api.dnsmadeeasy.com/V2.0"
    CREDENTIALS = {"auth_username": "api-key", "auth_token": "secret"}
    TTLS = range(30, 1 << 31)
    PRIORITY = "mxLevel"
    HAS_ZONE_FILE_SYNTAX = True

    def zones(self) -> Iterator[str]:
        cursor: str | None = ""
        while cursor is not None:
            zones, cursor, _ = self._list("/dns/managed/", cursor)
            yield from (it["name"] for it in zones)

    def zone_id(self) -> str:
        self.authenticate()
        return str(int(self.domain_id))

    def page(self, name: str | None, cursor: str | None) -> Page:
        listed, following, total = self._list(f"/dns/managed/{self.domain_id}/records", cursor)
        return Page([self._row(it) for it in listed], following, total)

    def _list(self, path: str, cursor: str | None) -> tuple[list[Any], str | None, int]:
        answer, following = self._get(path, {"page": cursor} if cursor else {}), int(cursor or 0) + 1
        has_more = following < answer["totalPages"]
        return array(answer["data"]), str(following) if has_more else None, int(answer["totalRecords"])

    def _row(self, it: Any) -> Row:
        row = Row(it["id"], self.absolute(it["name"]), it["type"], int(it["ttl"]), it["value"], it.get("mxLevel"))
        if it.get("failover") or it.get("gtdLocation", "DEFAULT") != "DEFAULT":
            row.lock = OWN_FAILOVER
        elif it.get("source") == 0 or it.get("dynamicDns") or it.get("monitor"):
            row.lock = "comes from a template, or has dynamic DNS or a monitor; change that in the vendor's console"
        return row

    def amend(self, payload: dict[str, Any], fields: dict[str, Any]) -> None:
        payload.update(fields, gtdLocation="DEFAULT")

    def status_of(self, response: Any) -> int:
        if response.ok:
            return 500 if response.content and "error" in response.json() else response.status_code
        return 429 if "Rate limit exceeded" in response.text else response.status_code
