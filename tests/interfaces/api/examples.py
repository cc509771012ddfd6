"""The examples of the API's description, and the servers that they name.

They have fixed ports, and the fuzzer makes the daemon dial any address. So `make api` runs in a network of its own.
"""

import json
import socket
import threading
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import schemathesis
from harness import PLUGINS, ROOT, Daemon, Process, eventually
from schemathesis import checks

DESCRIPTION = ROOT / "docs/openapi.json"


class Examples:
    """Sends operations as their examples show them, and checks the answers against the description."""

    def __init__(self, daemon):
        self.daemon = daemon
        self.schema = schemathesis.openapi.from_path(DESCRIPTION)
        paths = json.loads(DESCRIPTION.read_text())["paths"]
        self.operations = {it["operationId"]: (path, method, it) for path in paths for method, it in paths[path].items()}
        self.sent = set()

    def send(self, name, /, query=None, body=None, status=None, **names):
        """An answer other than `status`, or than a success, raises `OSError`."""
        path, method, operation = self.operations[name]
        names = {it["name"]: it["example"] for it in operation.get("parameters", []) if it["in"] == "path"} | names
        case = self.schema[path][method].Case(path_parameters=names, query=query)
        for media_type, media in operation.get("requestBody", {}).get("content", {}).items():
            case.media_type, case.body = media_type, media["example"] if body is None else body
        headers = {"Authorization": f"Bearer {self.daemon.token}"} if self.daemon.token else {}
        answer = case.call(base_url=self.daemon.url, headers=headers, timeout=100, hooks={"response": cut_stream})
        conformance = [f"{it}_conformance" for it in ("status_code", "content_type", "response_headers", "response_schema")]
        checks.load_all_checks()
        case.validate_response(answer, checks=checks.CHECKS.get_by_names(conformance))
        if answer.status_code != status if status else answer.status_code >= 300:
            raise OSError(f"{name}: {answer.status_code} {answer.text}")
        self.sent.add(name)
        return answer.json() if answer.content.startswith(b"{") else answer

    def all(self, names):
        for name in names.split():
            self.send(name)

    def soon(self, name, **arguments):
        """For an operation that has to wait for work in the background."""
        return eventually(name, lambda: self.send(name, **arguments))

    def furnish(self):
        """One of most things."""
        self.send("install_plugin", body=(PLUGINS / "even-slots.wasm").read_bytes())
        self.all("put_key create_token put_role put_provider put_desired_records put_site put_service put_webhook")
        self.all("create_namespace create_cluster create_shard add_node")


def cut_stream(response, **_):
    """A hook of `requests`. A stream of events never ends, so its first events stand for all."""
    if response.headers.get("content-type") == "text/event-stream":
        response.raw.connection.sock.settimeout(0.2)
        try:
            first = next(response.iter_content(None), b"")
        except OSError:
            first = b""
        response.close()
        response._content, response._content_consumed = first, True


@contextmanager
def receiver(port, take):
    """An HTTP server that passes the body of each POST to `take`."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            take(self.rfile.read(int(self.headers["content-length"])))
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", port), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


@contextmanager
def examples(folder, **options):
    """A daemon, three empty Redis servers, and the receiver of a webhook."""
    with open("/proc/net/route") as routes:
        assert len(routes.readlines()) <= 1, "this needs a network of its own: run `make api`"
    with ExitStack() as servers:
        for port in (7001, 7002, 7003):
            (folder / str(port)).mkdir()
            redis = f"redis-server --bind 127.0.0.1 --port {port} --cluster-enabled yes --repl-diskless-sync-delay 0"
            servers.enter_context(Process(redis.split(), folder / str(port) / "log"))
            eventually("Redis", lambda: socket.create_connection(("127.0.0.1", port))).close()
        servers.enter_context(receiver(9000, lambda _: None))
        daemon = Daemon(folder / "daemon", PORTOLAN_CONTRACT_SECRET="the-shared-secret", **options)
        yield Examples(servers.enter_context(daemon))
