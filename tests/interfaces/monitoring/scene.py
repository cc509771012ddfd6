"""A group with something of everything that the dashboards show, first healthy and then in trouble."""

import base64
import shutil
import socket
import subprocess

from harness import PLUGINS, Daemon, Process, eventually, free_port
from prometheus import Prometheus

CLUSTERS = "/api/v1/namespaces/shop/clusters"
DNS = "/api/v1/dns"
TSIG = base64.b64encode(b"a key for the monitoring tests..").decode()
KNOT = """
server:
  listen: 127.0.0.1@{port}
  rundir: {folder}
database:
  storage: {folder}
key:
  - id: portolan
    algorithm: hmac-sha256
    secret: {secret}
acl:
  - id: portolan
    key: portolan
    action: [transfer, update]
zone:
  - domain: shop.test
    file: {folder}/zone
    acl: portolan
"""


def output(*command, text=None):
    return subprocess.run([str(word) for word in command], input=text, capture_output=True, text=True).stdout.strip()


class Scene:
    """A leader and a learner, a Redis cluster, two sites, and a zone at a Knot. `stack` ends them all."""

    def __init__(self, stack, new_folder):
        self.keep = stack.enter_context
        self.new_folder = new_folder
        self.start_members()
        self.prometheus = self.keep(Prometheus(new_folder("prometheus"), [self.leader, self.learner]))
        self.start_cluster()
        self.start_knot()
        self.steer()

    def start_members(self):
        self.plugins = self.new_folder("plugins")
        for plugin in ["rfc2136", "powerdns"]:
            shutil.copy(PLUGINS / f"{plugin}.wasm", self.plugins)
        # An empty custom section gives it another digest than the included one, which the learner has.
        (self.plugins / "drain.wasm").write_bytes((PLUGINS / "drain.wasm").read_bytes() + b"\0\2\1x")
        self.dns_port = free_port()
        # The learner uses no plugins, and fetches none, so that they are compiled only once.
        shared = {"PORTOLAN_PLUGINS_TRUST": "directory", "PORTOLAN_RAFT_PROFILE": "wan"}
        own = {
            "PORTOLAN_PLUGINS": str(self.plugins),
            "PORTOLAN_DNS_LISTEN": f"127.0.0.1:{self.dns_port}",
            "PORTOLAN_SENTINEL_LISTEN": f"127.0.0.1:{free_port()}",
            "PORTOLAN_BACKUP_DIRECTORY": str(self.new_folder("backups")),
            "PORTOLAN_STEERING_INTERVAL_MS": "1000",
            "PORTOLAN_NOTIFY_ATTEMPTS": "1",
        }
        self.leader = self.keep(Daemon(self.new_folder("leader"), **shared, **own))
        self.call = self.leader.call
        terms = {"learner": True, "valid_ms": 600_000}
        invitation = self.call("POST", "/api/v1/members/invitations", terms)["invitation"]
        self.learner = self.keep(Daemon(self.new_folder("learner"), "--join", invitation, **shared))

    def start_node(self):
        port = free_port()
        command = ["redis-server", "--bind", "127.0.0.1", "--port", port, "--repl-diskless-sync-delay", 0]
        command += ["--cluster-enabled", "yes", "--cluster-port", free_port()]
        node = self.keep(Process(command, self.new_folder("node") / "log"))
        eventually("a node", lambda: output("redis-cli", "-p", port, "ping") == "PONG")
        return f"127.0.0.1:{port}", node

    def start_cluster(self):
        nodes = dict(self.start_node() for _ in range(2))
        self.first_master, _ = nodes.values()
        self.call("POST", "/api/v1/namespaces", {"namespace": "shop"})
        self.call("POST", CLUSTERS, {"name": "cart", "nodes": list(nodes), "replicas": 2})
        address, _ = self.start_node()
        self.call("POST", f"{CLUSTERS}/cart/shards", {"nodes": [address]})
        self.call("POST", f"{CLUSTERS}/cart/migrate", {"target": 1, "slot": 0})

    def start_knot(self):
        folder = self.new_folder("knot")
        self.knot_port = free_port()
        (folder / "zone").write_text("@ 60 SOA ns.test. admin.test. 1 60 60 600 60\n@ 60 NS ns.test.\n")
        (folder / "knot.conf").write_text(KNOT.format(port=self.knot_port, folder=folder, secret=TSIG))
        self.keep(Process(["/usr/sbin/knotd", "--config", folder / "knot.conf"], folder / "log"))

    def bind(self, plugin, zone, host, settings, credentials):
        eventually(plugin, lambda: self.call("GET", f"/api/v1/plugins/{plugin}")["state"] == "ready", seconds=300)
        binding = {"plugin": plugin, "zones": [zone], "hosts": [host], "settings": settings, "credentials": credentials}
        self.call("PUT", f"{DNS}/providers/{plugin}", binding)

    def steer(self):
        server = f"127.0.0.1:{self.knot_port}"
        settings = {"server": server, "key-name": "portolan"}
        self.bind("rfc2136", "shop.test", f"dns://{server}", settings, {"tsig-key": TSIG})
        self.first_site = self.keep(socket.create_server(("127.0.0.1", 0), backlog=4096))
        check = {"type": "tcp", "port": self.first_site.getsockname()[1], "down_after": 1, "stable_ms": 0}
        first = {"lines": ["default"], "addresses": {"ipv4": ["127.0.0.1"]}, "member": 1, "check": check}
        self.call("PUT", f"{DNS}/sites/sh", first)
        self.call("PUT", f"{DNS}/sites/bj", {"lines": [], "addresses": {"ipv4": ["192.0.2.2"]}})
        self.call("PUT", f"{DNS}/services/www", {"zone": "shop.test", "record": "www", "types": ["A"], "survivor": {}})
        self.wait_for_record("127.0.0.1")

    def wait_for_record(self, address):
        dig = ["dig", "@127.0.0.1", "-p", self.knot_port, "+short", "www.shop.test"]
        eventually(f"the record {address}", lambda: output(*dig) == address)

    def change_the_record_behind_its_back(self):
        update = f"server 127.0.0.1 {self.knot_port}\nzone shop.test\nadd www.shop.test 60 A 192.0.2.99\nsend\n"
        output("nsupdate", "-v", "-y", f"hmac-sha256:portolan:{TSIG}", text=update)
        self.wait_for_record("127.0.0.1")

    def break_things(self):
        self.learner.kill()
        nowhere = "http://127.0.0.1:1"
        output("dig", "@127.0.0.1", "-p", self.dns_port, "unknown.test")
        self.call("PUT", "/api/v1/webhooks/night", {"url": nowhere, "allow_private": True})
        self.bind("powerdns", "lost.test", nowhere, {"url": nowhere}, {"api-key": "never-arrives"})
        record = {"name": "www", "type": "A", "ttl": 60, "values": ["192.0.2.1"]}
        self.call("PUT", f"{DNS}/zones/lost.test/records", {"records": [record]})
        # Its answer is a 5xx.
        output("curl", "--noproxy", "*", "-X", "POST", f"{self.leader.url}{DNS}/providers/powerdns/check")
        (self.plugins / "broken.wasm").write_text("no component")
        self.change_the_record_behind_its_back()
        self.first_site.close()
        eventually("a failover", lambda: self.call("POST", f"{CLUSTERS}/cart/shards/0/failover"))
        self.first_master.kill()
