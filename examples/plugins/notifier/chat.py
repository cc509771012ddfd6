"""A made-up chat on loopback, which prints the first line of each message.

    python3 chat.py            serves until Ctrl-C, and prints its URL and its token
    python3 chat.py COMMAND    serves while a shell runs COMMAND, with both in $URL and $TOKEN

It takes `POST /messages` with `Authorization: Bearer TOKEN`, and {"text": "…"} of at most 1,000 bytes.
"""

import json
import os
import secrets
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

TOKEN = secrets.token_hex(16)
MAX_TEXT_BYTES = 1000


class Chat(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        status, reason = self.post(self.rfile.read(int(self.headers.get("content-length", 0))))
        self.send_response(status)
        self.send_header("content-length", str(len(reason)))
        self.end_headers()
        self.wfile.write(reason.encode())

    def post(self, body: bytes) -> tuple[int, str]:
        if self.headers.get("authorization") != f"Bearer {TOKEN}":
            return 401, "wrong token"
        if self.path != "/messages":
            return 404, "no such path"
        try:
            text = json.loads(body)["text"].encode()
        except (ValueError, KeyError, TypeError, AttributeError):
            return 400, "no JSON with a text"
        if len(text) > MAX_TEXT_BYTES:
            return 400, "the text is too long"
        print("chat:", text.partition(b"\n")[0].decode(), flush=True)
        return 200, "posted"

    def log_message(self, *_: object) -> None:
        pass


server = HTTPServer(("127.0.0.1", 0), Chat)
url = f"http://127.0.0.1:{server.server_port}"
if len(sys.argv) == 1:
    print(f"export URL={url} TOKEN={TOKEN}", flush=True)
    server.serve_forever()
threading.Thread(target=server.serve_forever, daemon=True).start()
sys.exit(subprocess.call(sys.argv[1], shell=True, env={**os.environ, "URL": url, "TOKEN": TOKEN}))
