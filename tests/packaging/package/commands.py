"""Running programs, on this machine and in the namespaces of another process."""

import subprocess
import tomllib
from pathlib import Path

from harness import ROOT, environment

PACKAGE = ROOT / "host/portolan/package"
PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]


def run(*command, stdin="", **variables):
    """The output of a command. A failure raises `OSError`, which `eventually` takes for "not yet"."""
    words = [str(word) for word in command]
    result = subprocess.run(
        words, env=environment(**variables), input=stdin, capture_output=True, text=True, timeout=600
    )
    if result.returncode != 0:
        raise OSError(f"{' '.join(words)}: exit code {result.returncode}\n{result.stdout}{result.stderr}")
    return result.stdout.strip()


def conda(program):
    """The path of a program of conda-forge, which is installed if it is missing."""
    return Path(run(ROOT / "tests/tools/conda.sh", program))


def curl(pid, *arguments):
    """A request from the network of a process."""
    options = ["--silent", "--show-error", "--fail-with-body", "--noproxy", "*", "--max-time", 90]
    return run("nsenter", "--target", pid, "--net", "curl", *options, *arguments)


def status(pid):
    """What the kernel says about a process."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return {name: value.split() for name, value in (line.split(":", 1) for line in lines)}


def child(parent, name):
    """The id of a child with this name, or nothing."""
    found = subprocess.run(["pgrep", "--parent", str(parent), "--exact", name], capture_output=True, text=True).stdout
    return int(found.split()[0]) if found else None
