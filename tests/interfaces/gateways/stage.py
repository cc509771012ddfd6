"""Zones, gateways and commands, as the tests use them."""

import json
import re
import subprocess
import urllib.error
import urllib.request
from collections import namedtuple

from harness import DIRECT, PORTOLAN, Process, environment, eventually

Answer = namedtuple("Answer", "status headers text")


def run(*command, expect=0, **variables):
    """The output of a command, which must end with the code `expect`."""
    ran = subprocess.run(
        [str(word) for word in command],
        env=environment(no_proxy="127.0.0.1,localhost", **variables),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=300,
    )
    assert ran.returncode == expect, ran.stdout
    return ran.stdout


def send(url, body=None, headers=None):
    """A GET, or a POST of bytes or JSON."""
    data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    try:
        answer = DIRECT.open(urllib.request.Request(url, data, headers or {}), timeout=300)
    except urllib.error.HTTPError as error:
        answer = error
    with answer:
        return Answer(answer.status, answer.headers, answer.read().decode())


class Zone:
    """A zone with a provider of its own, and a token that allows nothing else."""

    def __init__(self, daemon, name, dns_port, binding):
        self.daemon, self.name, self.dns_port = daemon, name, dns_port
        self.path = f"/api/v1/dns/zones/{name}/records"
        self.account = name.split(".")[0]
        daemon.call("PUT", f"/api/v1/dns/providers/{self.account}", binding | {"zones": [name]})
        admin = {"PORTOLAN_SERVER": daemon.url, "PORTOLAN_TOKEN": daemon.token}
        run(PORTOLAN, "role", "set", self.account, "--allow", f"dns:read,write:{name}", **admin)
        made = daemon.call("POST", "/api/v1/access/tokens", {"name": self.account, "role": self.account})
        self.variables = admin | {"PORTOLAN_TOKEN": made["token"]}

    def desired(self):
        return self.daemon.call("GET", self.path)["records"]

    def desire(self, *records):
        return self.daemon.call("PUT", self.path, {"records": records})["records"]

    def dig(self, name, rtype, *options):
        """The values that the zone's name server answers."""
        server = ["@127.0.0.1", "-p", self.dns_port, "+tcp", "+timeout=60"]
        return sorted(run("dig", *server, "+short", f"{name}.{self.name}", rtype, *options).splitlines())

    def await_answer(self, name, rtype, values, *options):
        eventually(f"{name} {rtype} {values}", lambda: self.dig(name, rtype, *options) == values)


class Gateway(Process):
    """`portolan dns ARGUMENTS` for one zone, on a free port."""

    def __init__(self, zone, folder, *arguments):
        options = ["--zone", zone.name, "--listen", "127.0.0.1:0", "--timeout", "2m"]
        super().__init__([PORTOLAN, "dns", *arguments, *options], folder / "gateway.log", **zone.variables)

    def url(self, protocol):
        """Where it serves a protocol, once it does."""

        def announcement():
            assert self.process.poll() is None, self.log.read_text()
            return re.search(rf"serving {protocol} on (\S+)\n", self.log.read_text())

        return eventually("the gateway", announcement)[1]
