"""The chart of the release, installed by Helm at a real API server. Its pods are containers of the image."""

import json
from pathlib import Path

import pytest
from commands import curl, run
from containers import get, publish_a_record, put, wait_for_the_record
from harness import eventually
from kubernetes import IMAGE, NAMES, Namespace

HERE = Path(__file__).parent


def request(container, name, port, authority, token, path):
    """A request for a host name that arrives at this container."""
    file = container.host.folder / "ca.crt"
    file.write_text(authority)
    options = ["--cacert", file, "--resolve", f"{name}:{port}:{container.address}", "--oauth2-bearer", token]
    return curl(container.host.network, *options, f"https://{name}:{port}{path}")


def check_the_services(space, first):
    authority, token = space.secret("portolan-tls")["ca.crt"], space.secret("portolan-admin")["admin-token"]
    api, dns, sentinel = (space.endpoints(f"portolan{suffix}") for suffix in ["", "-dns", "-sentinel"])
    assert (len(api), len(dns), len(sentinel)) == (3, 6, 3)
    for container, port, _ in api:
        for name in [f"portolan.{space.name}.svc", "portolan.example.com", "localhost"]:
            request(container, name, port, authority, token, "/api/v1/members")
    with pytest.raises(OSError, match="error: 401"):
        request(container, "localhost", port, authority, "wrong", "/api/v1/members")

    publish_a_record(first)
    for endpoint in dns:
        wait_for_the_record(*endpoint)

    for container, port, _ in sentinel:
        client = ["redis-cli", "-h", container.address, "-p", port, "--tls", "--cacert", space.host.folder / "ca.crt"]
        assert space.host.run("env", f"REDISCLI_AUTH={token}", *client, "role").split() == ["sentinel"]


def scrape_as_the_monitor_says(space, first):
    token = json.loads(first.execute("portolan", "token", "create", "prometheus", "--role", "metrics", "--json"))
    space.kubectl("create", "secret", "generic", "metrics", "--from-file=token=/dev/stdin", stdin=token["token"])
    monitor = space.get("servicemonitors/portolan", "apis/monitoring.coreos.com/v1")["spec"]
    selector = ",".join(map("=".join, monitor["selector"]["matchLabels"].items()))
    (service,) = space.get(f"services?labelSelector={selector}")["items"]
    (endpoint,) = monitor["endpoints"]
    assert [port["name"] for port in service["spec"]["ports"]] == [endpoint["port"]]
    assert service["metadata"]["labels"][monitor["jobLabel"]] == "portolan"
    tls = endpoint["tlsConfig"]
    references = [tls["ca"]["secret"], endpoint["authorization"]["credentials"]]
    credentials = [space.secret(reference["name"])[reference["key"]] for reference in references]

    def leaders():
        targets = space.endpoints(service["metadata"]["name"])
        pages = [request(it, tls["serverName"], port, *credentials, endpoint["path"]) for it, port, _ in targets]
        return sorted("\nportolan_raft_is_leader 1" in page for page in pages)

    eventually("the metrics of all members", lambda: leaders() == [False, False, True])


def lose_the_founders_volume(space):
    for name in NAMES:
        space.crash(name)
    space.kubectl("delete", "pvc", f"data-{NAMES[0]}")
    space.kubectl("delete", "pod", "--ignore-not-found", NAMES[0])
    empty = space.start(NAMES[0])
    empty.wait_for_line("not founding a group: portolan-1.")

    # The others return at new addresses. The empty pod cannot take the place of the member that it was.
    others = [space.start(name) for name in NAMES[1:]]
    assert empty.process.wait(90) == 1
    assert "was added with another data directory" in empty.log.read_text()

    eventually("the removal", lambda: others[0].execute("portolan", "member", "delete", "1"))
    space.crash(NAMES[0])
    return space.roll_out("portolan")


def restore(space, install, first):
    """The steps of docs/kubernetes.md."""
    backup, passphrase = "/var/backups/portolan/last.backup", "correct horse battery staple\n"
    export = ["portolan", "key", "export", "--data=/var/lib/portolan/data", "--passphrase-file=/dev/stdin"]
    key = first.execute(*export, stdin=passphrase)
    first.execute("portolan", "backup", backup)

    space.helm("uninstall", "portolan")
    eventually("the pods to end", lambda: not space.synchronize())
    space.kubectl("delete", "pvc", *(f"data-{name}" for name in NAMES))
    space.helm("install", *install, "--set=found=false")
    first, *others = [space.start(name) for name in NAMES]
    for container in others:
        container.wait_for_line("waiting for an invitation")
    # It has had a whole round in which all were empty.
    rounds = first.log.read_text().count("waiting for an invitation")
    eventually("two more rounds", lambda: first.log.read_text().count("waiting for an invitation") >= rounds + 2)

    first.execute("tee", "/var/lib/portolan/exported.key", stdin=key)
    first.execute(
        *["portolan", "restore", backup, "--data=/var/lib/portolan/restored", "--key=/var/lib/portolan/exported.key"],
        *[f"--advertise={NAMES[0]}.portolan-members.{space.name}.svc:8420", "--passphrase-file=/dev/stdin"],
        stdin=passphrase,
    )
    first.execute("mv", "/var/lib/portolan/restored", "/var/lib/portolan/data")
    return space.roll_out("portolan")


def test_the_chart_founds_one_group_that_outlives_an_upgrade_a_lost_volume_and_a_restore(cluster, chart, host):
    space = Namespace(cluster, "fresh", host)
    install = ["portolan", chart, IMAGE, "--values", HERE / "values.yaml"]
    space.helm("install", *install)

    # Two empty pods are not enough: the third might have the data of a group.
    second = space.start(NAMES[1])
    first = space.start(NAMES[0])
    first.wait_for_line("not founding a group: portolan-2.")
    pods = space.roll_out("portolan")
    assert ["founding a group\n" in pod.log.read_text() for pod in pods] == [True, False, False]
    put(second, "greeting", "hello")
    check_the_services(space, first)
    scrape_as_the_monitor_says(space, first)
    eventually("a backup", lambda: second.execute("sh", "-c", "portolan backup --verify /var/backups/portolan/*"))

    # An upgrade renews the certificate. It keeps the token and the authority, and restarts nothing.
    token, tls = space.secret("portolan-admin"), space.secret("portolan-tls")
    space.helm("upgrade", *install)
    renewed = space.secret("portolan-tls")
    assert (renewed["ca.crt"] == tls["ca.crt"], renewed["tls.crt"] == tls["tls.crt"]) == (True, False)
    assert space.secret("portolan-admin") == token
    assert space.roll_out("portolan") == pods
    assert not any(token["admin-token"] in pod.log.read_text() for pod in pods)

    pods = lose_the_founders_volume(space)
    assert get(pods[0], "greeting") == "hello"

    pods = restore(space, install, pods[0])
    assert get(pods[2], "greeting") == "hello"
    assert space.secret("portolan-admin") == token


def test_the_chart_takes_over_a_running_group_from_the_manifests(cluster, chart, host):
    manifests = HERE / "manifests-0.2.0"
    space = Namespace(cluster, "portolan", host)
    run(manifests / "secret.sh", host.folder / "secret")
    space.kubectl("create", "secret", "generic", "portolan", "--from-file", host.folder / "secret")
    space.kubectl("create", "configmap", "portolan-founding", "--from-literal=pod=portolan-0")
    space.kubectl("apply", "--kustomize", manifests)
    old = space.roll_out("portolan")
    space.kubectl("delete", "configmap", "portolan-founding")
    put(old[0], "greeting", "hello")
    address = space.get("services/portolan")["spec"]["clusterIP"]

    # The steps of docs/kubernetes.md.
    space.kubectl("delete", "statefulset", "portolan", "--cascade=orphan")
    space.helm(
        *["install", "portolan", chart, IMAGE, "--take-ownership", f"--set-file=config={manifests}/portolan.toml"],
        "--set=tls.existingSecret=portolan,adminToken.existingSecret=portolan,backup.ownVolume=false",
        "--server-side=false",
    )
    new = space.roll_out("portolan")

    assert not set(old) & set(new)
    assert get(new[0], "greeting") == "hello"
    assert space.get("services/portolan")["spec"]["clusterIP"] == address
    eventually("a backup", lambda: new[0].execute("sh", "-c", "portolan backup --verify /var/lib/portolan/backups/*"))

    # With server-side apply, kubectl would still own this field, and the upgrade would fail.
    space.helm("upgrade", "portolan", chart, "--reuse-values", "--set=dns.service.type=LoadBalancer")
    assert space.get("services/portolan-dns")["spec"]["type"] == "LoadBalancer"


def test_the_api_server_accepts_the_other_values(cluster, chart, host):
    space = Namespace(cluster, "other", host)
    space.helm("lint", "--strict", chart, IMAGE)
    space.helm("install", "shop", chart, IMAGE, "--values", HERE / "other-values.yaml")
    pod = eventually("the fifth pod", lambda: space.get("pods/portolan-shop-4"))["spec"]
    assert (pod["nodeSelector"], pod["imagePullSecrets"]) == ({"disk": "ssd"}, [{"name": "registry"}])
    assert pod["containers"][0]["image"] == "registry.example/portolan:other"
    assert space.get("persistentvolumeclaims/backups-portolan-shop-4")["spec"]["storageClassName"] == "slow"
    assert space.get("services/portolan-shop-dns")["spec"]["externalTrafficPolicy"] == "Local"
    for service, protocol in {"dns": "UDP", "dns-tcp": "TCP"}.items():
        assert [it["protocol"] for it in space.get(f"services/portolan-shop-{service}")["spec"]["ports"]] == [protocol]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["portolan"], "set image.repository"),
        (["portolan", IMAGE, "--set=replica=5"], "'replica' not allowed"),
        (["portolan", IMAGE, "--set=replicas=0"], "/replicas"),
        (["portolan", IMAGE, "--set=serviceMonitor.enabled=true"], "set serviceMonitor.tokenSecret"),
        (["n" * 44, IMAGE], "choose a shorter name"),
    ],
)
def test_values_that_cannot_work_are_refused(cluster, chart, arguments, message):
    with pytest.raises(OSError, match=message):
        cluster.client("helm", "template", *arguments, chart)
