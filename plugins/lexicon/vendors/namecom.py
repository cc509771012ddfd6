"""Name.com leaves out every field that is empty or zero, so an empty zone is `{}`."""

from collections.abc import Iterator
from typing import Any

from lexicon._private.providers import namecom

from .base import Page, Row, Vendor, array


class NameCom(Vendor, namecom.Provider):
    ENDPOINT = "https://api.name.com/v4"
    CREDENTIALS = {"auth_token": "api-key"}
    TTLS = range(300, 1 << 31)
    TYPES = f"{Vendor.TYPES} SRV"
    PRIORITY = "priority"

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        # Lexicon's `authenticate` would also look for the zone, and only on the first page.
        self.session.auth = (self.username(), self._get_provider_option("auth_token"))

    def zones(self) -> Iterator[str]:
        cursor: str | None = "1"
        while cursor:
            domains, cursor = self._list("/domains", "domains", int(cursor))
            yield from (it["domainName"] for it in domains)

    def page(self, name: str | None, cursor: str | None) -> Page:
        listed, following = self._list(f"/domains/{self.domain}/records", "records", int(cursor or 1))
        rows = [
            Row(it["id"], it["fqdn"], it["type"], int(it["ttl"]), it.get("answer", ""), it.get("priority", 0))
            for it in listed
        ]
        return Page(rows, following)

    def _list(self, path: str, field: str, number: int) -> tuple[list[Any], str | None]:
        answer = self._get(path, {"page": number})
        has_more = answer.get("nextPage") or answer.get("lastPage", 0) > number
        return array(answer[field]) if answer else [], str(number + 1) if has_more else None

    def status_of(self, response: Any) -> int:
        return 500 if response.ok and "message" in response.json() else response.status_code
