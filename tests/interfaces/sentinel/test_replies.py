"""The same commands go to Portolan and to a real Sentinel that watches the same servers."""

import pytest
from harness import eventually, free_port
from servers import ReplicaSet
from wire import Connection, Error, as_dict

IDENTICAL = """
    PING
    ping "a b"
    PING a b
    HELLO 4
    HELLO x
    HELLO 3 foo
    AUTH
    AUTH a b c
    CLIENT GETNAME
    CLIENT SETNAME 'a b'
    CLIENT SETNAME app
    CLIENT GETNAME
    CLIENT SETNAME
    INFO nothing
    SENTINEL
    SENTINEL foo
    SENTINEL MASTER
    SENTINEL MASTER nobody
    SENTINEL REPLICAS nobody
    SENTINEL SENTINELS nobody
    SENTINEL CKQUORUM nobody
    SENTINEL CKQUORUM cart
    SENTINEL GET-MASTER-ADDR-BY-NAME nobody
    SENTINEL GET-MASTER-ADDR-BY-NAME CART
    sentinel get-master-addr-by-name cart
    SUBSCRIBE
    UNSUBSCRIBE
    SUBSCRIBE a
    SUBSCRIBE a
    PUNSUBSCRIBE
    PSUBSCRIBE a*
    PING
    PING a
    UNSUBSCRIBE b
    UNSUBSCRIBE
    PUNSUBSCRIBE a*
    PING
""".strip().splitlines()

# The other fields are ids, times and counters.
SAME_VALUES = """name ip port flags role-reported num-slaves num-other-sentinels quorum master-link-status master-host
    master-port slave-priority replica-announced server proto mode modules""".split()


@pytest.fixture(scope="module")
def cart(group):
    with ReplicaSet(group, "shop/cart", 2) as cart:
        eventually("the other members", lambda: len(group.ask("SENTINEL SENTINELS cart")) == 2)
        yield cart


@pytest.fixture(scope="module")
def sentinel(group, cart):
    """It never fails over: it waits for an hour, and its two peers do not exist."""
    lines = [f"monitor cart {cart.nodes[0].in_events} 2", "down-after-milliseconds cart 3600000"]
    lines += [f"known-sentinel cart 127.0.0.1 {free_port()} {digit * 40}" for digit in "12"]
    file = group.new_folder("sentinel") / "sentinel.conf"
    file.write_text("".join(f"sentinel {line}\n" for line in lines))
    with group.redis(file, "--sentinel") as sentinel:
        eventually("its replica", lambda: any("ok" in it for it in sentinel("SENTINEL REPLICAS cart")))
        yield sentinel


def assert_alike(ours, theirs, same=SAME_VALUES):
    assert type(ours) is type(theirs)
    ours, theirs = as_dict(ours), as_dict(theirs)
    assert list(ours) == list(theirs)
    for field, value in theirs.items():
        assert type(ours[field]) is type(value), field
        assert field not in same or ours[field] == value, field
        assert len(str(value)) == 40 or str(ours[field]).isdigit() == str(value).isdigit(), field


@pytest.mark.parametrize("version", [2, 3])
def test_replies_are_those_of_sentinel(group, sentinel, version):
    with group.connect() as ours, Connection(sentinel.port) as theirs:
        for command in [f"HELLO {version}", "SENTINEL MASTER cart"]:
            assert_alike(ours(command), theirs(command))
        for command in ["SENTINEL MASTERS", "SENTINEL REPLICAS cart", "SENTINEL SLAVES cart"]:
            assert_alike(ours(command)[0], theirs(command)[0])
        assert_alike(ours("SENTINEL SENTINELS cart")[0], theirs("SENTINEL SENTINELS cart")[0], same=["ip"])
        assert len(ours("SENTINEL MYID")) == len(theirs("SENTINEL MYID"))
        # Here the replica set has a second name.
        role, names = theirs("ROLE")
        assert ours("ROLE") == [role, [*names, "shop/cart"]]
        assert ours("INFO sentinel").startswith(theirs("INFO sentinel").replace("masters:1", "masters:2"))
        for line in IDENTICAL:
            ours.send(f"{line}\n")
            theirs.send(f"{line}\n")
            assert ours.read() == theirs.read(), line


def test_a_member_names_the_others_and_the_commands_that_make_changes(group, cart):
    others = {(it["ip"], int(it["port"]), it["runid"]) for it in map(as_dict, group.ask("SENTINEL SENTINELS cart"))}
    assert others == {("127.0.0.1", it.port, group.ask("SENTINEL MYID", it)) for it in group.members[1:]}
    refusal = Error("ERR Portolan has no SENTINEL FAILOVER: use `portolan failover`")
    assert group.ask("SENTINEL FAILOVER cart") == refusal
