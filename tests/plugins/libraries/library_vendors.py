"""Stand-ins for the vendors whose own libraries the tests use.

Nothing here was recorded. Paths and fields are read from python-digitalocean 1.17.0 and cloudflare 7.3.0. The statuses
and texts of errors, the rules for records and the size of a page are guessed.
"""

import json

from stand_in import KEY, ZONE, Record, StandIn, require

PAGE_SIZE = 5


class Vendor(StandIn):
    """Ignores the first part of a path, with which a test chooses a habit of the plugin."""

    TTLS = range(30, 86401)

    def answer(self, request):
        return *super().answer(request), ("content-type", "application/json")

    def serve(self, request):
        require(request.headers["authorization"] == f"Bearer {KEY}", "auth")
        path = request.path[1:]
        if path == ["echo"]:
            return {"zones": [ZONE]}
        require(path[: len(self.ZONES)] == self.ZONES, "zone")
        number = int(request.query.get("page", 1))
        match request.method, path[len(self.ZONES) :]:
            case "GET", []:
                return self.zones(number)
            case _, [zone, *_] if zone != ZONE:
                require(False, "zone")
            case "GET", [_, _]:
                return self.listing(request, number, [self.show(*it) for it in self.page(number - 1, PAGE_SIZE)])
            case "DELETE", [_, _, record]:
                return self.remove(record) or {}
            case _, [_, _, *record]:
                stored = self.store(self.parse(json.loads(request.body)), *record)
                return {self.ONE: self.show(stored, self.records[stored])}


class DigitalOcean(Vendor):
    ZONES, ONE = ["v2", "domains"], "domain_record"
    ERRORS = {
        "auth": (401, {"id": "unauthorized", "message": "Unable to authenticate you."}),
        "zone": (404, {"id": "not_found", "message": "The resource was not found."}),
        "record": (422, {"id": "unprocessable_entity", "message": "The record is not valid."}),
    }

    def zones(self, _number):
        return {"domains": [{"name": ZONE}]}

    def listing(self, request, number, records):
        following = f"{self.url}/{'/'.join(request.path)}?page={number + 1}"
        return {"domain_records": records, "links": {"pages": {"next": following} if records else {}}}

    def show(self, number, it):
        return {"id": number, "name": it.host or "@", "type": it.type, "data": it.value, "ttl": it.ttl}

    def parse(self, it):
        return Record(it["name"].strip("@"), it["type"], it["data"], it["ttl"])


class Cloudflare(Vendor):
    ZONES, ONE = ["client", "v4", "zones"], "result"
    ERRORS = {
        "auth": (401, {"success": False, "errors": [{"message": "Unable to authenticate you."}]}),
        "zone": (404, {"success": False, "errors": [{"message": "The resource was not found."}]}),
        "record": (400, {"success": False, "errors": [{"message": "The record is not valid."}]}),
    }

    def zones(self, number):
        return self.listing(None, number, [{"name": ZONE}] if number == 1 else [])

    def listing(self, _request, number, items):
        return {"success": True, "result": items, "result_info": {"page": number}}

    def show(self, number, it):
        return {"id": str(number), "name": it.name, "type": it.type, "content": it.value, "ttl": it.ttl}

    def parse(self, it):
        return Record(it["name"].removesuffix(ZONE).removesuffix("."), it["type"], it["content"], it["ttl"])
