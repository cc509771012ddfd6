"""The packages from installation to removal, under a real systemd."""

import re
import shutil

import pytest
from commands import child, status
from harness import eventually
from machine import booted, bootstrap

CONFIG = "/etc/portolan/portolan.toml"
IMPATIENT = "[Service]\nWatchdogSec=5\nWatchdogSignal=KILL\nRestartSec=0\n"
CAP_NET_BIND_SERVICE = 1 << 10


@pytest.fixture(scope="module")
def debian(tmp_path_factory):
    root = tmp_path_factory.mktemp("debian") / "root"
    bootstrap(root)
    yield root
    shutil.rmtree(root)


@pytest.fixture
def machine(debian, packages, upgrades, tmp_path):
    """It has the two revisions in /packages/1 and /packages/2."""
    with booted(debian, packages.parent, tmp_path / "console") as machine:
        yield machine


def start_and_write(machine):
    assert machine.shell("ls /var/lib/portolan") == "", "the installation has founded a group"
    assert machine.shell("stat -c '%a %U:%G' /etc/portolan") == "750 root:portolan"
    assert machine.shell("stat -c '%a %U' /var/lib/portolan") == "700 portolan"
    machine.shell("systemctl enable --now portolan")
    # Without a retry: systemd has waited until the daemon listens.
    machine.call("GET", "/healthz")
    eventually("the daemon", lambda: machine.call("GET", "/readyz"))
    machine.call("POST", "/write", {"Put": {"key": "greeting", "value": "hello"}})
    machine.shell("portolan dns provider set here --plugin local --zone hello.test")
    machine.shell("echo 'www 60 A 192.0.2.1' | portolan dns zone import hello.test -")
    eventually("the record", lambda: machine.dig(8453, "www.hello.test") == "192.0.2.1")


def check_confinement(machine):
    daemon = status(child(machine.pid, "portolan"))
    assert set(daemon["Uid"]) == {machine.shell("id -u portolan")}
    assert int(daemon["CapBnd"][0], 16) == CAP_NET_BIND_SERVICE
    assert daemon["NoNewPrivs"] == ["1"]
    assert int(daemon["Seccomp_filters"][0]) > int(status(machine.pid)["Seccomp_filters"][0])
    with pytest.raises(OSError, match="Read-only file system"):
        machine.shell(f"nsenter --target {machine.unit('MainPID')} --mount touch /var/lib/elsewhere")


def run_a_plugin(machine):
    """The plugin is compiled, runs, and gets an answer to its request: from the daemon, the only server here."""
    url = "http://127.0.0.1:8420"
    binding = {"plugin": "powerdns", "settings": {"url": url}, "credentials": {"api-key": "not-needed"}}
    binding |= {"hosts": [url], "zones": ["other.test"]}
    # On a busy machine, the compiler takes longer than the first request waits.
    eventually("the binding", lambda: machine.call("PUT", "/api/v1/dns/providers/other", binding), seconds=300)
    machine.shell("echo 'www 60 A 192.0.2.1' | portolan dns zone import other.test -")
    answered = 'portolan_plugin_http_requests_total{outcome="ok",plugin="powerdns"}'
    eventually("its request", lambda: answered in machine.call("GET", "/metrics"))


def edit_and_upgrade(machine, command):
    machine.shell(f"sed -i s/:8453/:53/ {CONFIG}")
    assert machine.unit("NRestarts") == "0"
    machine.shell(command)
    # Only a restarted daemon with the edited configuration, its data and its capability answers this.
    eventually("the record on port 53", lambda: machine.dig(53, "www.hello.test") == "192.0.2.1")
    assert eventually("the key", lambda: machine.call("POST", "/read", "greeting")) == '{"OK":"hello"}'
    assert machine.unit("UnitFileState") == "enabled"


def check_that_only_data_is_left(machine):
    assert child(machine.pid, "portolan") is None
    assert machine.shell("find /usr /etc/systemd -name '*portolan*'") == ""
    machine.shell("test -s /var/lib/portolan/cluster.key")


def test_the_deb_is_installed_runs_confined_and_is_upgraded_and_purged(machine):
    assert "systemctl enable --now portolan" in machine.shell("dpkg --install /packages/1/*.deb")
    start_and_write(machine)
    check_confinement(machine)
    run_a_plugin(machine)
    eventually("a backup", lambda: machine.shell("portolan backup --verify /var/backups/portolan/*"))

    edit_and_upgrade(machine, "dpkg --install /packages/2/*.deb")

    machine.shell(f"dpkg --remove portolan; grep :53 {CONFIG}")
    assert "/var/lib/portolan is kept" in machine.shell("dpkg --purge portolan; test ! -e /etc/portolan")
    check_that_only_data_is_left(machine)


def test_the_rpm_is_installed_upgraded_and_erased(machine):
    # On Debian, rpm does not know what dpkg has installed.
    rpm = "rpm --dbpath /var/lib/rpm"
    machine.shell(f"{rpm} --install --nodeps /packages/1/*.rpm; {rpm} --verify --nodeps portolan")
    start_and_write(machine)

    edit_and_upgrade(machine, f"{rpm} --upgrade --nodeps /packages/2/*.rpm")

    machine.shell(f"{rpm} --erase portolan; grep :53 {CONFIG}.rpmsave")
    check_that_only_data_is_left(machine)


def test_systemd_supervises_a_member_that_speaks_tls(machine):
    machine.shell("dpkg --install /packages/1/*.deb")
    machine.shell(f"""sed -i 's/^listen = .*8420"/listen = "0.0.0.0:8420"\\nadvertise = "127.0.0.1:8420"/' {CONFIG}""")
    exports = machine.shell(f"runuser -u portolan -- portolan init --config {CONFIG}")
    drop_ins = "/etc/systemd/system/portolan.service.d"
    machine.shell(f"mkdir {drop_ins}; printf '{IMPATIENT}' >{drop_ins}/impatient.conf")
    machine.shell("systemctl daemon-reload; systemctl start portolan")
    eventually("the first token", lambda: machine.shell(f"{exports}\nportolan member invite"))
    assert machine.unit("StatusText")
    eventually("a line with fields", lambda: machine.shell("journalctl --quiet _COMM=portolan _TRANSPORT=journal"))

    # A daemon that runs feeds the watchdog, and one that stands still is replaced.
    fed = machine.unit("WatchdogTimestampMonotonic")
    eventually("the watchdog to be fed", lambda: machine.unit("WatchdogTimestampMonotonic") != fed)
    frozen = machine.unit("MainPID")
    machine.shell(f"kill -STOP {frozen}")
    eventually("another daemon", lambda: machine.unit("MainPID") not in ["0", frozen])
    eventually("its start", lambda: machine.shell("systemctl is-active portolan"))

    machine.shell(f"echo 'misspelt = 1' >>{CONFIG}; ! systemctl restart portolan")
    assert (machine.unit("ExecMainStatus"), machine.unit("SubState")) == ("2", "failed"), "no restart helps"
    eventually("the reason", lambda: re.search("no option .*misspelt", machine.shell("journalctl --unit portolan")))
