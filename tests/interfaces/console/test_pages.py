"""What holds for every page."""

import re

from browsing import OUT_OF_REACH, card, follow, inspect, press
from playwright.sync_api import expect
from servers import CART_QUERY

# The name of the screenshot, the address, and a text that the page has.
PAGES = [
    ("overview", "/ui/", "No name points to a dead server"),
    ("timeline", "/ui/timeline?subject=gz&kind=incident&since=2h+ago", "begins: the site gz is down"),
    ("incidents", "/ui/incidents", "the site gz is down"),
    ("incident", "/ui/incident?number=1", "Services hit"),
    ("availability", "/ui/availability", "not observed"),
    ("outages", "/ui/availability?kind=site&name=gz", "still lasts"),
    ("search", "/ui/search?find=sh", "Shanghai"),
    ("sites", "/ui/sites", "in service"),
    ("whole-site", "/ui/sites/site?name=sh", "Old answers last"),
    ("new-hook", "/ui/sites/new-hook", "before the phase"),
    ("new-window", "/ui/sites/new-window", "Time zone"),
    ("services", "/ui/services", "The last 90 days"),
    ("alerts", "/ui/webhooks", "Receivers"),
    ("settings", "/ui/settings", "Private networks"),
    ("lines", "/ui/dns", "stands in"),
    ("health", "/ui/dns/health", "The voters decide."),
    ("site", "/ui/dns/site?name=sh", "Shanghai"),
    ("service-with-lines", "/ui/dns/service?name=shop", "China Telecom"),
    ("verify", "/ui/dns/verify?name=shop&verified=1", "as desired"),
    ("zones", "/ui/dns/zones", "example.org"),
    ("line-data", "/ui/dns/line-data", "Line sources"),
    ("line-lookup", "/ui/dns/line-lookup?address=203.0.113.7", "No line source"),
    ("zone", "/ui/dns/zone?zone=example.org", "192.0.2.25"),
    ("record", "/ui/dns/record?zone=example.org&name=mail&type=A", "Add a value"),
    ("new-record", "/ui/dns/new-record?zone=example.org", "Relative to the zone"),
    ("zone-plan", "/ui/dns/plan?zone=example.org", "Apply now"),
    ("dnssec", "/ui/dns/dnssec?zone=example.org", "is not signed"),
    ("provider", "/ui/dns/provider?name=office", "api-key"),
    ("new-provider", "/ui/dns/new-provider?plugin=powerdns", "api-key"),
    ("name-failover", "/ui/dns/failover", "the preferred one first"),
    ("new-site", "/ui/dns/new-site", "China Unicom"),
    ("new-service", "/ui/dns/new-service", "example.com"),
    ("clusters", "/ui/clusters", "of 7 up"),
    ("new-cluster", "/ui/clusters/new?namespace=shop", "From empty servers"),
    ("cluster", f"/ui/clusters/cluster?{CART_QUERY}", "33.3%"),
    ("cluster-settings", f"/ui/clusters/settings?{CART_QUERY}", "Home site"),
    ("cluster-takeover", f"/ui/clusters/takeover?{CART_QUERY}", "replaced and fenced"),
    ("node", f"/ui/clusters/node?{CART_QUERY}&node=NODE", "Operations per second"),
    ("failover", f"/ui/clusters/failover?{CART_QUERY}&shard=0", "What would be lost"),
    ("plan", f"/ui/clusters/plan?{CART_QUERY}&id=0", "25.0%"),
    ("export", "/ui/dns/import?zone=example.org", "Zone file"),
    ("account", "/ui/dns/account?name=office", "example.org"),
    ("adopt", "/ui/dns/adopt?zone=example.org", "mail.example.org"),
    ("propose", "/ui/dns/propose?zone=example.org&name=mail", "ip-192-0-2-25"),
    ("plugins", "/ui/plugins", "3: ready"),
    ("plugin", "/ui/plugins/plugin?name=powerdns", "Mean duration"),
    ("keys", "/ui/kv?prefix=flags/", "checkout"),
    ("key", "/ui/kv/key?key=shop/limits", "enabled"),
    ("members", "/ui/members", "voter"),
    ("new-role", "/ui/new-role", "Add a rule"),
    ("tokens", "/ui/tokens", "wall-screen"),
    ("audit", "/ui/audit?find=sites", "/api/v1/dns/sites/sh"),
    ("backups", "/ui/backups", "Sealed secrets"),
    ("explorer", "/docs", "/api/v1/status"),
    ("operation", "/docs?method=post&path=/api/v1/access/tokens", "expires_s"),
]

# A parsed document runs no script. It costs the browser no layout, unlike another visit.
WITHOUT_SCRIPT = """async () => {
    const html = await (await fetch(location.href)).text();
    return new DOMParser().parseFromString(html, "text/html").querySelector("main").textContent;
}"""


def test_each_page_has_a_strict_policy_needs_no_script_is_accessible_and_fits_a_phone(world, visit, subtests):
    world.powerdns.set("mail.example.org", "203.0.113.9")
    page = visit(world, "/ui/")
    for name, path, text in PAGES:
        with subtests.test(name):
            answer = page.goto(path.replace("NODE", world.nodes[0].address))
            assert answer.ok
            policy = answer.headers["content-security-policy"]
            assert "default-src 'none'" in policy and "frame-ancestors 'none'" in policy and "unsafe" not in policy
            expect(page.locator("main")).to_contain_text(text)
            expect(page.locator("[data-error]")).to_have_count(0)
            assert text in page.evaluate(WITHOUT_SCRIPT)
            inspect(page, name)


def test_the_status_page_of_the_contract_is_accessible(world, visit):
    page = visit(world, "/v1/status")
    expect(page.get_by_role("row").filter(has_text="Guangzhou").first).to_contain_text("down")
    inspect(page, "status")


def test_a_reader_is_offered_no_change(world, visit):
    page = visit(world, "/ui/", extra_http_headers={"Authorization": f"Bearer {world.reader}"})
    assert not {"Tokens", "Keys and values", "Backups"} & {text.strip() for text in page.locator("nav a").all_inner_texts()}
    for name, path, _ in PAGES:
        if path.startswith("/ui/"):
            answer = page.request.get(path.replace("NODE", world.nodes[0].address))
            assert answer.status == (403 if name in ["new-role", "keys", "key", "tokens", "backups", "settings"] else 200), name
            assert not re.search('name="request" value="(?!GET )|id="install"|href="[^"]*/new', answer.text()), name


def test_the_browser_chooses_the_language_until_the_visitor_does(world, visit):
    page = visit(world, "/ui/dns", locale="zh-CN")
    expect(page.locator("html")).to_have_attribute("lang", "zh-Hans")
    expect(page.locator("main")).to_contain_text("中国电信")
    inspect(page, "chinese")
    press(page, "English")
    expect(page.locator("h1")).to_have_text("Steering")
    press(page, "Dark")
    follow(page, "Members")
    expect(page.locator("html")).to_have_css("color-scheme", "dark")


def test_the_keyboard_skips_the_navigation(world, visit):
    page = visit(world, "/ui/services")
    for key in ["Tab", "Enter", "Tab"]:
        page.keyboard.press(key)
    expect(page.locator("#live")).to_be_focused()


def test_troubles_events_reasons_and_times_are_chinese(world, visit):
    page = visit(world, "/ui/", locale="zh-CN")
    expect(page.locator(".verdict")).to_contain_text("站点 gz 故障")
    for path in ["/ui/", "/ui/dns", "/ui/dns/zones", "/ui/dns/service?name=shop", f"/ui/clusters/cluster?{CART_QUERY}"]:
        page.goto(path)
        assert page.locator("#content [lang=en]").all_inner_texts() == [], path
        assert all(text.strip()[-1] in "前后" for text in page.locator("#content time").all_text_contents()), path


def test_the_timeline_incidents_and_availability_are_chinese(world, visit):
    page = visit(world, "/ui/timeline?kind=incident,site,line,member", locale="zh-CN")
    expect(page.locator("#content")).to_contain_text("开始：站点 gz 故障")
    assert page.locator("#content [lang=en]").all_inner_texts() == []
    for path, text in [("incidents", "站点 gz 故障"), ("incident?number=1", "受影响的服务"), ("availability", "最近 90 天")]:
        page.goto(f"/ui/{path}")
        expect(page.locator("#content")).to_contain_text(text)
        assert page.locator("#content [lang=en]").all_inner_texts() == [], path
        inspect(page, f"{path.partition('?')[0]}-chinese")


def test_the_overview_leads_with_troubles_and_services_and_its_sections_fold_away_on_a_phone(world, visit):
    page = visit(world, "/ui/")
    expect(page.locator("#content h2").first).to_contain_text("Needs attention")
    expect(page.locator("#content h2:not(.verdict *)").first).to_have_text("Services")
    expect(page.locator(".holdings [data-key=gz] h3")).to_contain_text("down")
    page.set_viewport_size({"width": 360, "height": 740})
    assert page.locator("header").bounding_box()["height"] < 90
    page.get_by_role("button", name="Sections").click()
    assert page.evaluate(OUT_OF_REACH) == []
    follow(page, "Incidents")
    expect(page.locator("h1")).to_have_text("Incidents")


def test_the_outage_of_a_whole_site_is_listed_without_an_observer(world, visit):
    page = visit(world, "/ui/dns/health")
    expect(card(page, "Last outages").get_by_role("row").filter(has_text="gz").first).to_contain_text("still lasts")


def test_a_cluster_has_a_chart_of_the_lag_of_replicas(world, visit):
    page = visit(world, f"/ui/clusters/cluster?{CART_QUERY}")
    expect(card(page, "Lag of the replicas").locator("path").first).to_have_attribute("d", re.compile(r"^M\d+ \d+h30"))
