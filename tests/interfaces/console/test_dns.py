"""Lines, zones and providers."""

from browsing import card, confirm, create, fill, follow, inspect, press, row, send, succeeded
from harness import Daemon, eventually, free_port
from playwright.sync_api import expect
from servers import DNS, Web, dig


def cell(page, line, site):
    return row(page, f"{line} ipv4").locator(f'td[data-key="{site}"]')


def test_a_newcomer_gets_from_an_empty_daemon_to_a_line_that_moves(tmp_path, keep, visit):
    dns, web = free_port(), free_port()
    first, _ = [keep(Web(tmp_path, address, web)) for address in ["127.0.0.2", "127.0.0.3"]]
    page = visit(keep(Daemon(tmp_path, "--dns-listen", f"127.0.0.1:{dns}")), "/ui")
    inspect(page, "first-steps")

    steps = card(page, "What to do next")
    follow(steps, "Add a provider")
    create(page, {"Zones": "lines.test"})
    for step, code, address in [("Add a site", "sh", "127.0.0.2"), ("Add a second site", "bj", "127.0.0.3")]:
        follow(steps, step)
        create(page, {"Code": code, "IPv4": address, "Check by": "tcp", "Port": web})
    follow(steps, "Add a service")
    create(page, {"Name": "shop"})
    expect(cell(page, "default", "sh")).to_have_text("serves")
    eventually("the first site", lambda: dig(dns, "www.lines.test") == "127.0.0.2")

    first.kill()
    expect(cell(page, "default", "bj")).to_have_text("stands in")
    expect(row(page, "default ipv4")).to_contain_text("sh is down")
    eventually("the second site", lambda: dig(dns, "www.lines.test") == "127.0.0.3")


def test_one_form_makes_a_name_fail_over(tmp_path, keep, visit):
    dns, web = free_port(), free_port()
    first, _ = [keep(Web(tmp_path, address, web)) for address in ["127.0.0.2", "127.0.0.3"]]
    page = visit(keep(Daemon(tmp_path, "--dns-listen", f"127.0.0.1:{dns}")), "/ui")
    follow(card(page, "What to do next"), "Fail a name over")
    fill(page, {"Domain name": "www.one.test", "Check by": "tcp", "Port": web})
    for number, address in [(1, "127.0.0.2"), (2, "127.0.0.3")]:
        fill(page.get_by_role("group", name=f"first {number}"), {"Address": address})
    press(page, "Create")
    expect(page.locator("main")).to_contain_text("Answers for www.one.test")
    expect(page.locator("main")).to_contain_text("ip-127-0-0-3")
    eventually("the first server", lambda: dig(dns, "www.one.test") == "127.0.0.2")
    first.kill()
    eventually("the second server", lambda: dig(dns, "www.one.test") == "127.0.0.3")


def test_each_member_tells_what_it_sees(world, visit):
    checks = card(visit(world, "/ui/dns"), "Health from each member")
    for site, state in [("sh", "up"), ("gz", "down")]:
        expect(checks.locator("tr", has_text=f"the site {site}").locator(".badge")).to_have_text([state] * 3)


def test_a_site_is_drained_resumed_and_forced(world, visit):
    page = visit(world, "/ui/")
    press(row(page, "sh"), "Drain")
    inspect(page, "confirm")
    follow(page, "Go back")
    assert world.call("GET", f"{DNS}/sites/sh")["state"] != "draining"
    confirm(row(page, "sh"), "Drain")
    follow(page, "Services")
    follow(page, "Steering")
    expect(cell(page, "CT", "bj")).to_have_text("stands in")
    press(row(page, "sh"), "Resume")
    expect(cell(page, "CT", "sh")).to_have_text("serves")
    follow(page, "gz")
    confirm(page, "Force up")
    assert world.call("GET", f"{DNS}/sites/gz")["intent"] == "forced-up"
    press(page, "Resume")


def test_a_plan_is_a_diff_that_can_be_applied(world, visit):
    page = visit(world, "/ui/dns/zone?zone=example.org")
    follow(page, "Plan")
    expect(card(page, "Plan")).to_be_visible()

    def shows_the_drift():
        # A round that an earlier change has caused may still repair it.
        world.powerdns.set("mail.example.org", "203.0.113.9")
        page.reload()
        return card(page, "Plan").locator("del, ins").all_inner_texts()

    removed, added = eventually("the diff", shows_the_drift)
    assert removed.endswith("203.0.113.9") and added.endswith("192.0.2.25")
    press(page, "Apply now")
    eventually("the repair", lambda: dig(world.powerdns.port, "mail.example.org") == "192.0.2.25")


def test_a_new_zone_gets_its_first_record(world, visit):
    page = visit(world, "/ui/dns/provider?name=embedded")
    send(page, "Add a zone", {"Zone": "new.test"})
    assert world.call("GET", f"{DNS}/providers/embedded")["zones"] == ["example.com", "new.test"]
    follow(page, "Zones")
    follow(page, "new.test")
    expect(card(page, "Desired records")).to_contain_text("None yet")
    assert page.locator("[data-error]").all_inner_texts() == []
    follow(page, "Add a record set")
    create(page, {"Name": "@", "Type": "MX", "Value": "10 mail.example.org."})
    expect(card(page, "Desired records").locator("tbody")).to_contain_text("10 mail.example.org")
    confirm(card(page, "Desired records"), "Delete")
    expect(card(page, "Desired records")).to_contain_text("Nothing matches")


def test_a_provider_is_granted_the_host_of_its_url_after_that_was_shown(world, visit):
    server = world.powerdns
    page = visit(world, "/ui/dns/zones", java_script_enabled=False)
    follow(page, "Add a provider")
    follow(page, "PowerDNS")
    expect(card(page, "PowerDNS")).to_be_visible()
    fill(page, {"Name": "second", "api-key": server.KEY, "url": f"{server.url}/", "Zones": "no..zone"})
    press(page, "Create")
    expect(page.get_by_role("alert").locator("code")).to_have_text(server.url)
    assert "second" not in str(world.call("GET", f"{DNS}/providers"))
    press(page, "Create")
    expect(page.locator("[aria-invalid]")).to_have_value("no..zone")
    assert server.KEY not in page.content()
    create(page, {"Zones": "example.net"})
    assert world.call("GET", f"{DNS}/providers/second")["hosts"] == [server.url]
    follow(page, "second")
    press(page, "Check the account")
    expect(card(page, "Zones of the account")).to_contain_text("example.org")
    press(page, "Remove")
    expect(page.locator(".effects")).to_contain_text("Zones that lose this provider: 1 (example.net)")
    press(page, "Remove")
    succeeded(page)


def test_wrong_credentials_are_replaced(world, visit):
    server = world.powerdns
    account = {"settings": {"url": server.url}, "credentials": {"api-key": "wrong"}, "hosts": [server.url]}
    world.call("PUT", f"{DNS}/providers/stale", {"plugin": "powerdns", "zones": ["stale.test"]} | account)
    page = visit(world, "/ui/dns/provider?name=stale")
    press(page, "Check the account")
    expect(page.get_by_role("alert")).to_be_visible()
    follow(page, "Edit")
    fill(page, {"api-key": server.KEY})
    press(page, "Save")
    succeeded(page)
    assert server.KEY not in page.content()
    press(page, "Check the account")
    expect(card(page, "Zones of the account")).to_contain_text("example.org")
    confirm(page, "Remove")


def test_survivor_mode_is_shown(world, visit):
    for member, site in enumerate(["sh", "bj"], start=1):
        world.call("PATCH", f"{DNS}/sites/{site}", {"member": member})
    service = {"zone": "example.org", "record": "www", "target": {"sites": ["sh", "bj"]}}
    world.call("PUT", f"{DNS}/services/pair", service | {"survivor": {"interval_ms": 600_000}})
    expect(card(visit(world, "/ui/dns"), "Survivor mode")).to_contain_text("example.org")
