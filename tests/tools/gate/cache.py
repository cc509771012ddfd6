"""The cache that all checkouts and the gate share, and the limit of its size."""

import fcntl
import os
import re
import shutil
import sys
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

LIMIT_VARIABLE = "BUILD_CACHE_GIB"
LIMIT_GIB = 30
DAY_S = 24 * 60 * 60


@dataclass
class Unit:
    """The folder of one compilation. Cargo repeats it when the folder is missing."""

    path: Path
    size: int = 0
    used: float = 0

    def goes_last(self) -> bool:
        """Whether it is a dependency in daily use. A build reads those first, so they look older than our own crates,
        but without them everything is compiled again."""
        package = self.path.parent
        is_dependency = package.parent.name == "build" and not package.name.startswith("portolan")
        return is_dependency and self.used > time.time() - DAY_S

    def remove(self) -> None:
        # The fingerprint goes first, so that cargo never takes a part for the whole.
        shutil.rmtree(self.path / "fingerprint", ignore_errors=True)
        shutil.rmtree(self.path)


def folder() -> Path:
    """As in .cargo/config.toml."""
    return Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo") / "portolan"


def limit_bytes() -> int:
    limit = os.environ.get(LIMIT_VARIABLE) or str(LIMIT_GIB)
    if not re.fullmatch("[0-9]{1,6}", limit):
        sys.exit(f"{LIMIT_VARIABLE} is a whole number of GiB, not {limit!r}")
    return int(limit) << 30


def note_next_read(file: Path, status: os.stat_result) -> None:
    """Every build reads the fingerprints of all that it uses. Under `relatime`, Linux records only one read a day,
    unless the file's status has changed since the last one. So this changes the status, and none of the times."""
    os.utime(file, ns=(status.st_atime_ns, status.st_mtime_ns))


def measure(path: Path) -> Unit:
    unit = Unit(path)
    for file in path.rglob("*"):
        if not file.is_dir():
            status = file.lstat()
            unit.size += status.st_size
            unit.used = max(unit.used, status.st_atime, status.st_mtime)
            if file.parent.name == "fingerprint":
                note_next_read(file, status)
    return unit


def units(profile: Path) -> list[Unit]:
    """Cargo keeps each compilation in `build/PACKAGE/HASH`, and the incremental state apart from it."""
    return [measure(path) for path in [*profile.glob("build/*/*/"), *profile.glob("incremental/*/")]]


def remove_former_layout(profile: Path) -> None:
    """Before Rust 1.100, cargo spread a compilation over several folders. It neither reads nor removes them."""
    former = [profile / name for name in (".fingerprint", "deps", "examples")]
    for path in [*former, *profile.glob(f"build/*-{'[0-9a-f]' * 16}")]:
        shutil.rmtree(path, ignore_errors=True)


def trim(build: Path, limit: int) -> None:
    """Beyond the limit, removes what was used longest ago, until a quarter of the limit is free."""
    with ExitStack() as held:
        locks = [*build.glob("*/.cargo-build-lock"), *build.glob("*/*/.cargo-build-lock")]
        for lock in locks:
            try:
                fcntl.flock(held.enter_context(lock.open()), fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                # A build is running. The next command trims.
                return
        for lock in locks:
            remove_former_layout(lock.parent)
        found = [unit for lock in locks for unit in units(lock.parent)]
        before = size = sum(unit.size for unit in found)
        if size <= limit:
            return
        for unit in sorted(found, key=lambda it: (it.goes_last(), it.used)):
            if size <= limit * 3 // 4:
                break
            unit.remove()
            size -= unit.size
        print(f"{build} had {before >> 20} MiB, and has {size >> 20} MiB now")
