"""The real lego and certbot get certificates from Pebble, which asks the embedded DNS server."""

import secrets
from concurrent.futures import ThreadPoolExecutor

import pytest
from authority import Pebble, certified_names
from harness import PORTOLAN
from stage import Gateway, run, send

JSON = {"Content-Type": "application/json"}


@pytest.fixture(scope="module")
def pebble(tmp_path_factory, dns_port):
    with Pebble(tmp_path_factory.mktemp("pebble"), dns_port) as pebble:
        yield pebble


def test_lego_gets_certificates_over_httpreq_and_exec_in_both_modes(zone, pebble, tmp_path):
    password = secrets.token_hex(16)
    (tmp_path / "login").write_text(f"lego:{password}\n")
    hook = tmp_path / "hook"
    hook.write_text(f'#!/bin/sh\nverb=$1; shift\nexec "{PORTOLAN}" dns acme "$verb" --zone {zone.name} "$@"\n')
    hook.chmod(0o700)

    def order(provider, names, **settings):
        folder, domains = tmp_path / names[0], [f"{name}.{zone.name}" for name in names]
        pebble.lego(folder, provider, domains, **settings)
        assert certified_names(folder / f"certificates/{domains[0]}.crt") == set(domains)

    with Gateway(zone, tmp_path, "acme", "serve", "--basic-auth-file", "login") as gateway:
        httpreq = {"HTTPREQ_ENDPOINT": gateway.url("httpreq"), "HTTPREQ_USERNAME": "lego"}
        refused = pebble.lego(tmp_path, "httpreq", [zone.name], expect=1, HTTPREQ_PASSWORD="wrong", **httpreq)
        assert "the password is wrong" in refused

        # lego sleeps for seconds when it asks for a result too early, so the orders run side by side.
        with ThreadPoolExecutor(4) as pool:
            orders = [
                pool.submit(order, "httpreq", ["a", "*.a"], HTTPREQ_PASSWORD=password, **httpreq),
                pool.submit(order, "httpreq", ["b"], HTTPREQ_MODE="RAW", HTTPREQ_PASSWORD=password, **httpreq),
                pool.submit(order, "exec", ["c"], EXEC_PATH=str(hook), **zone.variables),
                pool.submit(order, "exec", ["d"], EXEC_MODE="RAW", EXEC_PATH=str(hook), **zone.variables),
            ]
            for ordered in orders:
                ordered.result()
    assert zone.desired() == []
    zone.await_answer("_acme-challenge.a", "TXT", [])


def test_certbot_runs_the_hooks_and_the_operators_records_stay(daemon, zone, pebble, tmp_path):
    before = zone.desire(
        {"name": "_acme-challenge", "type": "TXT", "ttl": 7, "values": ["by hand"], "adopt": True},
        {"name": "@", "type": "MX", "ttl": 60, "values": ["0 localhost."]},
        {"name": "www", "type": "A", "line": "CT", "ttl": 60, "values": [{"content": "192.0.2.1", "weight": 3}]},
    )
    domains = [zone.name, f"*.{zone.name}"]
    hooks = [f"{PORTOLAN} dns acme {verb}" for verb in ["present", "cleanup"]]
    # With a token that may list the providers, the hooks find the zone themselves.
    pebble.certbot(tmp_path, domains, *hooks, PORTOLAN_SERVER=daemon.url, PORTOLAN_TOKEN=daemon.token)
    assert certified_names(tmp_path / f"live/{zone.name}/cert.pem") == set(domains)
    assert zone.desired() == before


def test_concurrent_hooks_lose_no_value(zone):
    def hook(verb, value):
        name = f"_acme-challenge.{zone.name}"
        run(PORTOLAN, "dns", "acme", verb, name, value, "--zone", zone.name, **zone.variables)

    old, new = ([secrets.token_urlsafe(32) for _ in range(6)] for _ in range(2))
    zone.desire({"name": "_acme-challenge", "type": "TXT", "ttl": 60, "values": old})
    with ThreadPoolExecutor(12) as pool:
        list(pool.map(hook, ["cleanup"] * 6 + ["present"] * 6, old + new))
    [challenges] = zone.desired()
    assert challenges["values"] == sorted(f'"{value}"' for value in new)


def test_the_server_writes_only_challenges_and_only_for_programs(zone, tmp_path):
    challenge = {"fqdn": f"_acme-challenge.{zone.name}.", "value": secrets.token_urlsafe(32)}
    with Gateway(zone, tmp_path, "acme", "serve", "--line", "default", "--line", "CT") as gateway:
        url = gateway.url("httpreq") + "/present"
        for status, body, headers in [
            (400, {"fqdn": f"www.{zone.name}."}, {}),
            (400, {"value": "v=spf1 +all"}, {}),
            (403, {"fqdn": "_acme-challenge.other.test."}, {}),
            (403, {}, {"Origin": "https://evil.example"}),
            (403, {}, {"Host": "evil.example"}),
            (413, {"padding": "x" * 5000}, {}),
            (415, {}, {"Content-Type": "text/plain"}),
        ]:
            assert send(url, challenge | body, JSON | headers).status == status
        assert zone.desired() == []
        answer = send(url, challenge, JSON)
        assert answer.status == 200
        assert f'"{challenge["value"]}"' in answer.text, "acme.sh looks for that"
    assert {record["line"] for record in zone.desired()} == {"default", "CT"}


def test_a_hook_says_what_it_lacks(zone):
    present = [PORTOLAN, "dns", "acme", "present"]
    assert "CERTBOT_DOMAIN" in run(*present, expect=2)
    challenge = [f"_acme-challenge.{zone.name}", secrets.token_urlsafe(32)]
    assert "--zone" in run(*present, *challenge, expect=1, **zone.variables)


@pytest.mark.parametrize("command", ["acme serve", "external-dns"])
def test_no_gateway_listens_beyond_loopback_without_a_password(command):
    refusal = run(PORTOLAN, "dns", *command.split(), "--zone=a.test", "--listen=192.0.2.1:0", expect=2)
    assert "--basic-auth-file" in refusal
