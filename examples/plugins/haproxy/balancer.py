"""Runs the command that it is given beside a real HAProxy, with URL and PASSWORD set.

The backend `app` has the servers `first` and `second`, of which the second is drained. The statistics are at
URL/stats, where the user `admin` may act and the user `reader` may not. A client uses the frontend all the while.
The run fails unless both servers have served that client, and only the first does at the end.
"""

import base64
import os
import secrets
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

HOST = "127.0.0.1"
PASSWORD = secrets.token_hex(16)
CONFIGURATION = """\
global
    maxconn 100
defaults
    mode http
    timeout connect 5s
    timeout client 30s
    timeout server 30s
userlist people
    group admins
    user admin insecure-password {password} groups admins
    user reader insecure-password {password}
frontend statistics
    bind fd@{statistics}
    stats enable
    stats uri /stats
    stats show-legends
    stats http-request auth unless {{ http_auth(people) }}
    stats admin if {{ http_auth_group(people) admins }}
frontend web
    bind fd@{frontend}
    default_backend app
backend app
    balance roundrobin
    server first {host}:{first} check inter 200ms
    server second {host}:{second} check inter 200ms
"""


@contextmanager
def web_server(name: str) -> Iterator[int]:
    """Answers each request with the name. Yields the port."""

    class Handler(BaseHTTPRequestHandler):
        def handle(self) -> None:
            # HAProxy ends a check with a reset.
            with suppress(ConnectionError):
                super().handle()

        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("content-length", str(len(name)))
            self.end_headers()
            self.wfile.write(name.encode())

        def log_message(self, format: str, *args: object) -> None:
            pass

    with ThreadingHTTPServer((HOST, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


@contextmanager
def haproxy(first: int, second: int) -> Iterator[tuple[int, int]]:
    """Runs HAProxy in the foreground. Yields the ports of its statistics and of its frontend."""
    program = shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin:/usr/local/sbin")
    if program is None:
        sys.exit("haproxy is not installed")
    with tempfile.TemporaryDirectory() as folder:
        # HAProxy inherits the sockets, so nothing can take their ports, and early requests wait for it.
        with socket.create_server((HOST, 0)) as statistics, socket.create_server((HOST, 0)) as frontend:
            ports = statistics.getsockname()[1], frontend.getsockname()[1]
            sockets = {"statistics": statistics.fileno(), "frontend": frontend.fileno()}
            file = Path(folder, "haproxy.cfg")
            file.write_text(CONFIGURATION.format(password=PASSWORD, host=HOST, first=first, second=second, **sockets))
            process = subprocess.Popen([program, "-db", "-f", file], pass_fds=tuple(sockets.values()))
        try:
            yield ports
        finally:
            process.kill()
            process.wait()


def drain(port: int, server: str) -> None:
    login = base64.b64encode(f"admin:{PASSWORD}".encode()).decode()
    with closing(HTTPConnection(HOST, port, timeout=10)) as connection:
        connection.request("POST", "/stats", f"s={server}&b=app&action=drain", {"authorization": f"Basic {login}"})
        if "st=DONE" not in connection.getresponse().getheader("location", ""):
            sys.exit(f"HAProxy has not drained {server}")


def visit(port: int) -> str:
    """Returns the name of the server that answers through the frontend, or else what has gone wrong."""
    try:
        with closing(HTTPConnection(HOST, port, timeout=10)) as connection:
            connection.request("GET", "/")
            response = connection.getresponse()
            return response.read().decode() if response.status == 200 else f"status {response.status}"
    except (OSError, HTTPException) as error:
        return type(error).__name__


def main() -> int:
    answers: Counter[str] = Counter()
    with ExitStack() as stack:
        first, second = (stack.enter_context(web_server(name)) for name in ("first", "second"))
        statistics, frontend = stack.enter_context(haproxy(first, second))
        drain(statistics, "second")
        variables = {"URL": f"http://{HOST}:{statistics}", "PASSWORD": PASSWORD}
        with subprocess.Popen(sys.argv[1], shell=True, env=os.environ | variables) as command:
            while command.poll() is None:
                answers[visit(frontend)] += 1
                time.sleep(0.001)
        last = {visit(frontend) for _ in range(10)}
    print(f"the client's answers: {dict(answers)}; at the end: {', '.join(sorted(last))}")
    if command.returncode != 0:
        return command.returncode
    if set(answers) != {"first", "second"}:
        sys.exit("the client should have been served by both servers, and without an error")
    if last != {"first"}:
        sys.exit("only the first server should serve at the end")
    return 0


if __name__ == "__main__":
    sys.exit(main())
