"""A member that may have missed a failover names no master."""

from harness import eventually
from servers import ReplicaSet, paused
from wire import NO_ADDRESS


def assert_names_no_master(client):
    assert client("SENTINEL GET-MASTER-ADDR-BY-NAME queue") == NO_ADDRESS
    assert client("SENTINEL MASTERS") == []
    for subcommand in ["MASTER", "REPLICAS", "CKQUORUM"]:
        assert client(f"SENTINEL {subcommand} queue").text.startswith("NOQUORUM")


def test_a_leader_that_is_cut_off_sends_its_clients_away(group):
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
            with eventually("its port", lambda: late.connect(group.token)) as client:
                assert_names_no_master(client)
        assert eventually("a master", lambda: queue.master(late)) is new
        eventually("its return", lambda: "OK 3 usable" in group.ask("SENTINEL CKQUORUM queue").text)
