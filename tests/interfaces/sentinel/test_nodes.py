"""The port shows what the nodes report, under Valkey's names too."""

from harness import eventually
from servers import ReplicaSet
from wire import OK, Null, as_dict


def test_a_replica_shows_its_offset_and_priority_and_may_hide(group):
    with ReplicaSet(group, "shop/reports", 3) as reports:
        master, shown, hidden = reports.nodes
        assert shown("CONFIG SET replica-priority 7") == OK
        assert hidden("CONFIG SET replica-announced no") == OK
        assert master(f"SET key {'x' * 1000}") == OK
        for member in group.members:

            def is_reported(member=member):
                replicas = [as_dict(it) for it in group.ask("SENTINEL REPLICAS reports", member)]
                found = [(it["name"], it["slave-priority"], int(it["slave-repl-offset"]) > 1000) for it in replicas]
                return found == [(shown.address, "7", True)]

            eventually("the reports", is_reported)


def test_a_master_that_cannot_save_is_down_for_clients(group):
    with ReplicaSet(group, "shop/full", 1) as full:
        [master] = full.nodes

        def flags():
            return as_dict(group.ask("SENTINEL MASTER full"))["flags"].split(",")

        in_the_way = master.log.parent / "dump.rdb"
        in_the_way.mkdir()
        master("BGSAVE")
        eventually("s_down", lambda: "s_down" in flags())
        in_the_way.rmdir()
        assert master("SAVE") == OK
        eventually("its recovery", lambda: flags() == ["master"])


def test_valkeys_spellings_get_the_same_replies(group):
    with ReplicaSet(group, "shop/words", 1), group.connect() as client:
        for theirs in ["PRIMARY words", "PRIMARIES", "GET-PRIMARY-ADDR-BY-NAME words"]:
            ours = theirs.replace("PRIMARIES", "MASTERS").replace("PRIMARY", "MASTER")
            reply = client(f"SENTINEL {theirs}")
            assert isinstance(reply, list) and reply and reply == client(f"SENTINEL {ours}")


def test_command_lists_what_the_port_takes(group):
    with group.connect() as client:
        commands = client("COMMAND")
        assert [it[0] for it in commands] == client("COMMAND LIST")
        assert len(commands) == client("COMMAND COUNT")
        [sentinel, unknown] = client("COMMAND INFO SENTINEL set")
        assert (sentinel[:2], len(sentinel), unknown) == (["sentinel", -2], 10, Null("$"))
    for name, *_ in commands:
        with group.connect() as client:
            assert "unknown command" not in str(client(name))
