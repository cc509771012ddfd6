"""The programs of `make release` on glibc 2.17. `make release-test` gives this file namespaces of its own."""

import platform
import subprocess
from contextlib import ExitStack
from pathlib import Path

import harness
import pytest
from harness import ROOT, Daemon, environment, eventually, free_port
from servers import PowerDns, Web, dig


def run(*command):
    ran = subprocess.run(list(map(str, command)), env=environment(), capture_output=True, text=True)
    if ran.returncode != 0:
        raise OSError(ran.stdout + ran.stderr)
    return ran.stdout.strip()


def emulate(machine):
    """The daemon starts itself as its compiler, so the kernel has to know QEMU. This needs Linux 6.7."""
    assert Path("/proc/self/uid_map").read_text().split()[2] == "1", "run this with `make release-test`"
    run("mount", "--types", "binfmt_misc", "none", "/proc/sys/fs/binfmt_misc")
    Path("/proc/sys/fs/binfmt_misc/register").write_text(Path(f"/usr/lib/binfmt.d/qemu-{machine}.conf").read_text())


@pytest.mark.parametrize("machine", ["x86_64", "aarch64"])
def test_a_name_fails_over_through_a_plugin(machine, tmp_path, monkeypatch):
    (tarball,) = ROOT.glob(f"target/release-files/*-{machine}.tar.gz")
    run("tar", "--extract", "--strip-components=1", "--file", tarball, "--directory", tmp_path)
    program, libraries = tmp_path / "portolan", Path(run(ROOT / "tests/tools/conda.sh", f"glibc-{machine}")) / "lib64"
    run("patchelf", "--set-interpreter", libraries / "ld-2.17.so", "--force-rpath", "--set-rpath", libraries, program)
    if machine != platform.machine():
        emulate(machine)
    run("ip", "link", "set", "lo", "up")
    monkeypatch.setattr(harness, "PORTOLAN", program)

    with ExitStack() as stack:
        keep, port = stack.enter_context, free_port()
        daemon = keep(Daemon(tmp_path, PORTOLAN_SANDBOX_CACHE_DIR=str(tmp_path / "compiled")))
        assert "/libc-2.17.so" in Path(f"/proc/{daemon.process.pid}/maps").read_text()
        server = keep(PowerDns(tmp_path))
        main, _ = [keep(Web(tmp_path, address, port)) for address in ["127.0.0.2", "127.0.0.3"]]
        account = {"plugin": "powerdns", "settings": {"url": server.url}, "hosts": [server.url]}
        account |= {"zones": ["example.org"], "credentials": {"api-key": server.KEY}}
        eventually("the compiler", lambda: daemon.call("PUT", "/api/v1/dns/providers/own", account), seconds=600)
        failover = f"dns failover www.example.org main=127.0.0.2 spare=127.0.0.3 --check-tcp {port}"
        run(program, *failover.split(), "--server", daemon.url)
        eventually("the main server", lambda: dig(server.port, "www.example.org") == "127.0.0.2")
        main.kill()
        eventually("the spare", lambda: dig(server.port, "www.example.org") == "127.0.0.3")
