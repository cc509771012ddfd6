"""The manifests fit the schemas of Kubernetes, and their commands make one group of three."""

import json
import shutil
import signal
from contextlib import ExitStack

import kubernetes_validate
import pytest
from commands import curl, run
from harness import eventually
from pods import FOLDER, NAMES, NAMESPACE, RESOURCES, SET, Node

KUBERNETES = "1.34"


@pytest.fixture
def node(tmp_path, unpacked):
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, tmp_path / "image")
        node = Node(stack, tmp_path, unpacked / "usr/bin/portolan")
        run(FOLDER / "secret.sh", node.directory("secret", "portolan"))
        yield node


def post(pod, path, body, with_token=True):
    """A request to the Service that arrives at this pod."""
    secret = pod.node.directory("secret", "portolan")
    service = f"portolan.{NAMESPACE}.svc:8420"
    options = ["--cacert", secret / "ca.crt", "--resolve", f"{service}:{pod.address}", "--json", json.dumps(body)]
    if with_token:
        options += ["--oauth2-bearer", (secret / "admin-token").read_text().strip()]
    return curl(pod.node.network, *options, f"https://{service}{path}")


def voters(pod):
    members = json.loads(pod.execute("portolan", "member", "list", "--json"))["members"]
    return [member["id"] for member in members if member["role"] != "learner" and member["ready"]]


def wait_for_group(pods):
    for pod in pods:
        for probe in ["startupProbe", "livenessProbe", "readinessProbe"]:
            eventually(f"the {probe} of {pod.log}", lambda: pod.probe(probe))
    eventually("three voters", lambda: len(voters(pods[0])) == 3)


def test_the_manifests_fit_the_schemas():
    for resource in RESOURCES:
        kubernetes_validate.validate(resource, KUBERNETES, strict=True)
    with pytest.raises(kubernetes_validate.ValidationError):
        kubernetes_validate.validate(SET | {"spec": SET["spec"] | {"replica": 3}}, KUBERNETES, strict=True)


def test_pods_on_a_stand_in_stay_one_group_through_new_addresses_and_a_lost_volume(node):
    founding = node.directory("configMap", "portolan-founding") / "pod"
    founding.write_text(NAMES[0])
    pods = [node.start(name) for name in NAMES]
    wait_for_group(pods)
    founding.unlink()
    for pod in pods:
        eventually("a write", lambda: post(pod, "/write", {"Put": {"key": "greeting", "value": "hello"}}))
    with pytest.raises(OSError, match="error: 401"):
        post(pods[2], "/read", "greeting", with_token=False)

    # All pods die, and the founder loses its volume. Alone, it founds no second group.
    for pod in pods:
        pod.signal(signal.SIGKILL)
    shutil.rmtree(node.directory("claim", f"data-{NAMES[0]}"))
    empty = node.start(NAMES[0])
    eventually("it to wait", lambda: "waiting for an invitation" in empty.log.read_text())
    empty.delete()

    # The others return at new addresses. The empty pod cannot take the place of the member that it was.
    others = [node.start(name) for name in NAMES[1:]]
    refused = node.start(NAMES[0])
    assert refused.process.wait(90) == 1
    assert "was added with another data directory" in refused.log.read_text()

    # Once that member is removed, the pod joins as a new one.
    eventually("the removal", lambda: others[0].execute("portolan", "member", "remove", "1"))
    pods = [node.start(NAMES[0]), *others]
    wait_for_group(pods)
    for pod in pods:
        assert eventually("the key", lambda: post(pod, "/read", "greeting")) == '{"OK":"hello"}'
    pods[0].delete()
