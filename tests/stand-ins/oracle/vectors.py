"""Shared by the scripts that sign generated requests with a vendor's own SDK.

Each script generates endless vectors, of which `write` prints the first ones: what the SDK signed and sent,
one JSON object per line, as `request` describes it. Signatures are tested against them.
"""

import contextlib
import http.server
import itertools
import json
import re
import string
import threading
import urllib.parse

COUNT = 400

# Everything that a canonical form could get wrong: reserved and unreserved marks, spaces, percent signs
# that look like escapes, several scripts, a character beyond 16 bits, a combining accent.
ALPHABET = (
    string.ascii_letters + string.digits + " -_.~+*%/\\?&=#:;,@!$'\"()[]{}<>|^`"
    "äßéñçøł中文域名日本語한국어русскийعربي🌍e\u0301%20%2F\u00a0\t"
)
PLAIN = string.ascii_letters + string.digits
CAPITALS = string.ascii_uppercase + string.digits

TYPES = ["A", "AAAA", "CAA", "CNAME", "MX", "NS", "SRV", "TXT"]


def text(rng, alphabet=ALPHABET, shortest=0):
    return characters(rng, alphabet, rng.randint(shortest, 24))


def characters(rng, alphabet, count):
    return "".join(rng.choices(alphabet, k=count))


class Receiver(http.server.BaseHTTPRequestHandler):
    """Keeps the request and answers nothing of interest."""

    def do_POST(self):
        length = int(self.headers.get("content-length") or 0)
        self.server.received = (self, self.rfile.read(length))
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(self.server.answer)))
        self.end_headers()
        self.wfile.write(self.server.answer)

    do_GET = do_PUT = do_DELETE = do_POST

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def server(answer=b"{}"):
    """A server on loopback. `received` is the last request, and its body."""
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
    server.answer = answer
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield server
    server.shutdown()


def request(method, target, headers, body, **more):
    """A request as it left: its query decoded, its signed headers, and `more`. That is in any case
    canonical_request, key_id and secret."""
    target = urllib.parse.urlsplit(target)
    authorization = headers["authorization"]
    signed = re.search("SignedHeaders=([^,]*)", authorization)[1].split(";")
    return {
        "method": method,
        "path": target.path,
        "query": urllib.parse.parse_qsl(
            target.query, keep_blank_values=True, strict_parsing=bool(target.query)
        ),
        "headers": {name: headers[name] for name in signed},
        "body": body.decode(),
        "authorization": authorization,
        **more,
    }


def received(server, **more):
    """The same of the last request to a server."""
    request_, body = server.received
    return request(request_.command, request_.path, request_.headers, body, **more)


def write(vectors):
    for vector in itertools.islice(vectors, COUNT):
        print(json.dumps(vector))
