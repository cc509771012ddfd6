"""Real servers, and a group of three members that has something to show on every page."""

import json
import re
import shutil
import sqlite3
import subprocess
import sys
import urllib.request
from contextlib import closing
from pathlib import Path

from harness import DIRECT, PLUGINS, Daemon, Process, eventually, free_port

DNS = "/api/v1/dns"
CART = "/api/v1/namespaces/shop/clusters/cart"
CART_QUERY = "namespace=shop&cluster=cart"

# Members do not take a loaded machine for a dead leader.
PATIENT = {"PORTOLAN_RAFT_PROFILE": "wan"}


def output(*command):
    return subprocess.run([str(word) for word in command], capture_output=True, text=True).stdout.strip()


def dig(port, name):
    return output("dig", "@127.0.0.1", "-p", port, "+short", name)


def later_version(plugin):
    """The component, with the major version 9 in its manifest."""
    component, count = re.subn(rb'"version": "\d', b'"version": "9', (PLUGINS / f"{plugin}.wasm").read_bytes())
    assert count
    return component


class Standby(Daemon):
    def __init__(self, folder, number):
        super().__init__(folder, "--standby", "--id", number, **PATIENT)
        self.code = (self.folder / "data/tls/standby.code").read_text().strip()

    def is_ready(self):
        """Ready to be added: `/readyz` fails until then, and `/healthz` answers before it has its code."""
        assert self.process.poll() is None, self.log.read_text()
        return self.call("GET", "/metrics") is not None


class Web(Process):
    def __init__(self, folder, address, port):
        super().__init__([sys.executable, "-m", "http.server", port, "--bind", address], folder / f"{address}.log")
        eventually("the web server", lambda: DIRECT.open(f"http://{address}:{port}").read())


class Redis(Process):
    def __init__(self, folder):
        self.port = free_port()
        self.address = f"127.0.0.1:{self.port}"
        options = f"""--bind 127.0.0.1 --port {self.port} --cluster-enabled yes --cluster-port {free_port()}
            --cluster-config-file {self.port}.conf --dbfilename {self.port}.rdb --repl-diskless-sync-delay 0"""
        super().__init__(["redis-server", *options.split()], folder / f"{self.port}.log")
        eventually("Redis", lambda: self.ask("ping") == "PONG")

    def ask(self, *command):
        return output("redis-cli", "-p", self.port, *command)


class Standalone(Process):
    """Redis outside of cluster mode, or a Sentinel. `tls` is a self-signed certificate and its key, for both sides."""

    def __init__(self, folder, *settings, tls=None, is_sentinel=False):
        self.port = free_port()
        self.address = f"127.0.0.1:{self.port}"
        self.client = ["redis-cli", "-p", self.port]
        lines = ["bind 127.0.0.1", f"port {self.port}", "repl-diskless-sync-delay 0", *settings]
        if tls:
            certificate, key = tls
            lines += ["port 0", f"tls-port {self.port}", "tls-replication yes", f"tls-key-file {key}"]
            lines += [f"tls-cert-file {certificate}", f"tls-ca-cert-file {certificate}"]
            self.client += ["--tls", "--cacert", certificate, "--cert", certificate, "--key", key]
        file = folder / str(self.port) / "redis.conf"
        file.parent.mkdir()
        file.write_text("\n".join(lines))
        super().__init__(["redis-server", file, *["--sentinel"] * is_sentinel], file.with_name("log"))
        eventually("Redis", lambda: self.ask("ping") == "PONG")

    def ask(self, *command):
        return output(*self.client, *command)


class PowerDns(Process):
    KEY = "key-of-powerdns"

    def __init__(self, folder, *more):
        self.port, web = free_port(), free_port()
        self.url = f"http://127.0.0.1:{web}"
        with closing(sqlite3.connect(folder / "pdns.db")) as database:
            database.executescript(Path("/usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql").read_text())
        options = f"""--no-config --launch=gsqlite3 --gsqlite3-database=pdns.db --socket-dir=. --security-poll-suffix=
            --local-address=127.0.0.1 --local-port={self.port} --api --api-key={self.KEY} --webserver-port={web}"""
        program = shutil.which("pdns_server") or "/usr/sbin/pdns_server"
        super().__init__([program, *options.split(), *more], folder / "pdns.log")
        eventually("PowerDNS", lambda: self.call("POST", "", {"name": "example.org.", "kind": "Native"}))

    def call(self, method, path, body):
        url = f"{self.url}/api/v1/servers/localhost/zones{path}"
        request = urllib.request.Request(url, json.dumps(body).encode(), {"X-API-Key": self.KEY}, method=method)
        return DIRECT.open(request).read()

    def set(self, name, address):
        change = {"name": f"{name}.", "type": "A", "ttl": 300, "changetype": "REPLACE", "records": [{"content": address}]}
        self.call("PATCH", "/example.org.", {"rrsets": [change]})


def cluster_is_up(daemon, path):
    shards = daemon.call("GET", f"{path}?status=true")["data"]["cluster"]["shards"]
    return all(node["status"]["state"] == "up" for shard in shards for node in shard["nodes"])


class World:
    """`keep` takes each process, and ends it later."""

    def __init__(self, folder, keep):
        self.folder, self.keep = folder, keep
        self.plugins = folder / "plugins"
        self.plugins.mkdir()
        for name in ["even-slots", "powerdns"]:
            shutil.copy(PLUGINS / f"{name}.wasm", self.plugins)
        self.daemon = self.member(1, "--plugins", self.plugins)
        self.url, self.call = self.daemon.url, self.daemon.call
        self.create_cluster()
        self.create_lines()
        self.wait_for_plugins(self.daemon, ["ready", "ready"])
        self.create_zone()
        # Only a plugin that the group trusts has its next version held.
        self.call("PUT", "/api/v1/plugins/even-slots", (PLUGINS / "even-slots.wasm").read_bytes())
        (folder / "new").write_bytes(later_version("even-slots"))
        (folder / "new").rename(self.plugins / "even-slots.wasm")
        eventually("Guangzhou to serve", lambda: "'gz'" in str(self.call("GET", f"{DNS}/services/shop")["served_by"]))
        self.webs["gz"].kill()
        self.grow()
        self.wait_for_plugins(self.daemon, ["held", "ready", "ready"])
        eventually("the cluster", lambda: cluster_is_up(self, CART))
        eventually("a plan", lambda: self.call("POST", f"{CART}/rebalance", {"accept": ["single-copy"]}))
        for key in ["flags/checkout", "flags/search", "shop/banner", "shop/limits"]:
            self.call("POST", "/write", {"Put": {"key": key, "value": '{"enabled": true}'}})
        self.reader = self.token("wall-screen", "reader")

    def member(self, number, *arguments):
        variables = PATIENT | {
            "PORTOLAN_DNS_LISTEN": "127.0.0.1:0",
            # A change at the provider stays in the plan until a test applies it.
            "PORTOLAN_STEERING_INTERVAL_MS": "3600000",
        }
        return self.keep(Daemon(self.folder / str(number), *arguments, **variables))

    def grow(self):
        for number in [2, 3]:
            member = self.member(number, "--join", self.daemon.address)
            self.wait_for_plugins(member, ["ready", "ready"])

    def token(self, name, role):
        return self.call("POST", "/api/v1/access/tokens", {"name": name, "role": role})["token"]

    def wait_for_plugins(self, member, expected):
        def states():
            plugins = member.call("GET", "/api/v1/plugins")["plugins"]
            return sorted(it["state"] for it in plugins if it["file"] or it.get("accepted") or not it["included"])

        eventually(f"plugins that are {expected}", lambda: states() == expected, seconds=180)

    def create_cluster(self):
        self.nodes = [self.keep(Redis(self.folder)) for _ in range(7)]
        addresses = [node.address for node in self.nodes]
        self.call("POST", "/api/v1/namespaces", {"namespace": "shop"})
        self.call("POST", "/api/v1/namespaces/shop/clusters", {"name": "cart", "nodes": addresses[:6], "replicas": 2})
        self.call("POST", f"{CART}/shards", {"nodes": addresses[6:]})

    def create_lines(self):
        self.webs, port = {}, free_port()
        self.call("PUT", f"{DNS}/providers/embedded", {"plugin": "local", "zones": ["example.com"]})
        for code, name, address, lines in [
            ("sh", "Shanghai", "127.0.0.2", ["default", "CT"]),
            ("bj", "Beijing", "127.0.0.3", ["CU", "CNEdu"]),
            ("gz", "Guangzhou", "127.0.0.4", ["CMCC"]),
        ]:
            self.webs[code] = self.keep(Web(self.folder, address, port))
            check = {"type": "tcp", "port": port, "stable_ms": 1000, "up_after": 1}
            site = {"name": name, "lines": lines, "addresses": {"ipv4": [address]}, "check": check}
            self.call("PUT", f"{DNS}/sites/{code}", site)
        self.call("PUT", f"{DNS}/services/shop", {"zone": "example.com", "record": "www", "types": ["A"]})

    def create_zone(self):
        self.powerdns = server = self.keep(PowerDns(self.folder))
        account = {"settings": {"url": server.url}, "credentials": {"api-key": server.KEY}, "hosts": [server.url]}
        self.call("PUT", f"{DNS}/providers/office", {"plugin": "powerdns", "zones": ["example.org"]} | account)
        records = [{"name": "mail", "type": "A", "ttl": 300, "values": ["192.0.2.25"]}]
        self.call("PUT", f"{DNS}/zones/example.org/records", {"records": records})
        eventually("the record", lambda: dig(server.port, "mail.example.org") == "192.0.2.25")
