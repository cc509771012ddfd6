"""Containers of the image under runc, on a bridge in a network of its own. Names come from /etc/hosts."""

import itertools
import json
import uuid

from commands import run, status
from harness import Process, eventually


def ip(network, *commands):
    run("nsenter", "--target", network, "--net", "sh", "-ec", "\n".join(f"ip {command}" for command in commands))


def new_network(stack, log):
    """The id of a process that holds it."""
    pid = stack.enter_context(Process(["unshare", "--net", "sleep", "3600"], log)).process.pid
    eventually("a network", lambda: status(pid)["Name"] == ["sleep"])
    ip(pid, "link set lo up")
    return pid


class Host:
    """Runs containers of an image that umoci has unpacked. `stack` ends them."""

    def __init__(self, stack, folder, image):
        self.stack = stack
        self.folder = folder
        self.image = image
        self.numbers = itertools.count(2)
        self.addresses = {"localhost": "127.0.0.1"}
        self.hosts = folder / "hosts"
        self.hosts.touch()
        self.hosts.chmod(0o644)
        self.network = new_network(stack, folder / "log")
        ip(self.network, "link add containers up type bridge", "address add 10.1.0.1/24 dev containers")

    def connect(self, name):
        """A network for a container, with an address that it has not had before."""
        number, network = next(self.numbers), new_network(self.stack, self.folder / "log")
        ip(self.network, f"link add veth{number} up master containers type veth peer eth0 netns {network}")
        ip(network, "link set eth0 up", f"address add 10.1.0.{number}/24 dev eth0")
        self.addresses[name] = f"10.1.0.{number}"
        # In place, because containers have mounted the file. It never gets shorter.
        with self.hosts.open("r+") as hosts:
            hosts.write("".join(f"{address:15} {name}\n" for name, address in self.addresses.items()))
        return network

    def run(self, *command):
        """A client beside the containers."""
        return run("nsenter", "--target", self.network, "--net", *command)

    def start(self, name, command, variables, mounts, user=None):
        return self.stack.enter_context(Container(self, name, command, variables, mounts, user))


class Container(Process):
    """It has a read-only root and no capabilities. Each of `mounts` is a source, a target, and "ro" or "rw"."""

    def __init__(self, host, name, command, variables, mounts, user):
        self.host = host
        self.id = f"portolan-test-{uuid.uuid4().hex}"
        self.runc = ["runc", "--root", host.folder / "runc"]
        network = host.connect(name)
        self.address = host.addresses[name]

        spec = json.loads((host.image / "config.json").read_text())
        process = spec["process"]
        process |= {"terminal": False, "capabilities": {}, "rlimits": [], "user": user or process["user"]}
        process["args"] = command or process["args"]
        process["env"] += [f"{name}={value}" for name, value in variables.items()]
        spec["root"] = {"path": str(host.image / "rootfs"), "readonly": True}
        spec["mounts"] = [mount for mount in spec["mounts"] if mount["destination"].startswith(("/proc", "/dev"))]
        for source, target, mode in [(host.hosts, "/etc/hosts", "ro"), *mounts]:
            spec["mounts"].append({"source": str(source), "destination": target, "options": ["bind", mode]})
        for namespace in spec["linux"]["namespaces"]:
            if namespace["type"] == "network":
                namespace["path"] = f"/proc/{network}/ns/net"
        bundle = host.folder / f"{name}-{self.address}"
        bundle.mkdir()
        (bundle / "config.json").write_text(json.dumps(spec))

        super().__init__([*self.runc, "run", "--bundle", bundle, self.id], bundle / "log")
        eventually("runc", lambda: self.process.poll() is not None or '"running"' in run(*self.runc, "state", self.id))

    def execute(self, *command, stdin=""):
        assert self.process.poll() is None, self.log.read_text()
        return run(*self.runc, "exec", self.id, *command, stdin=stdin)

    def wait_for_line(self, text):
        eventually(f"{text!r} in {self.log}", lambda: text in self.log.read_text())

    def stop(self):
        run(*self.runc, "kill", self.id, "TERM")
        assert self.process.wait(90) == 0, self.log.read_text()

    def kill(self):
        def has_ended():
            if self.process.poll() is None:
                run(*self.runc, "kill", self.id, "KILL")
            return self.process.poll() is not None

        eventually("the container to end", has_ended)


def wait_for_group(containers):
    """Each of them is a voter of the same group, and ready."""

    def voters(container):
        members = json.loads(container.execute("portolan", "member", "list", "--json"))["members"]
        return sum(member["role"] != "learner" and member["ready"] for member in members)

    for container in containers:
        eventually(f"all voters at {container.log}", lambda at=container: voters(at) == len(containers))


def put(container, key, value):
    eventually("a write", lambda: container.execute("portolan", "kv", "set", key, value) is not None)


def get(container, key):
    return eventually(f"the key {key}", lambda: container.execute("portolan", "kv", "show", key))


def publish_a_record(container):
    """www.hello.test is 192.0.2.1 at the embedded DNS server."""
    container.execute("portolan", "dns", "provider", "set", "here", "--plugin", "local", "--zone", "hello.test")
    container.execute("portolan", "dns", "zone", "import", "hello.test", "-", stdin="www 60 A 192.0.2.1\n")


def wait_for_the_record(container, port, protocol):
    query = ["dig", f"@{container.address}", "-p", port, "+tcp" if protocol.lower() == "tcp" else "+notcp", "+short"]
    eventually("the record", lambda: container.host.run(*query, "www.hello.test") == "192.0.2.1")
