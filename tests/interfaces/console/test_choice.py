"""A service's own choice of sites."""

import subprocess

from browsing import confirm, fill, inspect, press, row, succeeded
from harness import PORTOLAN, Daemon, eventually, free_port
from playwright.sync_api import expect
from servers import DNS, dig

SITES = {"bj": "192.0.2.1", "sh": "192.0.2.2", "sorry": "192.0.2.3"}


def test_lines_wait_for_their_fail_back_in_the_console_and_on_the_command_line(tmp_path, keep, visit):
    dns = free_port()
    daemon = keep(Daemon(tmp_path, "--dns-listen", f"127.0.0.1:{dns}"))

    def portolan(line):
        command = [PORTOLAN, *line.split(), "--server", daemon.url]
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout

    def gets(site):
        eventually(site, lambda: dig(dns, "www.lines.test") == SITES[site])

    portolan("dns provider set own --plugin local --zone lines.test")
    for code, address in SITES.items():
        portolan(f"site set {code} --line CT --ipv4 {address}")
    portolan("dns service set shop --zone lines.test --record www --ttl 5")
    page = visit(daemon, "/ui/dns/edit-service?name=shop")
    page.get_by_text("Choice of sites").click()
    fill(page, {"A line is served by": "primary", "Primary site": "sh", "Spares": "bj"})
    fill(page, {"Fail-back": "manual", "Last resort": "sorry"})
    press(page, "Save")
    succeeded(page)
    assert daemon.call("GET", f"{DNS}/services/shop")["ttl"] == 5
    gets("sh")

    portolan("site drain sh")
    gets("bj")
    portolan("site resume sh")
    expect(row(page, "default ipv4")).to_contain_text("Waits for its fail-back to sh")
    inspect(page, "fail-back")
    confirm(row(page, "default ipv4"), "Fail back")
    gets("sh")
    assert "CT bj (waits for fail-back), default sh" in portolan("dns service list")
    assert portolan("dns service fail-back shop") == "shop: CT is released to sh\n"

    for code in ["sh", "bj"]:
        portolan(f"site force {code} down")
    gets("sorry")
    expect(page.locator(".notice.bad")).to_contain_text("its last resort")
