"""Which servers are named, and under which names."""

from harness import eventually
from servers import ReplicaSet
from wire import NO_ADDRESS

ADDRESS = "SENTINEL GET-MASTER-ADDR-BY-NAME"


def test_a_later_cluster_of_the_same_name_takes_no_clients(group):
    with ReplicaSet(group, "shop/cache", 1) as old, ReplicaSet(group, "blog/cache", 1) as new:
        assert group.ask(f"{ADDRESS} cache") == old.nodes[0].host_and_port
        assert new.master() is new.nodes[0]
        new.call("PUT", "/settings", {"sentinel_name": "mymaster"})
        eventually("its own name", lambda: group.ask(f"{ADDRESS} mymaster") == new.nodes[0].host_and_port)
        assert group.ask("ROLE")[1] == ["blog/cache", "cache", "mymaster", "shop/cache"]


def test_clients_are_kept_from_a_drained_replica_and_from_a_stranger(group):
    with ReplicaSet(group, "shop/stock", 2) as stock, group.connect() as events:
        master, replica = stock.nodes
        events("PSUBSCRIBE [-+]sdown")
        stock.call("POST", f"/nodes/{replica.address}/drain")
        events.skip_to("+sdown", f"slave {replica.address} {replica.in_events} @ stock {master.in_events}")
        assert stock.readers() == set()

        master.kill()
        events.skip_to("+sdown", f"master stock {master.in_events}")
        with group.redis(port=master.port):
            eventually("the stranger", lambda: "another server" in str(group.ask("SENTINEL MASTER stock")))
            assert group.ask(f"{ADDRESS} stock") == NO_ADDRESS
            assert group.ask("SENTINEL MASTERS") == []
