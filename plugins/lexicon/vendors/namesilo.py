"""NameSilo answers in XML, reports errors with the status 200, and lists a whole zone in one answer."""

from collections.abc import Iterator
from itertools import count
from typing import Any
from xml.etree import ElementTree

from lexicon._private.providers import namesilo

from .base import Page, Row, Vendor

# The HTTP status for each of NameSilo's reply codes.
STATUSES = {"300": 200, "109": 401, "110": 401, "112": 403, "113": 403, "200": 404, "280": 400, "400": 429}


class NameSilo(Vendor, namesilo.Provider):
    # NameSilo asks programs that call it regularly to use this path.
    ENDPOINT = "https://www.namesilo.com/apibatch"
    CREDENTIALS = {"auth_token": "api-key"}
    TTLS = range(3600, 2_592_001)
    TYPES = "A AAAA CNAME MX TXT"
    PRIORITY = "rrdistance"

    def zones(self) -> Iterator[str]:
        seen = 0
        for number in count(1):
            answer = self._get("/listDomains", {"page": number, "pageSize": 100})
            domains = answer.findall("reply/domains/domain")
            yield from (it.text for it in domains)
            seen += len(domains)
            if seen >= int(answer.findtext("reply/pager/total", 0)):
                return
            if not domains:
                raise ValueError("the list of domains ends early")

    def page(self, name: str | None, cursor: str | None) -> Page:
        answer = self._get("/dnsListRecords", {"domain": self.domain})
        listed = [{field.tag: field.text or "" for field in it} for it in answer.findall("reply/resource_record")]
        # Some versions of the API list absolute names, and others relative ones.
        are_absolute = all(f".{it['host']}".lower().endswith(f".{self.domain}") for it in listed)
        rows = []
        for it in listed:
            host = it["host"] if are_absolute or it["host"] == self.domain else self.absolute(it["host"])
            rows.append(Row(it["record_id"], host, it["type"], int(it["ttl"]), it["value"], it.get("distance")))
        return Page(rows)

    def status_of(self, response: Any) -> int:
        if not response.ok:
            return int(response.status_code)
        return STATUSES[ElementTree.fromstring(response.content).findtext("reply/code", "")]
