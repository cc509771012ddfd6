"""A daemon for the suites whose clients are not written in Rust."""

import json
import os
import random
import socket
import subprocess
import time
import urllib.error
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PORTOLAN = Path(os.environ.get("PORTOLAN", ROOT / "target/debug/portolan"))
PLUGINS = Path(os.environ.get("PORTOLAN_PLUGIN_FILES", ROOT / "plugins/dist"))
# Shared with the daemons of the tests in Rust, so that each plugin is compiled once.
COMPILED_PLUGINS = ROOT / "target/debug/compiled-plugins"

# Loopback is never reached through a proxy.
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))

RESERVATIONS = []


def free_port():
    """A port that no other test takes while this process lives. It is reserved as in tests/support/harness/ports.rs."""
    for port in random.SystemRandom().sample(range(12_000, 32_000), 1_000):
        reservation = socket.socket(type=socket.SOCK_DGRAM)
        try:
            reservation.bind(("127.77.0.1", port))
            for kind in [socket.SOCK_STREAM, socket.SOCK_DGRAM]:
                with socket.socket(type=kind) as probe:
                    probe.bind(("127.0.0.1", port))
        except OSError:
            reservation.close()
        else:
            RESERVATIONS.append(reservation)
            return port
    raise AssertionError("no free port")


def environment(**more):
    """The environment of a child, without options that are meant for another daemon."""
    return {name: value for name, value in os.environ.items() if not name.startswith("PORTOLAN")} | more


def eventually(what, check, seconds=90):
    """The first true result of `check`. Errors of the network count as "not yet"."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if result := check():
                return result
        except OSError as error:
            result = error
        assert time.monotonic() < deadline, f"waited {seconds} s for {what}; last: {result!r}"
        time.sleep(0.1)


class Process:
    """A server that ends with its `with` block. Its output goes to the file `log`."""

    def __init__(self, command, log, **variables):
        self.log = Path(log)
        with self.log.open("ab") as output:
            self.process = subprocess.Popen(
                [str(word) for word in command],
                cwd=self.log.parent,
                env=environment(**variables),
                stdout=output,
                stderr=output,
            )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    def kill(self):
        self.process.kill()
        self.process.wait()


class Daemon(Process):
    """A member on a free port, with all its files in `folder`. It is ready when it is made."""

    def __init__(self, folder, *arguments, token=None, **variables):
        self.folder = Path(folder)
        self.folder.mkdir(parents=True, exist_ok=True)
        self.address = f"127.0.0.1:{free_port()}"
        self.url = f"http://{self.address}"
        self.token = token
        command = [PORTOLAN, "serve", "--listen", self.address, "--data", self.folder / "data", *arguments]
        variables.setdefault("PORTOLAN_SANDBOX_CACHE_DIR", str(COMPILED_PLUGINS))
        super().__init__(command, self.folder / "log", **variables)
        try:
            eventually("the daemon", self.is_ready)
        except BaseException:
            self.kill()
            raise

    def is_ready(self):
        assert self.process.poll() is None, self.log.read_text()
        return self.call("GET", "/readyz") is not None

    def call(self, method, path, body=None):
        """Sends bytes as they are and anything else as JSON. An answer other than 2xx raises `OSError`."""
        request = urllib.request.Request(self.url + path, method=method)
        if isinstance(body, bytes):
            request.data = body
            request.add_header("Content-Type", "application/octet-stream")
        elif body is not None:
            request.data = json.dumps(body).encode()
            request.add_header("Content-Type", "application/json")
        if self.token:
            request.add_header("Authorization", f"Bearer {self.token}")
        try:
            with DIRECT.open(request, timeout=90) as answer:
                is_json = answer.headers.get_content_type() == "application/json"
                return json.load(answer) if is_json else answer.read()
        except urllib.error.HTTPError as error:
            raise OSError(f"{method} {path}: {error.code} {error.read().decode()}") from None
