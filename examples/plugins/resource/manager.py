"""A made-up manager of a database. It runs the command that it is given, with URL and TOKEN set.

GET /nodes                  [{"name", "site", "address", "primary", "linked"}]
POST /nodes/NAME/promote    204, or 409 if the node has no link to the primary, unless the query is `force`
"""

import json
import os
import secrets
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

TOKEN = secrets.token_hex(16)
NODES = [
    {"name": "a", "site": "east", "address": "192.0.2.1", "primary": True, "linked": True},
    {"name": "b", "site": "west", "address": "192.0.2.2", "primary": False, "linked": True},
]


class Manager(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.is_admitted():
            self.answer(*((200, json.dumps(NODES)) if self.path == "/nodes" else (404, "no such path")))

    def do_POST(self) -> None:
        if not self.is_admitted():
            return
        path, _, query = self.path.partition("?")
        target = next((it for it in NODES if path == f"/nodes/{it['name']}/promote"), None)
        if target is None:
            self.answer(404, "no such node")
        elif not target["linked"] and query != "force":
            self.answer(409, "the node has no link")
        else:
            for node in NODES:
                node["primary"] = node is target
            self.answer(204, "")

    def is_admitted(self) -> bool:
        if self.headers["authorization"] != f"Bearer {TOKEN}":
            self.answer(401, "wrong token")
            return False
        return True

    def answer(self, status: int, text: str) -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, format: str, *args: object) -> None:
        pass


def main() -> int:
    server = HTTPServer(("127.0.0.1", 0), Manager)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    variables = {"URL": f"http://127.0.0.1:{server.server_port}", "TOKEN": TOKEN}
    return subprocess.run(sys.argv[1], shell=True, env=os.environ | variables, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
