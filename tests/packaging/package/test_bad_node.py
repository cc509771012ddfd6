"""What the chart's clients get while a node of Kubernetes is down."""

import json
import re

import pytest
from commands import run
from containers import publish_a_record, put, wait_for_the_record
from harness import Daemon, Process, eventually
from kubernetes import IMAGE, NAMES, Namespace


def lose_node(space, name):
    space.start(name).kill()
    space.report(name, False)


def uids(space):
    return [pod["metadata"]["uid"] for pod in space.get("pods")["items"]]


def test_a_dead_pod_gets_no_queries_and_stops_a_rollout(cluster, chart, host):
    space = Namespace(cluster, "guarded", host)
    install = ["portolan", chart, IMAGE, "--set=sentinel.enabled=true"]
    space.helm("install", *install)
    pods = space.roll_out("portolan")
    publish_a_record(pods[0])
    services = ["portolan-dns", "portolan-sentinel"]
    eventually("all endpoints", lambda: all(space.served_by(it) == NAMES for it in services))

    lose_node(space, NAMES[0])
    eventually("two endpoints", lambda: all(space.served_by(it) == NAMES[1:] for it in services))
    before = uids(space)
    space.helm("upgrade", *install, "--set=podAnnotations.round=second")
    eventually("the guard", lambda: "the rollout waits until portolan-0 is ready" in str(space.get("events")))
    assert uids(space) == before
    put(pods[2], "quorum", "kept")

    space.crash(NAMES[0])
    last = space.roll_out("portolan")[2]
    assert not set(uids(space)) & set(before)

    for name in NAMES[:2]:
        lose_node(space, name)
    probe = ["curl", "--insecure", "--noproxy", "*", f"https://{last.address}:8420/readyz"]
    eventually("the loss of the quorum", lambda: "not_ready" in host.run(*probe))
    space.probe(space.get(f"pods/{NAMES[2]}"), last)
    eventually("the last endpoint", lambda: space.served_by("portolan-dns") == NAMES[2:])
    wait_for_the_record(last, 8453, "UDP")


def test_without_the_guard_a_rollout_deletes_a_second_pod(cluster, chart, host):
    space = Namespace(cluster, "unguarded", host)
    install = ["portolan", chart, IMAGE, "--set=rolloutGuard=false"]
    space.helm("install", *install)
    before = eventually("the pods", lambda: len(found := uids(space)) == 3 and found)
    for name in NAMES:
        space.report(name, name != NAMES[0])
    space.helm("upgrade", *install, "--set=podAnnotations.round=second")
    eventually("the deletion", lambda: before[2] not in uids(space))


def test_a_name_follows_databases_that_return_at_new_addresses(cluster, chart, host):
    space = Namespace(cluster, "databases", host)
    space.helm("install", "portolan", chart, IMAGE, "--set=replicas=1")
    (member,) = space.roll_out("portolan")

    def start(name):
        folder = host.folder / name
        if not folder.exists():
            folder.mkdir()
            (folder / "redis.conf").write_text("protected-mode no\nappendonly yes\nrepl-diskless-sync-delay 0\n")
        enter = ["nsenter", "--target", host.connect(name), "--net", "unshare", "--mount"]
        script = 'mount --bind "$0" /etc/hosts && exec redis-server ./redis.conf'
        server = host.stack.enter_context(Process([*enter, "sh", "-c", script, host.hosts], folder / "log"))
        eventually(name, lambda: host.run("redis-cli", "-h", host.addresses[name], "ping") == "PONG")
        return server

    def reaches(record, node, command, reply):
        def has_reached():
            found = host.run("dig", f"@{member.address}", "-p", 8453, "+short", f"{record}.hello.test")
            return found == host.addresses[node] and host.run("redis-cli", "-h", found, *command.split()) == reply

        eventually(f"{record} at {node}", has_reached)

    first, second = start("db-0"), start("db-1")
    publish_a_record(member)
    for command in [
        "cluster create shop/cache --replica-set --nodes db-0:6379,db-1:6379",
        "dns service set write --zone hello.test --record write --follow shop/cache",
        "dns service set read --zone hello.test --record read --follow shop/cache --role replica",
    ]:
        member.execute("portolan", *command.split())
    reaches("write", "db-0", "set round 1", "OK")
    reaches("read", "db-1", "get round", "1")

    first.kill()
    reaches("write", "db-1", "set round 2", "OK")
    start("db-0")
    reaches("read", "db-0", "get round", "2")

    # Without a replica there is no failover, so only the host name shows the move.
    nodes = json.loads(member.execute("portolan", "node", "list", "shop/cache", "0", "--json"))["nodes"]
    (replica,) = [it["id"] for it in nodes if it["addr"] == "db-0:6379"]
    member.execute("portolan", "node", "delete", "shop/cache", "0", replica)
    second.kill()
    start("db-1")
    reaches("write", "db-1", "get round", "2")


@pytest.mark.parametrize(("days_old", "warnings"), [(790, []), (800, ["ends within 25 days"])])
def test_the_end_of_a_certificate_like_that_of_the_chart_is_a_trouble(tmp_path, days_old, warnings):
    files = {"PORTOLAN_TLS_CERTIFICATE": str(tmp_path / "tls.crt"), "PORTOLAN_TLS_KEY": str(tmp_path / "tls.key")}
    run(
        *["openssl", "req", "-x509", "-noenc", "-subj", "/CN=api", "-days", 825],
        *["-out", tmp_path / "tls.crt", "-keyout", tmp_path / "tls.key"],
        LD_PRELOAD="/usr/$LIB/faketime/libfaketime.so.1",
        FAKETIME=f"-{days_old}d",
    )
    with Daemon(tmp_path, **files) as daemon:
        troubles = daemon.call("GET", "/api/v1/status")["troubles"]
        assert re.findall(r"ends within \d+ days", str([it["message"] for it in troubles])) == warnings


def test_a_member_is_the_last_resort_only_when_no_other_is_ready(tmp_path):
    with Daemon(tmp_path / "first") as first, Daemon(tmp_path / "second", "--join", first.address) as second:

        def probe():
            return run("curl", "--silent", "--noproxy", "*", f"{second.url}/readyz?last_resort=true")

        (second.folder / "data").rename(tmp_path / "elsewhere")
        eventually("the second member is not ready", lambda: "not_ready" in probe())
        (tmp_path / "elsewhere").rename(second.folder / "data")
        first.kill()
        eventually("the last resort", lambda: "last-resort" in probe())
