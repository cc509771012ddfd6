"""What the stand-ins for vendors share: one zone, and an HTTP server on loopback."""

import ipaddress
import itertools
import json
import threading
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace
from urllib.parse import parse_qsl, urlsplit

ZONE = "scratch.test"
# With characters that JSON and forms have to escape.
CREDENTIALS = {"api-key": 'key"&+=\\0123456789', "secret": 'secret"&+9876543210', "consumer-key": "consumer-13579"}
KEY, SECRET, CONSUMER = CREDENTIALS.values()
USER = "4711"


class Server(ThreadingHTTPServer):
    """Answers with the status, the body and any headers that `answer` returns. A body that is no text is sent as JSON.

    The status None closes the connection instead.
    """

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.lock = threading.Lock()
        self.requests = []
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        url, body = urlsplit(self.path), self.rfile.read(int(self.headers.get("content-length", 0))).decode()
        request = SimpleNamespace(method=self.command, target=self.path, headers=self.headers, body=body)
        request.path, request.query = url.path.strip("/").split("/"), dict(parse_qsl(url.query, True))
        with self.server.lock:
            self.server.requests.append(request)
            status, answer, *headers = self.server.answer(request)
        if status is None:
            return
        answer = (answer if isinstance(answer, str) else json.dumps(answer)).encode()
        self.send_response(status)
        self.send_header("content-length", str(len(answer)))
        for name, value in headers:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(answer)

    do_POST = do_PUT = do_PATCH = do_DELETE = do_GET

    def log_message(self, *_):
        pass


@dataclass
class Record:
    host: str
    type: str
    value: str
    ttl: int
    priority: int = 0
    more: dict = field(default_factory=dict)

    @property
    def name(self):
        return f"{self.host}.{ZONE}".lstrip(".")


class Refusal(Exception):
    """Its argument is `auth`, `zone` or `record`."""


def require(condition, kind="record"):
    if not condition:
        raise Refusal(kind)


class StandIn(Server):
    """A subclass has `serve`, the `TTLS` that it accepts, and an answer in `ERRORS` for each kind of refusal."""

    def __init__(self):
        self.records, self.ids = {}, itertools.count(1000)
        # Gets each request and its answer, and returns another answer or None.
        self.fault = lambda request, answer: None
        self.refuses_writes = False
        # Each state that the zone's clients have been served.
        self.served = []
        super().__init__()

    def answer(self, request):
        try:
            answer = 200, self.serve(request)
        except Refusal as refusal:
            answer = self.ERRORS[refusal.args[0]]
        return self.fault(request, answer) or answer

    def find(self, number):
        require(int(number) in self.records)
        return self.records[int(number)]

    def store(self, record, number=None):
        require(not self.refuses_writes and record.ttl in self.TTLS)
        replaced = number and self.find(number)
        for other in self.records.values():
            if other.host == record.host and other is not replaced:
                require("CNAME" not in (other.type, record.type))
                require((other.type, other.value) != (record.type, record.value))
        if record.type == "A":
            ipaddress.IPv4Address(record.value)
        number = int(number or next(self.ids))
        self.records[number] = record
        self.changed()
        return number

    def remove(self, number):
        require(self.find(number) and not self.refuses_writes)
        del self.records[int(number)]
        self.changed()

    def publish(self):
        self.served.append(list(self.records.values()))

    changed = publish

    def history(self, host):
        """The addresses that a name has had, one after another, each with its TTL."""
        states = ([(it.value, it.ttl) for it in state if (it.host, it.type) == (host, "A")] for state in self.served)
        return list(itertools.dropwhile(lambda it: not it, (state for state, _ in itertools.groupby(states))))

    def page(self, index, size):
        return list(self.records.items())[index * size : (index + 1) * size]
