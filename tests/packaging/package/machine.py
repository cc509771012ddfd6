"""A minimal Debian, booted with its own systemd in namespaces. What it writes ends with it."""

import json
import os
import platform
import tempfile
from contextlib import contextmanager
from pathlib import Path

from commands import PATH, child, curl, run
from harness import Process, eventually

# The guest sees only a control group of its own, and systemd-nspawn leaves nothing in this machine's /run.
ENTER = 'echo $$ >"$0/cgroup.procs" && exec unshare --mount-proc --cgroup --pid --kill-child "$@"'
BOOT = """
mount -t tmpfs none /run
mount -t tmpfs none /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
mkdir /run/changes /run/work /run/guest
mount -t overlay none -o "lowerdir=$0,upperdir=/run/changes,workdir=/run/work" /run/guest
exec systemd-nspawn --boot --directory=/run/guest --bind-ro="$1:/packages" --private-network \
    --register=no --keep-unit --link-journal=no --console=read-only
"""


def bootstrap(root):
    """Installs this machine's release into `root`, from this machine's sources of packages."""
    apt = Path("/etc/apt")
    patterns = ["sources.list", "sources.list.d/debian.sources", "sources.list.d/ubuntu.sources"]
    sources = [file for pattern in patterns for file in apt.glob(pattern)]
    release = platform.freedesktop_os_release()["VERSION_CODENAME"]
    options = ["--variant=essential", "--include=systemd,ca-certificates,rpm", "--dpkgopt=force-unsafe-io"]
    run("unshare", "--mount", "mmdebstrap", *options, release, root, *sources)


@contextmanager
def control_group():
    """A new control group below that of this process."""
    mount = run("findmnt", "--noheadings", "--first-only", "--types=cgroup2", "--output=TARGET")
    own = Path("/proc/self/cgroup").read_text().split("0::")[-1].strip()
    group = Path(tempfile.mkdtemp(prefix="portolan-test-", dir=mount + own))
    group.chmod(0o755)
    try:
        yield group
    finally:
        (group / "cgroup.kill").write_text("1")
        eventually("the guest to end", lambda: "populated 0" in (group / "cgroup.events").read_text())
        for folder, _, _ in os.walk(group, topdown=False):
            os.rmdir(folder)


@contextmanager
def booted(root, packages, log):
    with control_group() as group, Process(["sh", "-c", ENTER, group, "sh", "-ec", BOOT, root, packages], log) as boot:

        def init():
            assert boot.process.poll() is None, log.read_text()
            nspawn = child(boot.process.pid, "systemd-nspawn")
            return nspawn and child(nspawn, "systemd")

        machine = Machine(eventually("systemd", init))
        eventually("the boot", lambda: machine.shell("systemctl is-active multi-user.target"))
        try:
            yield machine
        finally:
            # Shown if the test has failed.
            print(machine.shell("journalctl --unit portolan --no-pager"))


class Machine:
    def __init__(self, pid):
        self.pid = pid

    def shell(self, script):
        return run("nsenter", "--target", self.pid, "--all", "env", "-i", f"PATH={PATH}", "sh", "-ec", script)

    def unit(self, name):
        """A property of the service."""
        return self.shell(f"systemctl show portolan --value --property {name}")

    def call(self, method, path, body=None):
        data = [] if body is None else ["--json", json.dumps(body)]
        return curl(self.pid, "--request", method, *data, f"http://127.0.0.1:8420{path}")

    def dig(self, port, name):
        return run("nsenter", "--target", self.pid, "--net", "dig", "@127.0.0.1", "-p", port, "+short", name)
