"""The search, a node's page, and long lists."""

from browsing import card, fill, follow, inspect, press, row
from harness import Daemon, eventually
from playwright.sync_api import expect
from servers import DNS


def search(page, text):
    # A page shows its text before its script listens to keys.
    page.wait_for_load_state()
    page.keyboard.press("/")
    page.keyboard.insert_text(text)
    with page.expect_navigation():
        page.keyboard.press("Enter")


def test_the_search_leads_from_any_page_to_a_record_a_node_and_a_page(world, visit):
    page = visit(world, "/ui/members")
    search(page, "192.0.2.25")
    card(page, "Record sets").get_by_role("link", name="mail.example.org").click()
    expect(page.locator("h1")).to_contain_text("mail")

    node = world.nodes[0]
    # The slot of this tag is 3300, which the first shard has.
    assert node.ask("set", "{b}searched", "1") == "OK"
    search(page, node.address)
    card(page, "Nodes").get_by_role("link").first.click()
    expect(page.locator("h1")).to_have_text(node.address)
    expect(page.locator('.figures [data-key="Keys"] b')).to_have_text(node.ask("dbsize"))
    expect(row(page, world.nodes[1].address)).to_contain_text("replica")
    node.ask("del", "{b}searched")

    search(page, "networks of")
    follow(card(page, "Pages"), "Networks of clients")
    expect(page.locator("h1")).to_have_text("Networks of clients")


def test_services_sites_and_the_audit_have_filters_and_pages(tmp_path, keep, visit):
    daemon = keep(Daemon(tmp_path))
    daemon.call("PUT", f"{DNS}/providers/own", {"plugin": "local", "zones": ["many.test"]})
    for number in range(40):
        site = {"lines": ["default"], "addresses": {"ipv4": [f"192.0.2.{number + 1}"]}}
        daemon.call("PUT", f"{DNS}/sites/s{number:02}", site)
    for number in range(12):
        daemon.call("PUT", f"{DNS}/services/shop{number:02}", {"zone": "many.test", "record": f"w{number}"})

    page = visit(daemon, "/ui/dns")
    services, sites = page.locator("#content > section h2"), card(page, "Sites")
    expect(services).to_have_count(10)
    inspect(page, "many")
    follow(page.locator("#content > .pager"), "Next")
    follow(sites, "Next")
    expect(services).to_have_text(["w10.many.test", "w11.many.test"])
    expect(sites.locator(".pager")).to_contain_text("21–40 of 40")
    fill(page, {"Service or domain name": "W3.many"})
    press(page, "Filter")
    expect(services).to_have_text(["w3.many.test"])
    fill(sites, {"Contains": "192.0.2.33"})
    press(sites, "Filter")
    expect(sites.get_by_role("rowheader")).to_have_text(["s32"])
    expect(services).to_have_count(1)

    eventually("the audit", lambda: "shop11" in str(daemon.call("GET", "/api/v1/audit?limit=1")))
    page.goto("/ui/audit?find=PUT+/dns/")
    expect(page.locator("tbody tr")).to_have_count(50)
    follow(page, "Next")
    expect(page.locator("tbody .prose")).to_contain_text(["sites/s01", "sites/s00", "providers/own"])
