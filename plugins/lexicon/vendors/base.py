"""What all vendors share, and the guards around Lexicon.

Lexicon authenticates every request, and makes the writes. Its lists lose pages, priorities and states, so each vendor
reads the answers to its list requests itself.
"""

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import redirect_stdout
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple

import portolan_requests
from lexicon.config import ConfigResolver
from lexicon.interfaces import Provider
from requests.adapters import HTTPAdapter
from wit_world.exports import records

from .failures import Failure, invalid, refused

TYPES_WITH_TARGET = {"CNAME", "MX", "NS", "SRV"}
TYPES_WITH_PRIORITY = {"MX", "SRV"}
# An id becomes a part of a URL. Without an id, Lexicon would write to all records that match.
RECORD_ID = re.compile(r"[0-9A-Za-z-]+")
OWN_FAILOVER = "is steered by the vendor's own failover, weights or geography; turn that off in the vendor's console"


@dataclass
class Row:
    """A record as a vendor lists it, but with its absolute name."""

    id: str | int
    name: str
    rtype: str
    ttl: int
    value: str
    priority: str | int | None = None
    is_paused: bool = False
    # Why the record must not be changed.
    lock: str = ""
    # Fields that an update has to send again.
    kept: dict[str, Any] = field(default_factory=dict)

    def __post_init__(self) -> None:
        has_id = bool(self.id) and RECORD_ID.fullmatch(str(self.id))
        has_texts = all(isinstance(it, str) for it in (self.name, self.rtype, self.value))
        if not (has_id and has_texts and self.name and self.rtype and 0 <= self.ttl < 1 << 32):
            raise ValueError(f"an incomplete record at {self.name}")

    def handle(self) -> str:
        return json.dumps([self.id, {name: it for name, it in self.kept.items() if it}])


class Page(NamedTuple):
    rows: list[Row]
    next: str | None = None
    total: int | None = None


def array(value: Any) -> list[Any]:
    """Keeps an object or a text from passing for an empty list."""
    if not isinstance(value, list):
        raise TypeError("a list is missing")
    return value


class Vendor(Provider):
    """Precedes one of Lexicon's providers in the bases of a class. An instance serves one call."""

    ENDPOINT: str
    # The credential for each of Lexicon's options.
    CREDENTIALS: dict[str, str]
    TTLS: Sequence[int]
    TYPES = "A AAAA CNAME MX NS TXT"
    # The field for the priority of MX and SRV records, unless the priority is a part of the value.
    PRIORITY: str | None = None
    # Whether TXT values are in quotes, and a target without a final dot is relative to the zone.
    HAS_ZONE_FILE_SYNTAX = False

    def __init__(self, settings: dict[str, str], zone: str, handle: str) -> None:
        self.settings = settings
        options = {option: portolan_requests.placeholder(name) for option, name in self.CREDENTIALS.items()}
        self.options: dict[str, Any] = {"provider_name": "vendor", "domain": zone, "vendor": options | self.login()}
        super().__init__(ConfigResolver().with_dict(self.options))
        self.domain_id = handle
        # Lexicon's providers have three names for it.
        self.api_endpoint = self.endpoint = self.endpoint_api = settings.get("endpoint", self.ENDPOINT).rstrip("/")
        self.write_requests: list[Any] | None = None
        HTTPAdapter.send = lambda adapter, request, **_: self._exchange(adapter, request)

    def login(self) -> dict[str, str]:
        """Lexicon's options that are no secrets."""
        return {}

    def zones(self) -> Iterator[str]:
        raise NotImplementedError

    def zone_id(self) -> str:
        return str(self.domain)

    def page(self, name: str | None, cursor: str | None) -> Page:
        raise NotImplementedError

    def status_of(self, response: Any) -> int:
        """The HTTP status that an answer means, for vendors that report errors in the body."""
        return int(response.status_code)

    def amend(self, payload: dict[str, Any], fields: dict[str, Any]) -> None:
        """Adds the fields that Lexicon leaves out to the request that creates or updates a record."""
        payload.update(fields)

    def username(self) -> str:
        if "username" not in self.settings:
            raise invalid(f"the vendor {self.settings['vendor']} needs the setting `username`")
        return self.settings["username"]

    def absolute(self, name: str) -> str:
        return str(self.domain) if name in ("", "@") else ".".join([name, self.domain])

    def content_of(self, row: Row) -> str:
        value = row.value
        if self.HAS_ZONE_FILE_SYNTAX and row.rtype in TYPES_WITH_TARGET and not value.endswith("."):
            numbers, space, target = value.rpartition(" ")
            value = numbers + space + self.absolute(target)
        return f"{row.priority} {value}" if row.rtype in TYPES_WITH_PRIORITY and row.priority is not None else value

    def objection(self, item: Any) -> str | None:
        if item.ttl not in self.TTLS:
            # The daemon keeps TTLs within a range itself, so this is a short list.
            return f"this vendor takes only the TTLs {', '.join(map(str, self.TTLS[:20]))}"
        # Vendors escape and trim these in ways of their own.
        doubtful = r"\\" if self.HAS_ZONE_FILE_SYNTAX else r'[^ -~]|["\\`]|^ | $'
        if item.rtype == "TXT" and re.search(doubtful, item.content):
            return "this plugin writes only texts in ASCII, without quotes, backslashes or spaces at their ends"
        return None

    def add(self, item: Any) -> None:
        self._write(self.create_record, item, {})

    def update(self, item: Any) -> None:
        record_id, kept = json.loads(item.id)
        self._write(partial(self.update_record, record_id), item, kept, record_id)

    def delete(self, item: Any) -> None:
        record_id, _ = json.loads(item.id)
        self.commit(*self._plan(partial(self.delete_record, record_id), record_id))

    def commit(self, method: str, url: str, data: Any, query: Any) -> None:
        """Sends the one request of a write."""
        self._request(method, url, data, query)

    def list_records(self, *_filters: Any) -> list[Any]:
        """Hides the zone from Lexicon, which would choose records by loose comparisons."""
        return []

    def _write(self, function: Any, item: Any, fields: dict[str, Any], record_id: Any = "") -> None:
        value = item.content
        if not (item.rtype and value and f".{item.name}".endswith(f".{self.domain}")):
            raise invalid("a record needs a type, a content, and a name in its zone")
        if self.PRIORITY and item.rtype in TYPES_WITH_PRIORITY:
            priority, value = value.split(" ", 1)
            fields[self.PRIORITY] = int(priority)
        if self.HAS_ZONE_FILE_SYNTAX and item.rtype in TYPES_WITH_TARGET:
            value = value.removesuffix(".") + "."
        self.options["ttl"] = item.ttl
        method, url, data, query = self._plan(partial(function, item.rtype, item.name, value), record_id)
        self.amend(data or query, fields)
        self.commit(method, url, data, query)

    def _plan(self, write: Any, record_id: Any) -> Any:
        """Lets Lexicon make a write without sending it. Returns its request, if that is one and names the record."""
        self.write_requests = []
        with redirect_stdout(None):
            write()
        planned, self.write_requests = self.write_requests, None
        words = re.findall(r"[\w.-]+", json.dumps(planned))
        if len(planned) != 1 or (record_id and str(record_id) not in words):
            raise invalid("Lexicon would not change exactly this record in one step, so nothing was sent")
        return planned[0]

    def _request(self, action: str = "GET", url: str = "/", data: Any = None, query_params: Any = None) -> Any:
        if self.write_requests is None:
            return super()._request(action, url, data, query_params)
        self.write_requests.append((action, url, data, query_params))
        # Lexicon looks these up for its result, which nobody reads.
        return {"id": None, "status": None}

    def _exchange(self, adapter: Any, request: Any) -> Any:
        """Ends the call at the first request that fails, whatever Lexicon would make of it."""
        try:
            response = portolan_requests.send(adapter, request)
        except portolan_requests.NoResponse as error:
            raise Failure(records.Failure_NoResponse(error.error)) from None
        response.encoding = "utf-8"
        try:
            status = self.status_of(response)
        except (ValueError, LookupError, TypeError, SyntaxError):
            status = 500 if response.ok else response.status_code
        if not 200 <= status < 300:
            raise refused(status, response.text, response.headers.get("retry-after"))
        return response
