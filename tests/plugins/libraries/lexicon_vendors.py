"""Stand-ins for the vendors of the plugin `lexicon`. No account was used.

Recorded: the lists of records, and Scaleway's writes, have the shapes of Lexicon's recordings.
From other clients: the remaining requests. Guessed: all errors, and that an update resets omitted fields.
Pages have 20 records, which is true only of Scaleway.
"""

import base64
import hashlib
import hmac
import json
import time
from urllib.parse import parse_qsl
from xml.sax.saxutils import escape

from stand_in import CONSUMER, KEY, SECRET, USER, ZONE, Record, StandIn, require

PAGE = 20


class Porkbun(StandIn):
    TTLS = range(600, 1 << 31)
    ERRORS = {
        kind: (400, {"status": "ERROR", "message": text})
        for kind, text in {"auth": "Invalid API key. (002)", "zone": "Invalid domain.", "record": "Edit error"}.items()
    }

    def serve(self, request):
        body, answer = json.loads(request.body), {"status": "SUCCESS"}
        require((body["apikey"], body["secretapikey"]) == (KEY, SECRET), "auth")
        if request.path == ["domain", "listAll"]:
            return answer | {"domains": [{"domain": ZONE}]}
        _, action, zone, *number = request.path
        require(zone == ZONE, "zone")
        if action == "retrieve":
            answer["records"] = [
                dict(id=str(n), name=it.name, type=it.type, content=it.value, ttl=str(it.ttl), prio=str(it.priority))
                | it.more
                for n, it in self.records.items()
            ]
        elif action == "delete":
            self.remove(*number)
        else:
            fields = [body["name"], body["type"], body["content"], int(body["ttl"]), body.get("prio", 0)]
            self.store(Record(*fields, {"notes": body.get("notes")}), *number)
        return answer


class NameCom(StandIn):
    TTLS = range(300, 1 << 31)
    ERRORS = {
        "auth": (401, {"message": "Unauthenticated"}),
        "zone": (404, {"message": "Not Found"}),
        "record": (400, {"message": "Invalid Argument", "details": "Parameter Value Error - Duplicate Record"}),
    }

    def serve(self, request):
        require(
            request.headers["authorization"] == "Basic " + base64.b64encode(f"{USER}:{KEY}".encode()).decode(), "auth"
        )
        if request.path == ["domains"]:
            return {"domains": [{"domainName": ZONE}]}
        _, zone, _, *number = request.path
        require(zone == ZONE, "zone")
        if request.method == "DELETE":
            return self.remove(*number) or {}
        if request.method != "GET":
            body = json.loads(request.body)
            record = Record(body["host"], body["type"], body["answer"], body["ttl"], body.get("priority", 0))
            return {"id": self.store(record, *number)}
        page = int(request.query["page"])
        records = [
            self.sparse(id=n, fqdn=f"{it.name}.", type=it.type, answer=it.value, ttl=it.ttl, priority=it.priority)
            for n, it in self.page(page - 1, PAGE)
        ]
        return self.sparse(records=records, nextPage=self.page(page, PAGE) and page + 1)

    @staticmethod
    def sparse(**fields):
        return {name: value for name, value in fields.items() if value}


def silo_reply(code, content=""):
    return f'<?xml version="1.0"?>\n<namesilo><reply><code>{code}</code><detail/>{content}</reply></namesilo>'


class NameSilo(StandIn):
    TTLS = range(3600, 2_592_001)
    ERRORS = {"auth": (200, silo_reply(110)), "zone": (200, silo_reply(200)), "record": (200, silo_reply(280))}
    lists_relative_names = False

    def serve(self, request):
        (action,), query = request.path, request.query
        require(query["key"] == KEY, "auth")
        if action == "listDomains":
            return silo_reply(300, f"<domains><domain>{ZONE}</domain></domains>")
        require(query["domain"] == ZONE, "zone")
        if action == "dnsListRecords":
            return silo_reply(300, "".join(self.show(*it) for it in self.records.items()))
        if action == "dnsDeleteRecord":
            return self.remove(query["rrid"]) or silo_reply(300)
        rtype = query["rrtype"] if action == "dnsAddRecord" else self.find(query["rrid"]).type
        record = Record(query["rrhost"], rtype, query["rrvalue"], int(query["rrttl"]), int(query.get("rrdistance", 0)))
        # An update gives the record a new id.
        self.records[next(self.ids)] = self.records.pop(self.store(record, query.get("rrid")))
        return silo_reply(300)

    def show(self, number, it):
        host = (it.host or "@") if self.lists_relative_names else it.name
        fields = dict(record_id=number, type=it.type, host=host, value=it.value, ttl=it.ttl, distance=it.priority)
        content = "".join(f"<{name}>{escape(str(value))}</{name}>" for name, value in fields.items())
        return f"<resource_record>{content}</resource_record>"


class ClouDns(StandIn):
    TTLS = (60, 300, 900, 1800, 3600, 21_600, 43_200, 86_400)
    ERRORS = {
        kind: (200, {"status": "Failed", "statusDescription": text})
        for kind, text in {"auth": "Invalid authentication", "zone": "Missing domain-name", "record": "Invalid"}.items()
    }

    def serve(self, request):
        (_, action), form = request.path, request.query | dict(parse_qsl(request.body, True))
        require((form["auth-id"], form["auth-password"]) == (USER, KEY), "auth")
        if action == "list-zones.json":
            return [{"name": ZONE, "type": "master"}]
        require(form["domain-name"] == ZONE, "zone")
        if action == "records.json":
            return {
                n: dict(id=str(n), type=it.type, host=it.host, record=it.value, ttl=str(it.ttl), status=1)
                | {"priority": str(it.priority), **it.more}
                for n, it in self.records.items()
            } or []
        number = form.get("record-id")
        if action == "delete-record.json":
            self.remove(number)
        else:
            rtype, priority = form.get("record-type") or self.find(number).type, int(form.get("priority", 0))
            self.store(Record(form["host"], rtype, form["record"], int(form["ttl"]), priority), number)
        return {"status": "Success", "statusDescription": "Done."}


class Scaleway(StandIn):
    TTLS = range(60, 2_592_001)
    ERRORS = {kind: (status, {"message": kind}) for kind, status in {"auth": 401, "zone": 403, "record": 400}.items()}

    def serve(self, request):
        require(request.headers["x-auth-token"] == KEY, "auth")
        if request.path == ["dns-zones"]:
            return {"total_count": 1, "dns_zones": [{"domain": ZONE, "subdomain": ""}]}
        require(request.path[1] == ZONE, "zone")
        if request.method == "GET":
            page = self.page(int(request.query["page"]) - 1, PAGE)
            return {"total_count": len(self.records), "records": [self.show(*it) for it in page]}
        ((action, change),) = json.loads(request.body)["changes"][0].items()
        if action == "delete":
            return self.remove(change["id"]) or {"records": []}
        (it,) = change["records"]
        more = {"comment": it.get("comment")}
        record = Record(it["name"], it["type"], it["data"], it["ttl"], it.get("priority", 0), more)
        if record.type in ("CNAME", "MX", "NS") and not record.value.endswith("."):
            record.value += f".{ZONE}."
        return {"records": [self.show(self.store(record, change.get("id")), record)]}

    def show(self, number, it):
        data = f"{it.priority} {it.value}" if it.type == "MX" else it.value
        return dict(id=str(number), data=data, name=it.host, priority=it.priority, ttl=it.ttl, type=it.type) | it.more


class Ovh(StandIn):
    TTLS = range(60, 86_401)
    ERRORS = {
        "auth": (400, {"errorCode": "INVALID_SIGNATURE", "message": "Invalid signature"}),
        "zone": (404, {"message": "This service does not exist"}),
        "record": (400, {"message": "Invalid record"}),
    }
    # How many refreshes with something new to publish fail.
    failing_refreshes = 0

    def changed(self):
        """Clients are served a change only after a refresh."""

    def serve(self, request):
        if request.path == ["auth", "time"]:
            return int(time.time())
        headers = request.headers
        signed = [SECRET, CONSUMER, request.method, self.url + request.target, request.body, headers["x-ovh-timestamp"]]
        expected = [KEY, CONSUMER, "$1$" + hashlib.sha1("+".join(signed).encode()).hexdigest()]
        require([headers[f"x-ovh-{it}"] for it in ("application", "consumer", "signature")] == expected, "auth")
        if request.path == ["domain", "zone"]:
            return [ZONE]
        _, _, zone, action, *number = request.path
        require(zone == ZONE, "zone")
        if action == "refresh":
            if self.failing_refreshes and self.served[-1] != list(self.records.values()):
                self.failing_refreshes -= 1
                require(False)
            return self.publish()
        if request.method == "DELETE":
            return self.remove(*number)
        if request.method != "GET":
            body = json.loads(request.body)
            rtype = body.get("fieldType") or self.find(*number).type
            stored = self.store(Record(body["subDomain"], rtype, body["target"], body.get("ttl", 0)), *number)
            return None if number else {"id": stored}
        if not number:
            return [n for n, it in self.records.items() if request.query.get("subDomain", it.host) == it.host]
        it = self.find(*number)
        return dict(id=int(*number), target=it.value, ttl=it.ttl, zone=ZONE, fieldType=it.type, subDomain=it.host)


class DnsMadeEasy(StandIn):
    TTLS = range(30, 1 << 31)
    ERRORS = {"auth": (403, {"error": ["Bad HMAC"]}), "zone": (404, ""), "record": (400, {"error": ["Invalid"]})}

    def serve(self, request):
        headers = request.headers
        signature = hmac.new(SECRET.encode(), headers["x-dnsme-requestdate"].encode(), "sha1").hexdigest()
        require((headers["x-dnsme-apikey"], headers["x-dnsme-hmac"]) == (KEY, signature), "auth")
        path, zone = request.path[2:], {"name": ZONE, "id": 77}
        if not path:
            return {"totalPages": 1, "totalRecords": 1, "data": [zone], "page": 0}
        require(path[0] == "77" or request.query.get("domainname") == ZONE, "zone")
        if path == ["name"]:
            return zone
        if request.method == "DELETE":
            return self.remove(path[2]) or ""
        if request.method != "GET":
            it = json.loads(request.body)
            number = self.store(Record(it["name"], it["type"], it["value"], it["ttl"], it.get("mxLevel", 0)), *path[2:])
            return "" if request.method == "PUT" else it | {"id": number}
        page, total = int(request.query.get("page", 0)), len(self.records)
        data = [
            dict(id=n, name=it.host, type=it.type, value=it.value, ttl=it.ttl, mxLevel=it.priority, source=1) | it.more
            for n, it in self.page(page, PAGE)
        ]
        return {"totalPages": -(-total // PAGE), "totalRecords": total, "data": data, "page": page}


VENDORS = {it.__name__.lower(): it for it in StandIn.__subclasses__()}
