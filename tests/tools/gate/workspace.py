"""The crates of the workspace and their dependencies on one another, as cargo reports them."""

import json
import subprocess
import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Target:
    """A library or a program of a crate."""

    name: str
    # Such as "lib", "cdylib", "bin" or "test".
    kinds: tuple[str, ...]
    # The file of its top module. All paths are relative to the top of the checkout.
    top: str


@dataclass(frozen=True)
class Crate:
    name: str
    folder: str
    targets: tuple[Target, ...]
    # The folders of the crates of ours that are needed to build it. Dev-dependencies are not among them.
    dependencies: frozenset[str]
    # The folders of all crates of ours that its code or its tests can import, by their names in Rust.
    importable: dict[str, str]


def patched(root: Path, ours: dict[str, str]) -> dict[str, set[str]]:
    """For each crate of other people, the folders of the crates of ours that `[patch]` has put beneath it.

    Only the lock file shows this without a download of all dependencies.
    """
    lock = root / "Cargo.lock"
    theirs = [it for it in tomllib.loads(lock.read_text())["package"] if "source" in it] if lock.exists() else []
    users: dict[str, set[str]] = {}
    for package in theirs:
        for dependency in package.get("dependencies", []):
            users.setdefault(dependency.split()[0], set()).add(package["name"])
    found: dict[str, set[str]] = {}
    waiting = [(name, folder) for name, folder in ours.items() if name in users]
    while waiting:
        name, folder = waiting.pop()
        if folder not in found.setdefault(name, set()):
            found[name].add(folder)
            waiting += [(user, folder) for user in users.get(name, ())]
    return found


def crates(root: Path) -> dict[str, Crate]:
    """By their folders."""
    listed = subprocess.run(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=root, stdout=subprocess.PIPE)
    if listed.returncode:
        sys.exit("cargo cannot read the workspace; its error is above")
    metadata = json.loads(listed.stdout)

    def relative(path: str | Path) -> str:
        return str(Path(path).relative_to(metadata["workspace_root"]))

    folders = {it["name"]: relative(Path(it["manifest_path"]).parent) for it in metadata["packages"]}
    beneath = patched(root, folders)
    found = {}
    for package in metadata["packages"]:
        name, folder = package["name"], folders[package["name"]]
        needed, importable = set(), {name.replace("-", "_"): folder}
        for it in package["dependencies"]:
            if "path" in it:
                importable[(it["rename"] or it["name"]).replace("-", "_")] = relative(it["path"])
            if it["kind"] != "dev":
                needed |= {relative(it["path"])} if "path" in it else beneath.get(it["name"], set())
        targets = tuple(Target(it["name"], tuple(it["kind"]), relative(it["src_path"])) for it in package["targets"])
        found[folder] = Crate(name, folder, targets, frozenset(needed), importable)
    return found
