"""The first hour with a large zone, against a real PowerDNS."""

import shutil
import sqlite3
from contextlib import closing

from browsing import card, create, fill, follow, press, row, succeeded
from harness import PLUGINS, ROOT, Daemon, eventually, free_port
from playwright.sync_api import expect
from servers import DNS, PowerDns, Web, output

CT, CU = "198.51.100.0/24", "203.0.113.0/24"


def test_a_large_zone_is_adopted_changed_reverted_and_steered(tmp_path, keep, visit):
    server = keep(PowerDns(tmp_path, "--enable-lua-records", "--edns-subnet-processing", "--cache-ttl=0"))
    database = keep(closing(sqlite3.connect(tmp_path / "pdns.db")))
    database.executescript((ROOT / "tests/support/harness/large_zone.sql").read_text())

    def written():
        return sorted(name for (name,) in database.execute("SELECT DISTINCT name FROM written").fetchall())

    def answers(label, address):
        query = ["dig", "@127.0.0.1", "-p", server.port, "+short", f"+subnet={CT}", f"{label}.example.org"]
        eventually(f"{address} for {label}", lambda: output(*query) == address)

    (tmp_path / "plugins").mkdir()
    shutil.copy(PLUGINS / "powerdns.wasm", tmp_path / "plugins")
    daemon = keep(Daemon(tmp_path / "daemon", "--plugins", tmp_path / "plugins"))
    eventually("the plugin", lambda: daemon.call("GET", "/api/v1/plugins/powerdns")["state"] == "ready", seconds=180)

    page = visit(daemon, "/ui/dns/new-provider?plugin=powerdns")
    fill(page, {"Name": "office", "url": server.url, "api-key": server.KEY})
    page.get_by_text("More settings").click()
    page.locator('[name="text:settings/lines/0/key"]').fill("CT")
    page.locator('[name="list:settings/lines/0/value"]').fill(CT)
    press(page.get_by_role("group", name="lines", exact=True), "Add a row")
    page.locator('[name="text:settings/lines/1/key"]').fill("CU")
    page.locator('[name="list:settings/lines/1/value"]').fill(CU)
    # The first press shows the host that is to be granted.
    press(page, "Create")
    create(page, {})
    page.goto("/ui/dns/provider?name=office")
    follow(page, "Zones of the account")
    follow(row(page, "example.org"), "Records at the provider")
    expect(row(page, "h1.example.org A CT")).to_contain_text("Unmanaged")
    press(page, "Adopt all")
    expect(card(page, "What would be adopted")).to_contain_text("20001")
    press(page, "Adopt them")
    expect(card(page, "Proposed services")).to_contain_text("6667")
    expect(row(page, "h1.example.org A CT").locator(".badge")).to_have_text("Managed")

    def is_settled():
        zones = daemon.call("GET", f"{DNS}/status")["zones"]
        return [(it["state"], it["unmanaged"]) for it in zones] == [("in-sync", 0)]

    eventually("a round that has seen all of them", is_settled)
    assert written() == []

    follow(page, "← example.org")
    fill(page, {"Name or value": "10.1.16.146"})
    press(page, "Filter")
    follow(page, "h4242.example.org")
    page.locator('[name="text:values/0/content"]').fill("10.9.9.9")
    press(page, "Save")
    succeeded(page)
    answers("h4242", "10.9.9.9")
    follow(page, "Undo")
    press(page, "Revert")
    succeeded(page)
    answers("h4242", "10.1.16.146")

    port = free_port()
    telecom, _, _ = [keep(Web(tmp_path, f"127.0.0.{host}", port)) for host in (2, 3, 4)]
    fill(page, {"Name or value": "127.0.0.2"})
    press(page, "Filter")
    follow(page, "www.example.org")
    follow(page, "Turn into a service")
    expect(card(page, "Changes at the provider")).to_contain_text("Nothing changes")
    create(page, {"Name": "web", "Port": port, "Code of the site at 127.0.0.2": "sh"})
    expect(row(page, "CT ipv4").locator('td[data-key="sh"]')).to_have_text("serves")
    web = f"{DNS}/services/web"
    eventually("the first verdicts", lambda: str(daemon.call("GET", web)["health"]).count("'up'") == 3)
    answers("www", "127.0.0.2")
    assert written() == ["h4242.example.org"]

    telecom.kill()
    answers("www", "127.0.0.3")
    assert written() == ["h4242.example.org", "www.example.org"]
