"""A stand-in for Kubernetes: runs the pods of the StatefulSet with its command, variables, volumes, user and probes.

It follows the documentation of Kubernetes, and was not compared with a kubelet. Names come from /etc/hosts.
"""

import itertools
import os
import re
import shutil
import signal
from pathlib import Path

import yaml
from commands import PACKAGE, PATH, child, curl, run, status
from harness import Process, eventually

FOLDER = PACKAGE / "kubernetes"
KUSTOMIZATION = yaml.safe_load((FOLDER / "kustomization.yaml").read_text())
NAMESPACE = KUSTOMIZATION["namespace"]
RESOURCES = list(yaml.safe_load_all((FOLDER / "portolan.yaml").read_text()))
SET = next(resource for resource in RESOURCES if resource["kind"] == "StatefulSet")
SPEC = SET["spec"]["template"]["spec"]
SECURITY = SPEC["securityContext"]
(CONTAINER,) = SPEC["containers"]
NAMES = [f"{SET['metadata']['name']}-{ordinal}" for ordinal in range(SET["spec"]["replicas"])]
IMAGE_VARIABLES = dict(re.findall(r"^ENV (\w+)=(\S+)$", (PACKAGE / "Containerfile").read_text(), re.MULTILINE))


def make_image(root, daemon):
    """What the pods need of the Containerfile's last stage, with this machine's libraries and BusyBox as the shell."""
    programs = {"usr/bin/portolan": daemon, "bin/busybox": shutil.which("busybox"), "setpriv": shutil.which("setpriv")}
    libraries = re.findall(r"/(\S+) \(0x", run("sh", "-c", 'ldd "$@" || true', "ldd", *programs.values()))
    copied = {path: f"/{path}" for path in [*libraries, "etc/ssl/certs/ca-certificates.crt"]}
    for path, source in (programs | copied).items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, root / path)
    run("chroot", root, "/bin/busybox", "--install", "-s", "/bin")
    mounts = [mount["mountPath"] for mount in CONTAINER["volumeMounts"]]
    for path in ["/proc", "/dev", IMAGE_VARIABLES["PORTOLAN_PLUGINS"], *mounts]:
        Path(f"{root}{path}").mkdir(parents=True)


def variables(pod):
    fields = {"metadata.name": pod, "metadata.namespace": NAMESPACE}
    values = {}
    for variable in CONTAINER["env"]:
        value = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
        values[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda earlier: values[earlier[1]], value)
    return {"PATH": PATH} | IMAGE_VARIABLES | values


def ip(network, *commands):
    run("nsenter", "--target", network, "--net", "sh", "-ec", "\n".join(f"ip {command}" for command in commands))


class Node:
    """A bridge in a network of its own, and a directory for each ConfigMap, Secret and claim. `stack` ends it."""

    def __init__(self, stack, folder, daemon):
        self.keep = stack.enter_context
        self.folder = folder
        self.image = folder / "image"
        make_image(self.image, daemon)
        self.numbers = itertools.count(2)
        self.hosts = {"localhost": "127.0.0.1"}
        self.network = self.new_network()
        ip(self.network, "link add pods up type bridge", "address add 10.1.0.1/24 dev pods")
        for generated in KUSTOMIZATION["configMapGenerator"]:
            for file in generated["files"]:
                shutil.copy(FOLDER / file, self.directory("configMap", generated["name"]))

    def directory(self, kind, name):
        path = self.folder / kind / name
        path.mkdir(parents=True, exist_ok=True)
        return path

    def new_network(self):
        """The id of a process that holds it."""
        pid = self.keep(Process(["unshare", "--net", "sleep", "3600"], self.folder / "log")).process.pid
        eventually("a network", lambda: status(pid)["Name"] == ["sleep"])
        return pid

    def connect(self, pod):
        """A network for a pod, with an address that it has not had before."""
        number, network = next(self.numbers), self.new_network()
        address = f"10.1.0.{number}"
        ip(self.network, f"link add pod{number} up master pods type veth peer eth0 netns {network}")
        ip(network, "link set lo up", "link set eth0 up", f"address add {address}/24 dev eth0")
        self.hosts[f"{pod}.{SET['spec']['serviceName']}.{NAMESPACE}.svc"] = address
        hosts = self.folder / "hosts"
        hosts.write_text("".join(f"{address} {name}\n" for name, address in self.hosts.items()))
        hosts.replace(self.image / "etc/hosts")
        return network, address

    def volume(self, name, pod):
        match next((volume for volume in SPEC["volumes"] if volume["name"] == name), None):
            case {"configMap": source}:
                path = self.directory("configMap", source["name"])
            case {"secret": source}:
                path = self.directory("secret", source["secretName"])
                for file in path.iterdir():
                    file.chmod(source["defaultMode"])
            case None:
                # At every mount, as storage drivers may do that ignore fsGroupChangePolicy.
                path = self.directory("claim", f"{name}-{pod}")
                run("chmod", "-R", "g+rwX", path)
        run("chgrp", "-R", SECURITY["fsGroup"], path)
        return path

    def start(self, name):
        return self.keep(Pod(self, name))


class Pod(Process):
    """Its command is process 1, on a read-only root, without capabilities."""

    def __init__(self, node, name):
        self.node = node
        network, self.address = node.connect(name)
        self.enter = ["nsenter", "--target", network, "--net", "bwrap", "--unshare-pid", "--as-pid-1", "--clearenv"]
        self.enter += ["--ro-bind", node.image, "/", "--proc", "/proc", "--dev", "/dev"]
        for mount in CONTAINER["volumeMounts"]:
            bind = "--ro-bind" if mount.get("readOnly") else "--bind"
            self.enter += [bind, node.volume(mount["name"], name), mount["mountPath"]]
        for variable in variables(name).items():
            self.enter += ["--setenv", *variable]
        self.enter += ["/setpriv", "--reuid", SECURITY["runAsUser"], "--regid", SECURITY["runAsGroup"]]
        self.enter += ["--groups", SECURITY["fsGroup"], "--inh-caps=-all", "--bounding-set=-all"]
        super().__init__([*self.enter, *CONTAINER["command"]], node.folder / f"{name}-{self.address}.log")

    def execute(self, *command):
        return run(*self.enter, *command)

    def probe(self, kind):
        assert self.process.poll() is None, self.log.read_text()
        get = CONTAINER[kind]["httpGet"]
        port = next(port["containerPort"] for port in CONTAINER["ports"] if port["name"] == get["port"])
        # A kubelet checks no certificate either.
        return curl(self.node.network, "--insecure", f"{get['scheme']}://{self.address}:{port}{get['path']}")

    def signal(self, number):
        """Signals the command, if it still runs, and returns its exit code."""
        if self.process.poll() is None and (command := child(self.process.pid, ".*")):
            os.kill(command, number)
        return self.process.wait(90)

    def delete(self):
        assert self.signal(signal.SIGTERM) == 0, self.log.read_text()

    def kill(self):
        self.signal(signal.SIGKILL)
