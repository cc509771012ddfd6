"""Challenges go through the plugin rfc2136 to a real BIND. Only the daemon has the TSIG key."""

import base64
import secrets
import shutil

import pytest
from authority import Pebble, certified_names
from harness import PORTOLAN, Process, eventually, free_port
from stage import Gateway, Zone, run

ZONE_FILE = """$TTL 60
@ SOA ns hostmaster 1 3600 600 86400 60
@ NS ns
ns A 127.0.0.1
_acme-challenge.taken TXT "unmanaged"
"""

CONFIGURATION = """
options {
    directory "."; pid-file none; session-keyfile none;
    listen-on port %(port)d { 127.0.0.1; }; listen-on-v6 { none; };
    recursion no; dnssec-validation no; notify no;
};
controls { };
key "portolan" { algorithm hmac-sha256; secret "%(key)s"; };
zone "bind.test" {
    type primary; file "zone";
    allow-transfer { key portolan; }; allow-update { key portolan; };
};
"""


@pytest.fixture(scope="module")
def zone(daemon, tmp_path_factory):
    folder, port = tmp_path_factory.mktemp("bind"), free_port()
    key = base64.b64encode(secrets.token_bytes(32)).decode()
    (folder / "zone").write_text(ZONE_FILE)
    (folder / "named.conf").write_text(CONFIGURATION % {"port": port, "key": key})
    binding = {
        "plugin": "rfc2136",
        "settings": {"server": f"127.0.0.1:{port}", "key-name": "portolan"},
        "credentials": {"tsig-key": key},
        "hosts": [f"dns://127.0.0.1:{port}"],
    }
    named = shutil.which("named") or "/usr/sbin/named"
    with Process([named, "-g", "-n", "1", "-c", "named.conf"], folder / "log") as bind:
        eventually("BIND", lambda: " running\n" in bind.log.read_text())
        eventually("the plugin", lambda: daemon.call("GET", "/api/v1/plugins/rfc2136")["state"] == "ready", 300)
        yield Zone(daemon, "bind.test", port, binding)


def test_lego_gets_a_certificate_through_a_plugin(zone, tmp_path):
    domains = [zone.name]
    with Pebble(tmp_path, zone.dns_port) as pebble, Gateway(zone, tmp_path, "acme", "serve") as gateway:
        pebble.lego(tmp_path, "httpreq", domains, HTTPREQ_ENDPOINT=gateway.url("httpreq"))
    assert certified_names(tmp_path / f"certificates/{zone.name}.crt") == set(domains)
    zone.await_answer("_acme-challenge", "TXT", [])


def test_an_unmanaged_set_stays_and_the_hook_says_so(zone):
    challenge = [f"_acme-challenge.taken.{zone.name}", secrets.token_urlsafe(32)]
    refusal = run(PORTOLAN, "dns", "acme", "present", "--zone", zone.name, *challenge, expect=1, **zone.variables)
    assert "and is unmanaged" in refusal
    assert zone.dig("_acme-challenge.taken", "TXT") == ['"unmanaged"']
    assert zone.desired() == []
