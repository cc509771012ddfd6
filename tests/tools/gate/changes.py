"""Asks git which files a change consists of."""

import subprocess
from pathlib import Path

from mirror import git


def commit(root: Path, *command: str) -> str | None:
    """The commit that a command of git names, if there is one."""
    found = subprocess.run(["git", *command], cwd=root, capture_output=True, text=True)
    return found.stdout.strip() if found.returncode == 0 else None


def since(root: Path, base: str) -> list[str]:
    """All that differs between the work tree and the commit at which it left the base."""
    tracked = git(root, "diff", "-z", "--name-only", "--no-renames", "--merge-base", base)
    new = git(root, "ls-files", "-z", "--others", "--exclude-standard")
    return [name for name in (tracked + new).split("\0") if name]


def upstream(root: Path) -> str | None:
    """The commit at which the branch has left its upstream branch."""
    return commit(root, "merge-base", "HEAD", "@{upstream}")


def latest_base(root: Path) -> str | None:
    """Where the latest change begins: the first of upstream, HEAD and HEAD's parent that the work tree differs from."""
    bases = [upstream(root), *(commit(root, "rev-parse", "--verify", it) for it in ("HEAD", "HEAD^"))]
    return next((base for base in bases if base and since(root, base)), None)
