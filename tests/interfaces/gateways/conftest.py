"""One daemon for all tests, which requires tokens. Each test has a zone of its own."""

import itertools
import secrets
import shutil

import pytest
from harness import PLUGINS, Daemon, free_port
from stage import Zone

NUMBERS = itertools.count()


@pytest.fixture(scope="session")
def dns_port():
    return free_port()


@pytest.fixture(scope="session")
def daemon(tmp_path_factory, dns_port):
    folder = tmp_path_factory.mktemp("daemon")
    token = f"ptl_{secrets.token_urlsafe(32)}"
    (folder / "token").touch(mode=0o600)
    (folder / "token").write_text(token)
    (folder / "lines").write_text("CT 203.0.113.0/24\n")
    (folder / "plugins").mkdir()
    shutil.copy(PLUGINS / "rfc2136.wasm", folder / "plugins")
    with Daemon(
        folder,
        f"--dns-listen=127.0.0.1:{dns_port}",
        "--plugins=plugins",
        token=token,
        PORTOLAN_ACCESS_REQUIRED="true",
        PORTOLAN_ACCESS_ADMIN_TOKEN_FILE="token",
        PORTOLAN_DNS_LINES="lines",
    ) as daemon:
        yield daemon


@pytest.fixture
def zone(daemon, dns_port):
    """A zone of the embedded DNS server."""
    return Zone(daemon, f"zone{next(NUMBERS)}.test", dns_port, {"plugin": "local"})
