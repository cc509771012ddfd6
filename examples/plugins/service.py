"""A made-up DNS service on loopback, with the zone scratch.test in memory.

    python3 service.py            serves until Ctrl-C, and prints its URL and its token
    python3 service.py COMMAND    serves while a shell runs COMMAND, with both in $URL and $TOKEN

Every request needs `Authorization: Bearer TOKEN`. A record is {"id", "name", "type", "ttl", "content"}.

    GET    /zones                        {"zones": [name]}
    GET    /zones/ZONE/records?page=N    {"records": [record], "next": "N" or null}; &name= filters
    POST   /zones/ZONE/records           adds a record
    PUT    /zones/ZONE/records/ID        replaces one
    DELETE /zones/ZONE/records/ID        deletes one
"""

import json
import os
import secrets
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qsl, urlsplit

ZONE = "scratch.test"
TOKEN = secrets.token_hex(16)
PAGE_SIZE = 5
records = {}


def answer(method, path, query, body):
    """Returns the status and the body of the response."""
    match method, path:
        case "GET", ["zones"]:
            return 200, {"zones": [ZONE]}
        case _, ["zones", zone, *_] if zone != ZONE:
            return 404, {"error": f"there is no zone {zone}"}
        case "GET", ["zones", _, "records"]:
            return page(query.get("name"), int(query.get("page", 1)))
        case "POST", ["zones", _, "records"]:
            return store(secrets.token_hex(8), json.loads(body))
        case "PUT", ["zones", _, "records", record_id] if record_id in records:
            return store(record_id, json.loads(body))
        case "DELETE", ["zones", _, "records", record_id] if record_id in records:
            return 200, records.pop(record_id)
    return 404, {"error": "there is no such path or record"}


def page(name, number):
    found = [record for record in records.values() if not name or record["name"] == name]
    end = number * PAGE_SIZE
    return 200, {"records": found[end - PAGE_SIZE : end], "next": str(number + 1) if end < len(found) else None}


def store(record_id, given):
    new = {"id": record_id} | {field: given[field] for field in ("name", "type", "ttl", "content")}
    if not 60 <= new["ttl"] <= 86400:
        return 422, {"error": "the TTL must be between 60 and 86400"}
    for other in records.values():
        if other["id"] != record_id and other["name"] == new["name"] and "CNAME" in (other["type"], new["type"]):
            return 409, {"error": "a CNAME must be the only record of its name"}
    records[record_id] = new
    return 200, new


class Handler(BaseHTTPRequestHandler):
    def respond(self):
        url = urlsplit(self.path)
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        try:
            if self.headers.get("authorization") == f"Bearer {TOKEN}":
                status, reply = answer(self.command, url.path.split("/")[1:], dict(parse_qsl(url.query)), body)
            else:
                status, reply = 401, {"error": "the token is wrong"}
        except (KeyError, TypeError, ValueError) as error:
            status, reply = 400, {"error": repr(error)}
        self.send_response(status)
        self.send_header("content-type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(reply).encode())

    do_GET = do_POST = do_PUT = do_DELETE = respond

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    server = HTTPServer(("127.0.0.1", 0), Handler)
    url = f"http://127.0.0.1:{server.server_port}"
    if len(sys.argv) > 1:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        sys.exit(subprocess.call(sys.argv[1], shell=True, env=os.environ | {"URL": url, "TOKEN": TOKEN}))
    print(f"export URL={url} TOKEN={TOKEN}", flush=True)
    server.serve_forever()
