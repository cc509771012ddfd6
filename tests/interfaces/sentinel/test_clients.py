"""Real clients, configured as for Sentinel, with TLS and a token."""

from contextlib import ExitStack
from pathlib import Path

from harness import ROOT, Process, eventually
from servers import ReplicaSet, paused

HERE = Path(__file__).parent
PYTHON = [ROOT / "target/sentinel-venv/bin/python", HERE / "writer.py"]
NODE = ["node", HERE / "writer.cjs"]
# Both names of the replica set, each with a client that asks and one that subscribes.
CLIENTS = {
    "redis-py": (PYTHON, "jobs"),
    "valkey-py": (PYTHON, "shop/jobs"),
    "ioredis": (NODE, "shop/jobs"),
    "node-redis": (NODE, "jobs"),
}


class Writer(Process):
    def __init__(self, group, library):
        self.library = library
        program, name = CLIENTS[library]
        command = [*program, library, name, group.members[0].ca, *(member.port for member in group.members)]
        modules = str(ROOT / "target/sentinel-tools/node_modules")
        super().__init__(command, group.new_folder(library) / "log", TOKEN=group.token, NODE_PATH=modules)

    def acknowledged(self):
        output = self.log.read_text()
        assert self.process.poll() is None, output
        return set(filter(str.isdigit, output.split("\n")[:-1]))

    def stored(self, node):
        return set(node(f"LRANGE {self.library} 0 -1"))

    def await_write(self, node):
        before = self.stored(node)
        eventually(f"a write in {self.log}", lambda: self.acknowledged() & (self.stored(node) - before))


def test_clients_write_through_a_manual_failover_a_hang_and_a_kill(group):
    with ReplicaSet(group, "shop/jobs", 3) as jobs, ExitStack() as stack:
        writers = [stack.enter_context(Writer(group, library)) for library in CLIENTS]

        def all_write_to(master):
            eventually("the promotion", lambda: master("ROLE")[0] == "master")
            for writer in writers:
                writer.await_write(master)
            return master

        def await_calm(master):
            jobs.await_readers(set(jobs.nodes) - {master})
            # ioredis subscribes at each member, and node-redis at one.
            eventually("subscriptions", lambda: sum(it.metric("subscribers") for it in group.members) >= 4)

        first = all_write_to(jobs.nodes[0])
        await_calm(first)
        jobs.fail_over()
        second = all_write_to(jobs.successor_of(first))
        for writer in writers:
            assert writer.acknowledged() <= writer.stored(second), writer.library

        await_calm(second)
        with paused(second):
            third = all_write_to(jobs.successor_of(second))
            assert second.address not in jobs.readers()

        await_calm(third)
        assert second("ROLE")[0] == "slave"
        third.kill()
        all_write_to(jobs.successor_of(third))
