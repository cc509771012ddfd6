"""Applications that cannot send a Sentinel password, and those that only know a load balancer."""

import re
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest
from harness import ROOT, Process, eventually, free_port
from servers import Group, ReplicaSet, has_routes
from wire import NO_ADDRESS, OK, Connection, as_dict

APPLICATION = [ROOT / "target/sentinel-venv/bin/python", Path(__file__).with_name("application.py")]
ELSEWHERE = "10.9.0.1"


@pytest.fixture(scope="module")
def open_group(tmp_path_factory):
    assert not has_routes(), "`make sentinel` runs this in a network of its own"
    subprocess.run(["ip", "address", "add", f"{ELSEWHERE}/32", "dev", "lo"], check=True)
    options = {"CLEAR_TEXT_NETWORKS": "10.9.0.0/24", "PUBLIC_SETS": "shop/*"}
    with Group(tmp_path_factory.mktemp, **{f"PORTOLAN_SENTINEL_{name}": it for name, it in options.items()}) as group:
        group.start()
        yield group


def test_applications_without_a_password_follow_a_failover(open_group):
    libraries = ["redis-py", "kombu", "django-redis"]

    def all_write_to(node):
        eventually("the promotion", lambda: node("FLUSHALL") == OK)
        for library in libraries:
            eventually(f"a write of {library}", lambda key=library: node(f"KEYS *{key}"))

    with ReplicaSet(open_group, "shop/cache", 2) as cache:
        for library in libraries:
            command = [*APPLICATION, library, ELSEWHERE, open_group.members[0].port]
            open_group.enter_context(Process(command, open_group.new_folder(library) / "log"))
        all_write_to(cache.nodes[0])
        cache.nodes[0].kill()
        all_write_to(cache.successor_of(cache.nodes[0]))


def test_the_password_of_the_data_is_accepted_in_clear_text_and_grants_nothing(open_group):
    member = open_group.members[0]
    failed = member.metric("failed_logins_total")
    with ReplicaSet(open_group, "bank/vault", 1), ReplicaSet(open_group, "shop/stock", 1) as stock:
        for login in ["AUTH secret", "AUTH default secret", f"AUTH {open_group.token}"]:
            with Connection(member.port, source=ELSEWHERE) as client:
                assert client(login) == OK
                address = stock.nodes[0].host_and_port
                question = "SENTINEL GET-MASTER-ADDR-BY-NAME stock"
                eventually("the master", lambda it=client, at=address, asked=question: it(asked) == at)
                assert "No such master" in client("SENTINEL MASTER vault").text
    assert member.metric("failed_logins_total") == failed
    with Connection(member.port, member.ca, source=ELSEWHERE) as encrypted:
        assert encrypted("AUTH default secret").text.startswith("WRONGPASS")


def test_without_a_password_the_named_networks_only_read_the_chosen_sets(open_group):
    member = open_group.members[0]
    with Connection(member.port, source=ELSEWHERE) as client, Connection(member.port, source=ELSEWHERE) as events:
        events("PSUBSCRIBE *")
        with ReplicaSet(open_group, "bank/ledger", 1), ReplicaSet(open_group, "shop/cart", 1) as cart:
            assert [as_dict(it)["name"] for it in client("SENTINEL MASTERS")] == ["cart", "shop/cart"]
            assert client("SENTINEL GET-MASTER-ADDR-BY-NAME ledger") == NO_ADDRESS
            earlier = events.skip_to("+monitor", f"master cart {cart.nodes[0].in_events} quorum 2")
            assert "ledger" not in str([earlier, client("INFO"), client("ROLE")])
            # A token in clear text is a password like any other, and grants nothing.
            assert client(f"AUTH {open_group.token}") == OK
            assert client("SENTINEL GET-MASTER-ADDR-BY-NAME ledger") == NO_ADDRESS
            assert client("SENTINEL FAILOVER cart").text.startswith("ERR")
    with Connection(member.port) as clear, Connection(member.port, member.ca) as encrypted:
        assert "speaks TLS" in clear("SENTINEL MASTERS").text
        assert encrypted("SENTINEL MASTERS").text.startswith("NOAUTH")


def test_behind_the_haproxy_of_the_guide_a_returning_master_takes_no_write(group, tmp_path):
    guide = (ROOT / "docs/guides/replace-sentinel.md").read_text()
    config, port, acknowledged = re.search(r"```haproxy\n(.*?)```", guide, re.S)[1], free_port(), []

    def write():
        with suppress(OSError), Connection(port) as client:
            number = str(len(acknowledged))
            if isinstance(client(f"SADD numbers {number}"), int):
                acknowledged.append(number)
        return len(acknowledged)

    with ReplicaSet(group, "shop/proxied", 3) as nodes:
        for number, node in enumerate(nodes.nodes, 1):
            config = config.replace(f"10.0.1.{number}:6379", node.address)
        (tmp_path / "haproxy.cfg").write_text(config.replace("bind :6379", f"bind 127.0.0.1:{port}"))
        with Process(["/usr/sbin/haproxy", "-db", "-n", 100, "-f", "haproxy.cfg"], tmp_path / "log"):
            eventually("writes", lambda: write() >= 20)
            old = nodes.nodes[0]
            eventually("the copies", lambda: all(it("SCARD numbers") == 20 for it in nodes.nodes))
            old.kill()
            new = nodes.successor_of(old)
            eventually("writes after the failover", lambda: write() >= 40)
            with Process(old.process.args, old.log):
                eventually("the old master to follow", lambda: write() and old("ROLE")[0] == "slave")
                enough = write() + 40
                eventually("further writes", lambda: write() >= enough)
                assert set(acknowledged) <= set(new("SMEMBERS numbers"))
