"""Derives the inputs of a suite, and the distance of each input from the suite.

Files and crates form a graph. A crate leads to its files and to the crates that it depends on. A file of tests leads
to the modules and crates that it imports, and any source file to the files whose paths it spells out. The inputs of a
suite are all files that its subject leads to, and the distance of an input is the length of the shortest way there.
"""

import heapq
import posixpath
import re
from collections.abc import Iterable, Iterator
from fnmatch import translate
from pathlib import Path

import mentions
import workspace
from mirror import sources
from rust_modules import ModuleTree, RustPath
from stages import Stage, Suite
from workspace import Crate

# The lengths of the steps. A crate's own files and a module's submodules are no step away.
IMPORT = 1
# From a file in a subject to the rest of its crate.
REST_OF_CRATE = 2
# From the code that starts the daemon to the daemon's crate, so that a suite's own dependencies are nearer.
DAEMON = 4
# The distance of a suite's `distant` files.
DISTANT = 9

DAEMON_CRATE = "host/portolan"
DAEMON_PROGRAM = re.compile(r'debug/portolan(?=")')
# What crates embed by paths that they compute.
EMBEDDED = {"host/wasm/included": "plugins/*/Cargo.toml", "host/cli/authoring": "examples/plugins"}
# As in tests/pytest.ini.
PYTHON_PATH = "tests/support/python"

# A file, or a crate, which is written as its folder and a slash.
Node = str
Step = tuple[Node, int]


class Graph:
    def __init__(self, root: Path, crates: dict[str, Crate] | None = None) -> None:
        """Asks cargo for the crates unless they are given."""
        self.root = root
        self.crates = workspace.crates(root) if crates is None else crates
        self.files = sources(root)
        self.owners = {name: self.owner(name) for name in self.files}
        self.trees = [
            ModuleTree(target.top, [it for it in self.files if self.owners[it] is crate], self.read)
            for crate in self.crates.values()
            for target in crate.targets
            if target.top in self.owners and (crate.folder == "tests" or "test" in target.kinds)
        ]
        # The crates that are built as plugins, by the names under which tests load them.
        self.components = {
            crate.name.removeprefix("portolan-"): crate
            for crate in self.crates.values()
            if any("cdylib" in target.kinds for target in crate.targets)
        }
        self.known_matches: dict[str, list[str]] = {}
        self.known_steps: dict[Node, list[Step]] = {}

    def inputs(self, suite: Suite) -> dict[str, int]:
        """The distance of each input of a suite."""
        distances = self.walk(node for pattern in suite.subject for node in self.nodes(pattern))
        for pattern, distance in [*named_files(suite, 0), *((it, DISTANT) for it in suite.distant)]:
            for name in self.matching(pattern):
                distances[name] = min(distance, distances.get(name, distance))
        return {name: distances[name] for name in self.files if name in distances}

    def walk(self, starts: Iterable[Node]) -> dict[Node, int]:
        """Dijkstra's algorithm."""
        distances: dict[Node, int] = {}
        waiting = sorted((0, node) for node in starts)
        while waiting:
            distance, node = heapq.heappop(waiting)
            if node not in distances:
                distances[node] = distance
                if node not in self.known_steps:
                    self.known_steps[node] = list(self.steps(node))
                for following, length in self.known_steps[node]:
                    if following not in distances:
                        heapq.heappush(waiting, (distance + length, following))
        return distances

    def read(self, name: str) -> str:
        return (self.root / name).read_text(errors="replace")

    def owner(self, name: str) -> Crate | None:
        while name := posixpath.dirname(name):
            if name in self.crates:
                return self.crates[name]
        return None

    def matching(self, pattern: str) -> list[str]:
        """A pattern names files, or folders with all that is in them."""
        if pattern not in self.known_matches:
            expression = re.compile(f"{translate(pattern)}|{translate(f'{pattern}/*')}")
            self.known_matches[pattern] = list(filter(expression.match, self.files))
        return self.known_matches[pattern]

    def nodes(self, pattern: str) -> list[Node]:
        """The files of a pattern, and the crates whose manifests are among them."""
        names = self.matching(pattern)
        folders = [it.removesuffix("/Cargo.toml") for it in names]
        return [*names, *(f"{it}/" for it in folders if it in self.crates)]

    def steps(self, node: Node) -> Iterator[Step]:
        if node.endswith("/"):
            yield from self.crate_steps(self.crates[node[:-1]])
        elif (self.root / node).is_symlink():
            target = posixpath.join(posixpath.dirname(node), (self.root / node).readlink())
            yield from ((it, 0) for it in self.nodes(posixpath.normpath(target)))
        elif node.endswith(".rs") and (crate := self.owners[node]):
            if trees := [it for it in self.trees if node in it.modules]:
                yield from self.test_steps(node, crate)
                for tree in trees:
                    yield from self.module_steps(node, tree, crate)
            else:
                yield f"{crate.folder}/", REST_OF_CRATE
                # What only the unit tests of a crate read does not reach the users of the crate.
                if not re.search(r"/tests(/|\.rs)", node.removeprefix(crate.folder)):
                    yield from self.mentioned(node, crate.folder)
        elif node.endswith(".py") and node.startswith("tests/"):
            yield from self.python_steps(node)

    def crate_steps(self, crate: Crate) -> Iterator[Step]:
        for name in self.matching(crate.folder):
            if self.owners[name] is crate and not name.startswith(f"{crate.folder}/tests/"):
                yield name, 0
        yield from ((f"{it}/", IMPORT) for it in crate.dependencies if it in self.crates)
        if crate.folder in EMBEDDED:
            yield from ((it, IMPORT) for it in self.nodes(EMBEDDED[crate.folder]))

    def mentioned(self, file: str, crate_folder: str) -> Iterator[Step]:
        for pattern in mentions.paths(file, self.read(file), crate_folder):
            yield from ((it, IMPORT) for it in self.nodes(pattern))

    def test_steps(self, file: str, crate: Crate | None) -> Iterator[Step]:
        """To the files that a test opens, the plugins that it names, and the programs that it starts."""
        source = self.read(file)
        yield from self.mentioned(file, crate.folder if crate else posixpath.dirname(file))
        for word in re.findall(r'"(?:portolan[-_])?([\w-]+)(?:\.wasm)?"', source):
            if component := self.components.get(word.replace("_", "-")):
                yield f"{component.folder}/", REST_OF_CRATE
        if DAEMON_PROGRAM.search(source) and DAEMON_CRATE in self.crates:
            yield f"{DAEMON_CRATE}/", DAEMON
        for target in crate.targets if crate else ():
            if f'"CARGO_BIN_EXE_{target.name}"' in source and "bin" in target.kinds:
                yield from ((it, IMPORT) for it in self.matching(posixpath.dirname(target.top)))

    def module_steps(self, file: str, tree: ModuleTree, crate: Crate) -> Iterator[Step]:
        if file != tree.top:
            yield from ((it, 0) for it in self.matching(file.removesuffix(".rs").removesuffix("/mod")))
        yield from ((it, REST_OF_CRATE) for it in (tree.top, f"{crate.folder}/Cargo.toml"))
        yield from ((it, IMPORT) for it in tree.extensions_of(file))
        for path in tree.paths_in(file):
            inner = tree.absolute(file, path)
            found = self.in_other_crate(path, crate) if inner is None else self.in_tree(inner, tree, crate)
            yield from ((it, IMPORT) for it in found)

    def in_tree(self, path: RustPath, tree: ModuleTree, crate: Crate) -> list[Node]:
        found = tree.resolve(path)
        return found if isinstance(found, list) else self.in_other_crate(found, crate)

    def in_other_crate(self, path: RustPath, user: Crate) -> list[Node]:
        """The harness counts module by module. Any other crate counts as a whole."""
        crate = self.crates.get(user.importable.get(path[0], ""))
        if crate is None:
            return []
        libraries = [target.top for target in crate.targets if "lib" in target.kinds]
        tree = next((it for it in self.trees if it.top in libraries), None)
        return [tree.top, *self.in_tree(path[1:], tree, crate)] if tree else [f"{crate.folder}/"]

    def python_steps(self, file: str) -> Iterator[Step]:
        yield from self.test_steps(file, None)
        for module in mentions.python_imports(self.read(file)):
            for folder in (posixpath.dirname(file), PYTHON_PATH):
                path = posixpath.normpath(f"{folder}/{module}")
                yield from ((it, IMPORT) for it in (f"{path}.py", f"{path}/__init__.py") if it in self.owners)


def named_files(stage: Stage, distance: int) -> Iterator[tuple[str, int]]:
    """The patterns that a stage names, and those of the stages that it needs, each one step further away."""
    yield from ((pattern, distance) for pattern in stage.files)
    for need in stage.needs:
        yield from named_files(need, distance + IMPORT)
