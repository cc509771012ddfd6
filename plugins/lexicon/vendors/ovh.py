"""OVH needs a request for each record that is read, and serves a change only after a refresh of the zone."""

import time
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

from lexicon._private.providers import ovh
from requests import Session
from wit_world.imports import cache

from .base import Page, Row, Vendor, array
from .failures import Failure, refused
from .signatures import Sha1

ovh.hashlib = SimpleNamespace(sha1=Sha1)

RECORDS_PER_CALL = 25
# OVH lists 0 for a record that has the zone's TTL. This is that TTL unless the owner has changed it.
DEFAULT_TTL = 3600
WEEK = 604_800


class Ovh(Vendor, ovh.Provider):
    ENDPOINT = "https://eu.api.ovh.com/1.0"
    CREDENTIALS = {
        "auth_application_key": "api-key",
        "auth_application_secret": "secret",
        "auth_consumer_key": "consumer-key",
    }
    TTLS = range(60, 86_401)
    TYPES = f"{Vendor.TYPES} CAA SRV"
    HAS_ZONE_FILE_SYNTAX = True
    session: Any

    def login(self) -> dict[str, str]:
        return {"auth_entrypoint": "ovh-eu"}

    def zones(self) -> Iterator[str]:
        return iter(array(self._get("/domain/zone/")))

    def page(self, name: str | None, cursor: str | None) -> Page:
        # Otherwise the daemon would read a change of its own that nobody is served, and take it for done.
        if cache.get(f"unpublished {self.domain}"):
            self._refresh()
        path = f"/domain/zone/{self.domain}/record"
        only = {} if name in (None, self.domain) else {"subDomain": self._relative_name(name)}
        ids = sorted(array(self._get(path, only)))
        left = [it for it in ids if it > int(cursor or 0)]
        rows = [self._row(self._get(f"{path}/{it}")) for it in left[:RECORDS_PER_CALL]]
        return Page(rows, str(rows[-1].id) if len(left) > len(rows) else None, len(ids))

    def _row(self, it: Any) -> Row:
        name = self.absolute(it["subDomain"] or "")
        return Row(it["id"], name, it["fieldType"], int(it["ttl"] or DEFAULT_TTL), it["target"])

    def commit(self, method: str, url: str, data: Any, query: Any) -> None:
        # A token without the right to refresh must fail before it has changed anything.
        self._refresh()
        cache.put(f"unpublished {self.domain}", "yes", WEEK)
        super().commit(method, url, data, query)
        try:
            self._refresh()
        except Failure as failure:
            raise refused(500, "the record is written, but the refresh of the zone has failed") from failure

    def _refresh(self) -> None:
        self._post(f"/domain/zone/{self.domain}/refresh")
        cache.put(f"unpublished {self.domain}", "", 0)

    def status_of(self, response: Any) -> int:
        if response.ok:
            answer = response.json() if response.content else None
            return 500 if isinstance(answer, dict) and "message" in answer else response.status_code
        if "INVALID_SIGNATURE" in response.text:
            return 401
        # A record that vanishes during a read says nothing about its zone.
        is_record = response.request.method == "GET" and "/record/" in response.request.url
        return 500 if is_record and response.status_code == 404 else response.status_code

    def _request(self, action: str = "GET", url: str = "/", data: Any = None, query_params: Any = None) -> Any:
        if self.write_requests is not None and url.endswith("/refresh"):
            return None
        if self.session is None:
            self.session = Session()
            self.time_delta = self.session.get(f"{self.endpoint}/auth/time").json() - int(time.time())
        return super()._request(action, url, data, query_params)
