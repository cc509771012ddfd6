"""The cache's copy of a checkout.

Cargo goes by the times of files, and in a fresh clone all are new. In the copy a file is only written when its content
differs, so only what has changed is compiled. The checkout may be edited while a command runs there.
"""

import fcntl
import os
import shutil
import subprocess
from pathlib import Path


def git(root: Path, *arguments: str) -> str:
    return subprocess.run(["git", *arguments], cwd=root, check=True, stdout=subprocess.PIPE, text=True).stdout


def sources(root: Path) -> list[str]:
    """The files and links of a work tree that git does not ignore, committed or not."""
    names = set(git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0"))
    return sorted(name for name in names if (root / name).is_file() or (root / name).is_symlink())


def content(file: Path) -> bytes:
    """With its kind: a link, a program or any other file."""
    if file.is_symlink():
        return b"link\n" + os.fsencode(os.readlink(file))
    return (b"program\n" if file.stat().st_mode & 0o100 else b"file\n") + file.read_bytes()


def sync(checkout: Path, copy: Path) -> None:
    copy.mkdir(parents=True, exist_ok=True)
    if not (copy / ".git").exists():
        git(copy, "init", "--quiet")
    wanted, present = sources(checkout), set(sources(copy))
    for name in present.difference(wanted):
        (copy / name).unlink()
        for folder in Path(name).parents[:-1]:
            if not any((copy / folder).iterdir()):
                (copy / folder).rmdir()
    for name in wanted:
        source, target = checkout / name, copy / name
        if name not in present or content(source) != content(target):
            # What a build has left there was not listed.
            if target.is_dir() and not target.is_symlink():
                shutil.rmtree(target)
            target.parent.mkdir(parents=True, exist_ok=True)
            target.unlink(missing_ok=True)
            shutil.copy(source, target, follow_symlinks=False)

    # The program names its commit, and is linked again whenever this file is written.
    head = git(checkout, "rev-parse", "HEAD")
    if (copy / ".git/HEAD").read_text() != head:
        git(copy, "fetch", "--quiet", "--update-shallow", str(checkout), "HEAD")
        git(copy, "update-ref", "--no-deref", "HEAD", head.strip())
        git(copy, "read-tree", "HEAD")


def run(checkout: Path, copy: Path, command: list[str]) -> int:
    copy.parent.mkdir(parents=True, exist_ok=True)
    with copy.with_suffix(".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print(f"waiting for the gate that is running in {copy}", flush=True)
            fcntl.flock(lock, fcntl.LOCK_EX)
        sync(checkout, copy)
        print(f"in {copy}: {' '.join(command)}", flush=True)
        return subprocess.run(command, cwd=copy, env=os.environ | {"PWD": str(copy)}).returncode
