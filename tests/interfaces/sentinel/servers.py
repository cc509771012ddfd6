"""Members with a Sentinel port, and replica sets of real servers."""

import re
import signal
from contextlib import ExitStack, contextmanager

from harness import Daemon, Process, eventually, free_port
from wire import OK, PONG, Connection, as_dict


@contextmanager
def paused(*servers):
    for server in servers:
        server.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        for server in servers:
            server.process.send_signal(signal.SIGCONT)


class Member(Daemon):
    """Its API is on loopback and needs no token. Its Sentinel port is at `host`."""

    def __init__(self, folder, host, *arguments, **variables):
        assert host == "127.0.0.1" or not has_routes(), "`make sentinel` runs this in a network of its own"
        self.port = free_port()
        self.ca = folder / "data/tls/ca.pem"
        self.variables = {"PORTOLAN_RAFT_PROFILE": "wan", **variables}
        super().__init__(folder, "--sentinel-listen", f"{host}:{self.port}", *arguments, **self.variables)

    def restart(self):
        self.kill()
        Process.__init__(self, self.process.args, self.log, **self.variables)

    def connect(self, token):
        connection = Connection(self.port, self.ca)
        if (reply := connection(f"AUTH {token}")) != OK:
            raise ConnectionError(reply)
        return connection

    def metric(self, name):
        found = re.search(f"^portolan_sentinel_{re.escape(name)} (.+)", self.call("GET", "/metrics").decode(), re.M)
        return int(found[1]) if found else 0


def has_routes():
    with open("/proc/net/route") as routes:
        return len(routes.readlines()) > 1


class Redis(Process):
    def __init__(self, folder, *arguments, port=None):
        self.port = port or free_port()
        self.address = f"127.0.0.1:{self.port}"
        self.host_and_port = ["127.0.0.1", str(self.port)]
        self.in_events = f"127.0.0.1 {self.port}"
        command = ["redis-server", *arguments, "--bind", "127.0.0.1", "--port", self.port, "--dir", folder]
        super().__init__([*command, "--repl-diskless-sync-delay", 0], folder / "log")

    def __call__(self, command):
        with Connection(self.port) as connection:
            return connection(command)


class Group(ExitStack):
    """Three voters whose Sentinel ports require TLS and a token. It ends all that was started through it."""

    def __init__(self, new_folder, **variables):
        super().__init__()
        self.new_folder = new_folder
        self.variables = variables
        self.members = []
        self.namespaces = set()

    def start(self):
        self.add_member()
        for _ in range(2):
            invitation = self.call("POST", "members/invitations", {"valid_ms": 600_000})["invitation"]
            self.add_member("--join", invitation)
        eventually("three voters", lambda: "learner" not in self.roles().values())
        self.token = self.new_token("all")

    def add_member(self, *arguments):
        member = Member(self.new_folder("member"), "0.0.0.0", *arguments, **self.variables)
        self.members.append(self.enter_context(member))

    def call(self, method, path, body=None):
        return self.members[0].call(method, f"/api/v1/{path}", body)

    def roles(self):
        return {it["address"]: it["role"] for it in self.call("GET", "members")["members"]}

    def new_token(self, name, *only, scope="shards"):
        self.call("PUT", f"access/roles/{name}", {"rules": [{"scope": scope, "verbs": ["read"], "only": only}]})
        return self.call("POST", "access/tokens", {"name": name, "role": name})["token"]

    def connect(self, token=None):
        return self.members[0].connect(token or self.token)

    def ask(self, command, member=None):
        with (member or self.members[0]).connect(self.token) as connection:
            return connection(command)

    def redis(self, *arguments, port=None):
        server = self.enter_context(Redis(self.new_folder("redis"), *arguments, port=port))
        eventually("a server", lambda: server("PING") == PONG)
        return server


class ReplicaSet:
    """It is ready when it is made, and is deleted at the end of its `with` block."""

    def __init__(self, group, name, size):
        self.group, self.name = group, name
        self.nodes = [group.redis() for _ in range(size)]
        namespace, cluster = name.split("/")
        if namespace not in group.namespaces:
            group.call("POST", "namespaces", {"namespace": namespace})
            group.namespaces.add(namespace)
        body = {"name": cluster, "mode": "replica-set", "nodes": [node.address for node in self.nodes]}
        group.call("POST", f"namespaces/{namespace}/clusters", body)
        self.path = f"namespaces/{namespace}/clusters/{cluster}"
        self.await_readers(self.nodes[1:])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.call("DELETE", "")
        for node in self.nodes:
            node.kill()

    def call(self, method, path, body=None):
        return self.group.call(method, self.path + path, body)

    def master(self, member=None):
        address = self.group.ask(f"SENTINEL GET-MASTER-ADDR-BY-NAME {self.name}", member)
        return next((node for node in self.nodes if node.host_and_port == address), None)

    def readers(self):
        replicas = self.group.ask(f"SENTINEL REPLICAS {self.name}")
        return isinstance(replicas, list) and {it["name"] for it in map(as_dict, replicas) if it["flags"] == "slave"}

    def await_readers(self, nodes):
        eventually("the replicas", lambda: self.readers() == {node.address for node in nodes})

    def fail_over(self):
        self.call("POST", "/shards/0/failover", {"options": {"sync_timeout_ms": 30_000, "pause_timeout_ms": 60_000}})

    def successor_of(self, old):
        return eventually("another master", lambda: (now := self.master()) is not old and now)
