"""Prints a CycloneDX bill of materials for files that were built from this checkout: sbom.py DAEMON PLUGIN...

It lists the crates that are linked into them, and leaves out macros and what only builds or tests need.
"""

import hashlib
import json
import re
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

ROOT = Path(__file__).resolve().parents[3]
# The depth, name, version and license in a line of `cargo tree`.
LINE = re.compile(r"(\d+)(\S+) v([^ |]+).*\|(.*)\|")


class Crate(NamedTuple):
    name: str
    version: str
    license: str

    @property
    def reference(self):
        return f"{self.name}@{self.version}"


def dependencies(selection):
    """The direct dependencies of each crate, with the features that a build of this selection has."""
    command = ["cargo", "tree", "--locked", "--edges=normal,no-proc-macro", "--prefix=depth", "--format={p}|{l}|"]
    tree = subprocess.check_output([*command, "--color=never", *selection], cwd=ROOT, text=True)
    graph, path = {}, []
    for depth, *fields in LINE.findall(tree):
        crate = Crate(*fields)
        graph.setdefault(crate, set())
        path[int(depth) :] = [crate]
        if len(path) > 1:
            graph[path[-2]].add(crate)
    return graph


def linked_into(name, graph):
    """The part of a graph that the crate of this name reaches."""
    waiting, reached = [crate for crate in graph if crate.name == name], {}
    while waiting:
        crate = waiting.pop()
        reached[crate] = graph[crate]
        waiting.extend(graph[crate] - reached.keys())
    return reached


def component(crate, file, checksum):
    """A shipped `file` is identified by its own hash, a crate of the registry by the `checksum` of its archive."""
    entry = {
        "bom-ref": crate.reference,
        "type": "application" if file else "library",
        "name": crate.name,
        "version": crate.version,
    }
    if crate.license:
        # Old crates write MIT/Apache-2.0, which is not SPDX.
        entry["licenses"] = [{"expression": re.sub(" */ *", " OR ", crate.license)}]
    if checksum:
        entry["purl"] = f"pkg:cargo/{crate.name}@{quote(crate.version)}"
    digest = hashlib.sha256(file.read_bytes()).hexdigest() if file else checksum
    if digest:
        entry["hashes"] = [{"alg": "SHA-256", "content": digest}]
    return entry


def bill(daemon, *plugin_files):
    plugins = {f"portolan-{file.stem}": file for file in plugin_files}
    # The same selections as in the Makefile.
    graph = linked_into("portolan", dependencies(["--package=portolan"]))
    for crate, needed in dependencies(["--target=wasm32-wasip2", *(f"--package={name}" for name in plugins)]).items():
        graph.setdefault(crate, set()).update(needed)
    main = next(crate for crate in graph if crate.name == "portolan")
    graph[main].update(crate for crate in graph if crate.name in plugins)

    locked = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
    checksums = {(package["name"], package["version"]): package.get("checksum") for package in locked}
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": component(main, daemon, None)},
        "components": [
            component(crate, plugins.get(crate.name), checksums[crate.name, crate.version])
            for crate in sorted(graph.keys() - {main})
        ],
        "dependencies": [
            {"ref": crate.reference, "dependsOn": sorted(needed.reference for needed in graph[crate])}
            for crate in sorted(graph)
        ],
    }


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    print(json.dumps(bill(*map(Path, sys.argv[1:])), indent=2))
