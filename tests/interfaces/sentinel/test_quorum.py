"""A member that may have missed a failover names no master, unless the nodes show that there was none."""

import socket

import pytest
from harness import eventually
from servers import Group, ReplicaSet, paused
from wire import NO_ADDRESS, OK


def assert_names_no_master(client):
    assert client("SENTINEL GET-MASTER-ADDR-BY-NAME queue") == NO_ADDRESS
    assert client("SENTINEL MASTERS") == []
    for subcommand in ["MASTER", "REPLICAS", "CKQUORUM"]:
        assert client(f"SENTINEL {subcommand} queue").text.startswith("NOQUORUM")


def refuses_connections(member):
    """Whether the member ends a new connection by itself, before the client has sent anything."""
    with socket.create_connection(("127.0.0.1", member.port), timeout=90) as connection:
        return connection.recv(100).startswith(b"-NOQUORUM")


@pytest.fixture
def strict_group(tmp_path_factory):
    with Group(tmp_path_factory.mktemp, PORTOLAN_SENTINEL_REQUIRE_QUORUM="true") as group:
        group.start()
        yield group


def test_a_member_alone_names_a_master_for_as_long_as_its_replicas_follow_it(group):
    alone, *others = group.members
    with ReplicaSet(group, "shop/queue", 2) as queue:
        master, replica = queue.nodes
        with alone.connect(group.token) as client, paused(*others):
            eventually("the loss of the quorum", lambda: client("SENTINEL CKQUORUM queue").text.startswith("NOQUORUM"))
            eventually("the master", lambda: client("SENTINEL GET-MASTER-ADDR-BY-NAME queue") == master.host_and_port)
            assert len(client("SENTINEL MASTERS")) == 2
            # As if the other two had promoted it.
            assert replica("REPLICAOF NO ONE") == OK
            eventually("its doubt", lambda: client("SENTINEL MASTERS") == [])
            assert_names_no_master(client)
        eventually("all members", lambda: all(map(queue.master, group.members)))


def test_a_leader_that_requires_the_quorum_sends_its_clients_away(strict_group):
    group = strict_group
    with ReplicaSet(group, "shop/queue", 1) as queue:
        roles = group.roles()
        [leader] = [member for member in group.members if roles[member.address] == "leader"]
        eventually("the master", lambda: queue.master(leader))
        with leader.connect(group.token) as client, leader.connect(group.token) as events:
            events("SUBSCRIBE +switch-master")
            with paused(*set(group.members) - {leader}):
                assert events.until_closed() == []
                assert_names_no_master(client)
                assert leader.metric("has_quorum") == 0
                assert refuses_connections(leader)
        eventually("all members", lambda: all(map(queue.master, group.members)))


def test_a_member_that_starts_with_an_old_master_does_not_name_it(group):
    *others, late = group.members
    with ReplicaSet(group, "shop/queue", 2) as queue:
        old, new = queue.nodes
        eventually("the master", lambda: queue.master(late) is old)
        late.process.terminate()
        late.process.wait()
        eventually("its absence", lambda: "s_down" in str(group.ask("SENTINEL SENTINELS queue")))
        queue.fail_over()
        with paused(*others):
            late.restart()
            eventually("its port", lambda: refuses_connections(late))
        assert eventually("a master", lambda: queue.master(late)) is new
        eventually("its return", lambda: "OK 3 usable" in group.ask("SENTINEL CKQUORUM queue").text)
