"""The whole job of somebody with one name and two servers."""

import re
import ssl
from datetime import datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from browsing import card, fill, follow, inspect, press, sign_in, succeeded
from harness import Daemon, eventually, free_port
from playwright.sync_api import expect
from servers import DNS, Web
from test_replica_sets import old_certificate

ADDRESSES = ["127.0.0.2", "127.0.0.3"]
SERVICE = "/ui/dns/service?name=www.one.test"
EVERYDAY = ["", "services", "dns", "incidents", "incident?number=1", "webhooks", "sites", "dns/site?name=web1"]


def fail_over(page, port):
    follow(page, "Services")
    follow(page, "Fail a name over")
    fill(page, {"Domain name": "www.one.test", "Check by": "tcp", "Port": port})
    for number, address in enumerate(ADDRESSES, 1):
        fill(page.get_by_role("group", name=f"first {number}"), {"Address": address, "Site": f"web{number}"})
    press(page, "Create")


def test_a_name_is_set_up_and_followed_through_an_outage(tmp_path, keep, visit):
    daemon, port = keep(Daemon(tmp_path, "--dns-listen", f"127.0.0.1:{free_port()}")), free_port()
    first = keep(Web(tmp_path, ADDRESSES[0], port))
    page = visit(daemon, "/ui/", timezone_id="Asia/Kolkata")
    expect(page.locator("main .primary")).to_have_text(["Fail a name over"])
    fail_over(page, port)
    expect(page.locator("#invalid")).to_have_value(ADDRESSES[1])
    assert daemon.call("GET", f"{DNS}/services")["services"] == []
    second = keep(Web(tmp_path, ADDRESSES[1], port))
    press(page, "Create")
    follow(page, "www.one.test")
    expect(page.locator(".verdict h2")).to_have_text("www.one.test is up at web1.")
    expect(page.locator(".route .badge.good")).to_have_count(4)
    expect(page.locator(".hour path")).to_have_count(2)
    inspect(page, "service")

    first.kill()
    expect(card(page, "Incidents")).to_contain_text("www.one.test moved to web2: web1 refuses connections")
    expect(page.locator(".verdict.warn h2")).to_contain_text("www.one.test has failed over to web2. Cached answers")
    overview = visit(daemon, "/ui/")
    overview.set_viewport_size({"width": 360, "height": 640})
    expect(overview.locator(".verdict.bad h2")).to_be_in_viewport()
    expect(overview.locator(".trouble").first).to_contain_text("No name points to a dead server.")
    services = card(overview, "Services")
    for words in ["Down now: 0 of 1", "cached answers expire in", "observed for", "too early"]:
        expect(services).to_contain_text(words)
    expect(services.locator(".badge.warn")).to_have_text("failed over to web2")
    assert "%" not in services.inner_text()
    inspect(overview, "failed-over")
    second.kill()
    expect(overview.locator(".trouble").first).to_contain_text("Names whose clients reach no working server: 1.")
    expect(page.locator(".verdict h2")).to_have_text("www.one.test is down.")
    expect(page.locator(".route .badge.bad")).to_have_count(3)
    inspect(page, "service-down")
    for path in [SERVICE, "/ui/dns/zones", "/ui/dns/zone?zone=one.test", *(f"/ui/{it}" for it in EVERYDAY)]:
        page.goto(path)
        assert re.findall(r"(?i).*\b(?:lines?|in term|clients of default)\b.*", page.inner_text("body")) == [], path
    page.goto("/ui/incident?number=1")
    time = page.locator("time.mono").first
    in_india = datetime.fromisoformat(time.get_attribute("datetime")) + timedelta(minutes=330)
    expect(time).to_contain_text(f"{in_india:%H:%M:%S}")

    chinese = visit(daemon, SERVICE, locale="zh-CN", timezone_id="Asia/Shanghai")
    expect(chinese.locator("#content")).to_contain_text("www.one.test 不可用：没有健康的服务器")
    for path in [SERVICE, "/ui/services", "/ui/settings", "/ui/new-webhook?format=email"]:
        chinese.goto(path)
        assert chinese.locator("#content [lang=en]").all_inner_texts() == [], path
        inspect(chinese, "in-chinese")
    for name, value in [("language", "zh"), ("time_zone", "Asia/Shanghai"), ("format", "email")]:
        expect(chinese.locator(f'[name="text:{name}"]')).to_have_value(value)


def test_a_group_with_tls_gets_its_private_network_and_its_backups_in_the_console(tmp_path, keep, visit):
    token, port = tmp_path / "token", free_port()
    token.touch(0o600)
    token.write_text("ptl_" + "a1b2c3d4e5f" * 4)
    options = {"PORTOLAN_ACCESS_REQUIRED": "true", "PORTOLAN_ACCESS_ADMIN_TOKEN_FILE": str(token)}
    daemon = keep(Daemon(tmp_path, "--dns-listen", f"127.0.0.1:{free_port()}", **options))
    daemon.url = f"https://{daemon.address}"
    for address in ADDRESSES:
        keep(Web(tmp_path, address, port))
    page = visit(daemon, "/ui/", ignore_https_errors=True)
    sign_in(page, token.read_text())
    fail_over(page, port)
    expect(page.get_by_role("alert")).to_contain_text("add 127.0.0.0/24 to “Private networks” in “Group settings”")

    follow(page, "Group settings")
    fill(page, {"Private networks": "127.0.0.0/24", "Automatic backups": "schedule"})
    fill(page, {"Interval": "12h", "Backups to keep": 3})
    press(page, "Save")
    succeeded(page)
    expect(page.get_by_label("Interval")).to_have_value("12h")
    fill(page, {"Automatic backups": "own"})
    press(page, "Save")
    expect(page.get_by_label("Automatic backups")).to_have_value("own")
    succeeded(page)
    fail_over(page, port)
    expect(page.locator("main")).to_contain_text("Answers for www.one.test")


def test_a_service_shows_when_its_certificate_expires(tmp_path, keep, visit):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*old_certificate(tmp_path))
    server = keep(ThreadingHTTPServer((ADDRESSES[0], 0), BaseHTTPRequestHandler))
    server.socket = context.wrap_socket(server.socket, server_side=True)
    Thread(target=server.serve_forever, daemon=True).start()
    daemon = keep(Daemon(tmp_path, "--dns-listen", f"127.0.0.1:{free_port()}"))
    check = {"type": "tls", "port": server.server_port, "danger_accept_any_certificate": True}
    request = {"name": "www.one.test", "servers": [{"address": it} for it in ADDRESSES], "check": check}
    eventually("the service", lambda: daemon.call("POST", f"{DNS}/failover", request))
    expect(card(visit(daemon, SERVICE), "Servers").locator("td:last-child")).to_have_text(["in 4 d", "unchecked"])
    server.shutdown()
