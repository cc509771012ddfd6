"""A real API server and controller manager, and a stand-in for the kubelet that runs their pods with runc.

The stand-in follows the documentation of Kubernetes, and was not compared with a kubelet. There is no scheduler, no
storage driver and no proxy for Services.
"""

import base64
import json
import re
import secrets
from datetime import UTC, datetime

from commands import conda, curl, run
from containers import new_network, wait_for_group
from harness import Process, eventually

IMAGE = "--set=image.repository=registry.example/portolan"
NAMES = [f"portolan-{ordinal}" for ordinal in range(3)]
SERVER = "https://127.0.0.1:6443"
CONTROLLERS = "statefulset,garbagecollector,serviceaccount,pvc-protection,endpoint"


class Cluster:
    """The control plane, on the loopback of a network of its own. `stack` ends it."""

    def __init__(self, stack, folder):
        self.folder = folder
        self.network = new_network(stack, folder / "log")
        self.enter = ["nsenter", "--target", self.network, "--net"]
        self.programs = {name: conda(name) for name in ["helm", "kubectl", "kube-apiserver"]}
        self.token = secrets.token_hex()
        self.certificate, key, self.config = folder / "tls.crt", folder / "tls.key", folder / "kubeconfig"
        (folder / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        run(
            *["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc"],
            *["-subj", "/CN=api", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", self.certificate],
        )
        server = {"server": SERVER, "certificate-authority": str(self.certificate)}
        config = {
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        }
        self.config.write_text(json.dumps(config | {"apiVersion": "v1", "kind": "Config", "current-context": "test"}))

        def start(name, *command):
            stack.enter_context(Process([*self.enter, *command], folder / f"{name}.log"))

        start("etcd", "etcd", "--data-dir", folder / "etcd")
        start(
            "api",
            self.programs["kube-apiserver"],
            "--etcd-servers=http://127.0.0.1:2379",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            "--service-cluster-ip-range=10.2.0.0/24",
            f"--tls-cert-file={self.certificate}",
            f"--tls-private-key-file={key}",
            f"--token-auth-file={folder / 'tokens'}",
            f"--service-account-issuer={SERVER}",
            f"--service-account-key-file={self.certificate}",
            f"--service-account-signing-key-file={key}",
        )
        eventually("the API server", lambda: self.request("/readyz"))
        manager = self.programs["kube-apiserver"].with_name("kube-controller-manager")
        options = ["--leader-elect=false", "--secure-port=0", f"--controllers={CONTROLLERS}"]
        # As in real clusters, each controller has a name of its own.
        options.append("--use-service-account-credentials")
        start("controllers", manager, f"--kubeconfig={self.config}", *options)

    def request(self, path, *options):
        return curl(self.network, "--cacert", self.certificate, "--oauth2-bearer", self.token, *options, SERVER + path)

    def client(self, program, *arguments, stdin=""):
        home = {"HOME": str(self.folder), "KUBECONFIG": str(self.config)}
        return run(*self.enter, self.programs[program], *arguments, stdin=stdin, **home)


class Namespace:
    """A new namespace that admits only restricted pods. They run on `host` when a test asks for them."""

    def __init__(self, cluster, name, host):
        self.cluster = cluster
        self.name = name
        self.host = host
        # By the uid of the pod.
        self.containers = {}
        self.kubectl("create", "namespace", name)
        self.kubectl("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")
        eventually("the controllers", lambda: self.get("serviceaccounts/default"))

    def kubectl(self, *arguments, stdin=""):
        return self.cluster.client("kubectl", "--namespace", self.name, *arguments, stdin=stdin)

    def helm(self, *arguments):
        return self.cluster.client("helm", "--namespace", self.name, *arguments)

    def get(self, path, api="api/v1"):
        return json.loads(self.cluster.request(f"/{api}/namespaces/{self.name}/{path}"))

    def secret(self, name):
        return {key: base64.b64decode(value).decode() for key, value in self.get(f"secrets/{name}")["data"].items()}

    def endpoints(self, service):
        """For each pod and port of a Service: the container, the number of its port, and the protocol."""
        spec = self.get(f"services/{service}")["spec"]
        selector = ",".join(map("=".join, spec["selector"].items()))
        return [
            (self.containers[pod["metadata"]["uid"]], port_of(pod, port["targetPort"]), port["protocol"])
            for pod in self.get(f"pods?labelSelector={selector}")["items"]
            for port in spec["ports"]
        ]

    def volume(self, pod, name):
        folder = self.host.folder / "volumes" / pod["metadata"]["uid"] / name
        match next(volume for volume in pod["spec"]["volumes"] if volume["name"] == name):
            case {"persistentVolumeClaim": {"claimName": claim}}:
                folder = self.host.folder / "claims" / self.get(f"persistentvolumeclaims/{claim}")["metadata"]["uid"]
                files, mode = {}, None
            case {"configMap": source}:
                maps = self.get(f"configmaps?fieldSelector=metadata.name={source['name']}")["items"]
                files, mode = maps[0]["data"] if maps or not source.get("optional") else {}, source["defaultMode"]
            case {"secret": source}:
                files, mode = self.secret(source["secretName"]), source["defaultMode"]
            case {"projected": source}:
                parts = [part["secret"] for part in source["sources"]]
                files = {it["path"]: self.secret(part["name"])[it["key"]] for part in parts for it in part["items"]}
                mode = source["defaultMode"]
        folder.mkdir(parents=True, exist_ok=True)
        for file, text in files.items():
            (folder / file).write_text(text)
            (folder / file).chmod(mode)
        # At every mount, as storage drivers may do that ignore fsGroupChangePolicy.
        run("chmod", "-R", "g+rX" if mode else "g+rwX", folder)
        run("chgrp", "-R", pod["spec"]["securityContext"]["fsGroup"], folder)
        return folder

    def container(self, pod):
        """Starts it, unless it was started before."""
        metadata, spec = pod["metadata"], pod["spec"]
        if metadata["uid"] not in self.containers:
            (container,) = spec["containers"]
            security = spec["securityContext"]
            user = {"uid": security["runAsUser"], "gid": security["runAsGroup"]}
            mounts = [
                (self.volume(pod, mount["name"]), mount["mountPath"], "ro" if mount.get("readOnly") else "rw")
                for mount in container["volumeMounts"]
            ]
            self.containers[metadata["uid"]] = self.host.start(
                f"{spec['hostname']}.{spec['subdomain']}.{self.name}.svc",
                container["command"],
                variables(pod),
                mounts,
                user | {"additionalGids": [security["fsGroup"]]},
            )
        return self.containers[metadata["uid"]]

    def start(self, name):
        return eventually(f"the pod {name} and its claims", lambda: self.container(self.get(f"pods/{name}")))

    def crash(self, name):
        """Kills a pod. The controller makes a new one."""
        pod = self.get(f"pods/{name}")
        self.containers.pop(pod["metadata"]["uid"]).kill()
        self.kubectl("delete", "pod", "--force", name)

    def synchronize(self):
        """Stops what the controller has deleted, starts what it has created, and reports the pods that are ready."""
        pods = {pod["metadata"]["uid"]: pod for pod in self.get("pods")["items"]}
        for uid, pod in list(pods.items()):
            if "deletionTimestamp" in pod["metadata"]:
                del pods[uid]
                path = f"/api/v1/namespaces/{self.name}/pods/{pod['metadata']['name']}"
                self.cluster.request(f"{path}?gracePeriodSeconds=0", "--request", "DELETE")
        for uid in self.containers.keys() - pods.keys():
            self.containers.pop(uid).stop()
        containers = [self.container(pod) for pod in pods.values()]
        for pod, container in zip(pods.values(), containers, strict=True):
            assert container.process.poll() is None, container.log.read_text()
            if pod["status"]["phase"] != "Running":
                self.probe(pod, container)
        return containers

    def probe(self, pod, container):
        for kind in ["startupProbe", "livenessProbe", "readinessProbe"]:
            get = pod["spec"]["containers"][0][kind]["httpGet"]
            url = f"{get['scheme']}://{container.address}:{port_of(pod, get['port'])}{get['path']}"
            # A kubelet checks no certificate either.
            curl(self.host.network, "--insecure", url)
        name = pod["metadata"]["name"]
        if "nodeName" not in pod["spec"]:
            # Only a pod on a node can be the endpoint of a Service.
            binding = json.dumps({"metadata": {"name": name}, "target": {"name": "node"}})
            self.cluster.request(f"/api/v1/namespaces/{self.name}/pods/{name}/binding", "--json", binding)
        self.report(name, True, podIP=container.address, podIPs=[{"ip": container.address}])

    def report(self, name, is_ready, **status):
        """Stores a pod's readiness, as its kubelet does, or the controller of nodes when that kubelet is silent."""
        ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": f"{datetime.now(UTC):%FT%TZ}"}
        self.cluster.request(
            f"/api/v1/namespaces/{self.name}/pods/{name}/status",
            *["--request", "PATCH", "--header", "Content-Type: application/merge-patch+json"],
            *["--data", json.dumps({"status": {"phase": "Running", "conditions": [ready], **status}})],
        )

    def served_by(self, service):
        """The pods to which the real controller has a Service send its traffic."""
        subsets = self.get(f"endpoints/{service}").get("subsets", [])
        return sorted(it["targetRef"]["name"] for subset in subsets for it in subset.get("addresses", []))

    def roll_out(self, name):
        """Runs the pods until all have the newest template of the StatefulSet and are one group."""

        def is_done():
            self.synchronize()
            found = self.get(f"statefulsets/{name}", "apis/apps/v1")
            status, pods = found["status"], self.get("pods")["items"]
            states = [(pod["metadata"]["labels"]["controller-revision-hash"], pod["status"]["phase"]) for pod in pods]
            wanted = [(status.get("updateRevision"), "Running")] * found["spec"]["replicas"]
            return status.get("observedGeneration") == found["metadata"]["generation"] and states == wanted

        eventually("the rollout", is_done, seconds=300)
        containers = self.synchronize()
        wait_for_group(containers)
        return containers


def port_of(pod, name):
    return next(port["containerPort"] for port in pod["spec"]["containers"][0]["ports"] if port["name"] == name)


def variables(pod):
    values = {}
    for variable in pod["spec"]["containers"][0]["env"]:
        value = variable.get("value") or pod["metadata"][variable["valueFrom"]["fieldRef"]["fieldPath"].split(".")[1]]
        values[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda earlier: values[earlier[1]], value)
    return values
