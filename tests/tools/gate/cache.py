"""The cache that all checkouts and the gate share, and the limit of its size."""

import fcntl
import os
import re
import shutil
import sys
import time
from collections import defaultdict
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

LIMIT_VARIABLE = "BUILD_CACHE_GIB"
LIMIT_GIB = 30
DAY_S = 24 * 60 * 60


@dataclass
class Unit:
    """The files of one compilation. Cargo repeats it when they are missing."""

    paths: list[Path] = field(default_factory=list)
    size: int = 0
    used: float = 0

    def goes_last(self) -> bool:
        """Whether it is a dependency in daily use. A build reads those first, so they look older than our own crates,
        but without them everything is compiled again."""
        first = self.paths[0]
        is_dependency = first.parent.name == ".fingerprint" and not first.name.startswith("portolan")
        return is_dependency and self.used > time.time() - DAY_S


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


def units(profile: Path) -> list[Unit]:
    """Cargo ends the names of a compilation's files with one hash. Incremental state has a hash of its own."""
    found: dict[str, Unit] = defaultdict(Unit)
    for part in (".fingerprint", "build", "deps", "examples", "incremental"):
        for path in (profile / part).glob("*"):
            name = re.search(r"-([0-9a-f]{16})(\.|$)", path.name)
            unit = found[name[1] if name else path.name]
            unit.paths.append(path)
            for file in path.rglob("*") if path.is_dir() else [path]:
                if not file.is_dir():
                    status = file.lstat()
                    unit.size += status.st_size
                    unit.used = max(unit.used, status.st_atime, status.st_mtime)
                    if part == ".fingerprint":
                        note_next_read(file, status)
    return list(found.values())


def trim(build: Path, limit: int) -> None:
    """Beyond the limit, removes what was used longest ago, until a quarter of the limit is free."""
    with ExitStack() as held:
        found: list[Unit] = []
        for lock in [*build.glob("*/.cargo*lock"), *build.glob("*/*/.cargo*lock")]:
            try:
                fcntl.flock(held.enter_context(lock.open()), fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                # A build is running. The next command trims.
                return
        for fingerprints in [*build.glob("*/.fingerprint"), *build.glob("*/*/.fingerprint")]:
            found += units(fingerprints.parent)
        before = size = sum(unit.size for unit in found)
        if size <= limit:
            return
        for unit in sorted(found, key=lambda it: (it.goes_last(), it.used)):
            if size <= limit * 3 // 4:
                break
            # Its fingerprint comes first, so that cargo never takes a part for the whole.
            for path in unit.paths:
                shutil.rmtree(path) if path.is_dir() else path.unlink()
            size -= unit.size
        print(f"{build} had {before >> 20} MiB, and has {size >> 20} MiB now")
